//go:build integration

package server_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/meta"
	"holdfast/server"
)

func TestMetadataBackupReachesDataDrivesOfAllNodes(t *testing.T) {
	t.Parallel()
	var fixtures []*servertest.Fixture
	var peers []string
	for n := range 3 {
		f := servertest.New(t, 1, erasure.Scheme{K: 2, M: 1})
		f.Config.Metadata = []string{filepath.Join(f.Dir, "ssd")}
		f.Config.Network = server.Network{Name: fmt.Sprint("node", n), Expect: 3, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
		fixtures, peers = append(fixtures, f), append(peers, f.Config.Network.Peer)
	}
	front := servertest.New(t, 0, erasure.Scheme{})
	front.Config.Network = server.Network{Peer: front.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
	var processes []*servertest.Process
	for _, f := range append(fixtures, front) {
		f.Config.Secret, f.Config.Network.Join = fixtures[0].Config.Secret, peers
		processes = append(processes, f.StartAsync(t))
	}
	var s *servertest.Server
	for _, p := range processes {
		s = p.WaitReady(t)
		servertest.Eventually(t, "all drives", func() bool {
			st := s.Operator.Status(t.Context())
			return len(st.Drives) == 6 && st.Redundancy.OfflineDrives == 0
		})
	}
	if status, body := s.SendRequest(t, servertest.Root, "s3", http.MethodPost, "/-/admin/v1/metadata/backup", ""); status != http.StatusAccepted {
		t.Fatal(status, body)
	}
	servertest.Eventually(t, "the backup", func() bool { return s.Operator.Status(t.Context()).Backup.Copies == 3 })
	for _, f := range fixtures {
		for group := range meta.DefaultGroups + 1 {
			if files, _ := filepath.Glob(fmt.Sprintf("%s/backup/%d-*.snapshot", f.Config.Data[0], group)); len(files) == 0 {
				t.Errorf("%s has no backup of group %d", f.Config.Network.Name, group)
			}
		}
	}
}
