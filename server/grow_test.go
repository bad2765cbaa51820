package server_test

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

// setScheme changes the scheme, and waits until all data has it and all groups have the given number
// of voters.
func setScheme(t *testing.T, r *servertest.Server, scheme string, voters int) operations.Status {
	t.Helper()
	waitForStatus(t, r, "the data is counted", func(s operations.Status) bool { return s.Schemes != nil && s.Schemes.Counted })
	var plan operations.SchemePlan
	callAdminJSON(t, r, "POST", "scheme/set?allow_weaker=true&scheme="+url.QueryEscape(scheme), &plan)
	s := waitForStatus(t, r, "the scheme is "+scheme, func(s operations.Status) bool {
		return s.Scheme == scheme && s.Schemes.Done && s.Redundancy.Full
	})
	for _, g := range s.Groups {
		if g.Members != voters || g.Standbys != 0 {
			t.Errorf("group %d has %d voters and %d standbys, want %d voters", g.Number, g.Members, g.Standbys, voters)
		}
	}
	return s
}

// A standalone server becomes one of three nodes. After the scheme is raised, the other two nodes
// serve all of its objects.
func TestStandaloneServerBecomesACluster(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, c := range []struct {
		drives, newDrives int
		from              erasure.Scheme
		to                string
		voters            int
	}{
		{1, 1, erasure.Scheme{K: 1}, "1+2", 3},
		{3, 2, erasure.Scheme{K: 2, M: 1}, "4+2", 5},
	} {
		t.Run(c.from.String(), func(t *testing.T) {
			t.Parallel()
			first := servertest.New(t, c.drives, c.from)
			r, key, objects := first.Start(t), customerKey(t), ssecObjects()
			if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
				t.Fatal(err)
			}
			for name, body := range objects {
				r.Put(t, name, body, key)
			}
			user := r.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"}`))
			if err := r.Stop(); err != nil {
				t.Fatal(err)
			}

			fixtures := []*servertest.Fixture{first, servertest.New(t, c.newDrives, erasure.Scheme{}), servertest.New(t, c.newDrives, erasure.Scheme{})}
			var peers []string
			for n, f := range fixtures {
				f.Config.Network = server.Network{Name: fmt.Sprint("node", n), Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
				peers = append(peers, f.Config.Network.Peer)
			}
			var nodes []*servertest.Server
			for _, f := range fixtures {
				f.Config.Secret, f.Config.Network.Join = first.Config.Secret, peers
				nodes = append(nodes, withRetries(t, f.Start(t)))
			}
			waitForStatus(t, nodes[1], "a scheme is suggested", func(s operations.Status) bool { return s.Schemes != nil && s.Schemes.Suggested == c.to })
			setScheme(t, nodes[1], c.to, c.voters)
			waitForStatus(t, nodes[1], "a node may fail", func(s operations.Status) bool {
				return s.Rebalance.Surveyed && s.Rebalance.LeftShards+s.Rebalance.LeftReplicas == 0 && *s.Redundancy.MayFail.Nodes == operations.Tolerance{Reads: 1, Writes: 1}
			})

			if err := nodes[0].Stop(); err != nil {
				t.Fatal(err)
			}
			objects["later"] = servertest.Payload(1_000_000)
			nodes[1].Put(t, "later", objects["later"], key)
			for name, body := range objects {
				nodes[2].CheckObject(t, name, body, key)
			}
			if status, body := nodes[2].SendRequest(t, user, "s3", "GET", "/bucket", ""); status != 200 {
				t.Errorf("a user of the standalone server got status %d: %s", status, body)
			}
			// The configuration of the first node still has the old scheme.
			if r := first.Start(t); r.Scheme.String() != c.to || !strings.Contains(first.Log.String(), "ignoring --scheme") {
				t.Errorf("the restarted node has scheme %s:\n%s", r.Scheme, first.Log.Tail())
			}
		})
	}
}

// A standalone server grows from one drive to three, and shrinks to one again.
func TestStandaloneServerChangesItsScheme(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	r, body := withRetries(t, f.Start(t)), servertest.Payload(1_000_000)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	r.Put(t, "object", body, nil)
	var added operations.Change
	for _, name := range []string{"b", "c"} {
		callAdminJSON(t, r, "POST", "drives/add?path="+url.QueryEscape(filepath.Join(f.Dir, name)), &added)
	}
	s := setScheme(t, r, "2+1", 3)
	if _, text := r.Fetch(t, "https://"+r.Address+"/-/metrics"); !strings.Contains(text, "\nholdfast_scheme_min_parity_shards 1\n") || !strings.Contains(text, "\nholdfast_reencode_pending_bytes 0\n") {
		t.Errorf("the metrics do not report the new scheme:\n%s", text)
	}
	setScheme(t, r, "1+0", 3)
	for _, d := range s.Drives {
		if d.ID != added.ID {
			callAdminJSON(t, r, "POST", "drives/drain?drive="+d.ID, new(operations.Change))
		}
	}
	waitForStatus(t, r, "two drives are retired", func(s operations.Status) bool { return s.Nodes[0].Drives == 1 })
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}
	f.Config.Data = []string{filepath.Join(f.Dir, "c")}
	f.Start(t).CheckObject(t, "object", body, nil)
}
