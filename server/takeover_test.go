package server_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/exchange/miniodisk"
	"holdfast/internal/testsupport/servertest"
	"holdfast/server"
)

// addMinIODrive gives the fixture a one-drive MinIO deployment with the empty bucket "old".
func addMinIODrive(t *testing.T, f *servertest.Fixture) {
	const uuid = `"11111111-2222-3333-4444-555555555555"`
	dir := filepath.Join(f.Dir, "minio")
	for _, name := range []string{".minio.sys/tmp", ".holdfast", "old"} {
		os.MkdirAll(filepath.Join(dir, name), 0o700)
	}
	format := `{"version":"1","format":"xl-single","id":` + uuid + `,"xl":{"version":"3","this":` + uuid + `,"sets":[[` + uuid + `]],"distributionAlgo":"SIPMOD+PARITY"}}`
	if err := os.WriteFile(filepath.Join(dir, ".minio.sys/format.json"), []byte(format), 0o600); err != nil {
		t.Fatal(err)
	}
	f.Config.MinIO.Dirs, f.Config.Data = []string{dir}, append(f.Config.Data, filepath.Join(dir, ".holdfast"))
}

func fetchPlain(address, path string) (int, string) {
	resp, err := http.Get("http://" + address + path)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body)
}

func TestTakeoverClosesEveryNodeUntilTheScanEnds(t *testing.T) {
	t.Parallel()
	var (
		nodes     []*servertest.Fixture
		processes []*servertest.Process
		peers     []string
		released  atomic.Bool
	)
	for n := range 3 {
		f := servertest.New(t, 1, erasure.Scheme{K: 2, M: 1})
		f.Config.Address, f.Config.Bootstrap.Buckets = f.Listen(t), []string{"new"}
		f.Config.Network = server.Network{Name: fmt.Sprint("node", n), Expect: 3, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
		f.Config.MinIO.OnVolume = func(context.Context, *miniodisk.Volume) error {
			if !released.Load() {
				return fmt.Errorf("held: %w", miniodisk.ErrUnavailable)
			}
			return nil
		}
		nodes, peers = append(nodes, f), append(peers, f.Config.Network.Peer)
	}
	addMinIODrive(t, nodes[2]) // the other nodes have only empty drives
	for _, f := range nodes[1:] {
		f.Config.Secret = nodes[0].Config.Secret
	}
	for _, f := range nodes {
		f.Config.Network.Join = peers
		processes = append(processes, f.StartAsync(t))
	}
	for _, f := range nodes {
		servertest.Eventually(t, "the reason in /-/ready", func() bool {
			status, body := fetchPlain(f.Config.Address, "/-/ready")
			if status == http.StatusOK {
				t.Fatal("ready before the scan")
			}
			return strings.Contains(body, "held")
		})
		for path, want := range map[string]int{
			"/old/key": 503, "/?Action=AssumeRoleWithWebIdentity": 503, "/minio/admin/v3/info": 503, "/minio/health/cluster": 503,
			"/minio/health/cluster/read": 503, "/minio/health/live": 200, "/-/admin/v1/status": 403,
		} {
			if status, body := fetchPlain(f.Config.Address, path); status != want {
				t.Errorf("%s: %d %s, want %d", path, status, body, want)
			}
		}
	}
	released.Store(true)
	for _, p := range processes {
		if buckets, err := p.WaitReady(t).ListBuckets(t.Context()); len(buckets) != 2 {
			t.Errorf("buckets %v, %v; want new and old", buckets, err)
		}
	}
}

func TestMinIODriveAddedLaterStartsNoTakeover(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	f.Start(t).Stop()
	addMinIODrive(t, f)
	if buckets, err := f.Start(t).ListBuckets(t.Context()); err != nil || len(buckets) > 0 || !strings.Contains(f.Log.String(), "ignoring MinIO's files") {
		t.Errorf("buckets %v, %v; log: %s", buckets, err, f.Log.Tail())
	}
}

func TestMinIOEncryptionNeedsNoKMSPermissions(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{K: 1})
	f.Config.AutoEncryption = true
	f.Config.MinIO.MasterKey, _ = miniodisk.ParseMasterKey("old-key:" + strings.Repeat("A", 43) + "=")
	f.Config.Bootstrap.Buckets = []string{"bucket"}
	s := f.Start(t)
	user := s.CreateUser(t, "app", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`))
	const sse = "X-Amz-Server-Side-Encryption"
	for keyID, want := range map[string]int{"": 200, "old-key": 200, "arn:aws:kms:old-key": 200, "other": 403} {
		if status, body := s.SendRequest(t, user, "s3", "PUT", "/bucket/kms", "data", sse, "aws:kms", sse+"-Aws-Kms-Key-Id", keyID); status != want {
			t.Errorf("key %q: %d %s", keyID, status, body)
		}
	}
	if _, body := s.SendRequest(t, user, "s3", "GET", "/bucket/kms", ""); body != "data" {
		t.Errorf("read: %s", body)
	}
	s.Put(t, "plain", []byte("data"), nil)
	if info, err := s.StatObject(t.Context(), "bucket", "plain", minio.StatObjectOptions{}); info.Metadata.Get(sse) != "AES256" {
		t.Errorf("an upload without encryption has the headers %v, %v", info.Metadata, err)
	}
}
