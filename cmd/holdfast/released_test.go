//go:build integration

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cli/local"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/scripts/stored/set"
	"holdfast/server"
)

// releasedSets is the directory of data sets written by released versions.
const releasedSets = "testdata/released"

// forReleasedSets unpacks each selected set, and passes it to a parallel subtest.
func forReleasedSets(t *testing.T, selected func(*set.Set) bool, test func(t *testing.T, s *set.Set, dir string)) {
	t.Helper()
	paths, err := set.Find(releasedSets)
	paths = slices.DeleteFunc(paths, func(path string) bool {
		s, err := set.ReadManifest(path)
		return err == nil && !selected(s)
	})
	if err != nil || len(paths) < 2 {
		t.Fatalf("found %q, %v", paths, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimPrefix(path, releasedSets+"/"), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, err := set.Open(path, dir)
			if err != nil {
				t.Fatal(err)
			}
			test(t, s, dir)
		})
	}
}

// withReleasedCluster starts a server for each node of s, calls fn with a client for one of them,
// and stops them all. The ports and directories differ from those that the release used, so the
// nodes find each other through --join.
func withReleasedCluster(t *testing.T, s *set.Set, dir string, fn func(*set.Client) error) {
	t.Helper()
	shared, err := secret.Load(filepath.Join(dir, set.SecretName))
	if err != nil {
		t.Fatal(err)
	}
	root, err := secret.NewRoot(set.RootUser, set.RootPassword)
	if err != nil {
		t.Fatal(err)
	}
	var peers []string
	for range s.Nodes {
		peers = append(peers, servertest.ReserveAddress(t))
	}
	var nodes []*servertest.Process
	for n, drives := range s.Nodes {
		f := &servertest.Fixture{Config: server.Config{
			Address: "127.0.0.1:0", Secret: shared, Root: root, Region: local.DefaultRegion,
			ReclaimAfter: time.Second, ScrubInterval: -1, DrainTimeout: 5 * time.Second,
		}}
		for _, d := range drives {
			if slices.Contains(s.MetadataDrives, d) {
				f.Config.Metadata = append(f.Config.Metadata, filepath.Join(dir, d))
			} else {
				f.Config.Data = append(f.Config.Data, filepath.Join(dir, d))
			}
		}
		if s.AuditLines != nil {
			f.Config.Audit.Dir, f.Config.Network.Name = filepath.Join(dir, s.AuditDir(n)), s.NodeDir(n)
		}
		if len(s.Nodes) > 1 {
			f.Config.Network = server.Network{Join: peers, Peer: peers[n], Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1", Name: s.NodeDir(n)}
		}
		nodes = append(nodes, f.StartAsync(t))
	}
	var first *servertest.Server
	for _, n := range nodes {
		first = n.WaitReady(t)
	}
	c := s.Client(first.Address)
	if err := fn(c); err != nil {
		t.Error(err)
	}
	c.Close()
	ended := make(chan error, len(nodes))
	for _, n := range nodes {
		go func() { ended <- n.Stop() }()
	}
	for range nodes {
		if err := <-ended; err != nil {
			t.Errorf("a node did not stop cleanly: %v", err)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// TestReleasedDataOpens checks that all data written by any released version is still readable.
// CONTRIBUTING.md explains how to add the data sets for a new release.
func TestReleasedDataOpens(t *testing.T) {
	t.Parallel()
	forReleasedSets(t, func(s *set.Set) bool { return s.Scenario == "" }, func(t *testing.T, s *set.Set, dir string) {
		checkReleasedAudit(t, s, dir, false)
		var later []*set.Object // objects written by the current version
		withReleasedCluster(t, s, dir, func(c *set.Client) error {
			if err := errors.Join(
				checkReleasedStarts(s, dir), checkReleasedLevel(t.Context(), s, c),
				s.Check(t.Context(), c), checkReleasedAccessLog(t.Context(), s, c),
			); err != nil {
				return err
			}
			for _, u := range s.Uploads {
				o, err := u.Finish(t.Context(), c)
				if err != nil {
					return err
				}
				later = append(later, o)
			}
			if err := c.FinishUpgrade(t.Context()); err != nil { // enables the newer formats and behavior
				return err
			}
			o, err := c.PutSSEC(t.Context(), "open", "later", 300_000)
			later = append(later, o)
			return err
		})
		withReleasedCluster(t, s, dir, func(c *set.Client) error {
			err := s.Check(t.Context(), c)
			if s.SchemeChange {
				err = errors.Join(err, s.FinishSchemeChange(t.Context(), c))
			}
			for _, o := range later {
				err = errors.Join(err, o.Check(t.Context(), c))
			}
			return err
		})
		checkReleasedAudit(t, s, dir, true)
	})
}

// TestReleasedScenariosContinue continues the recoveries and the MinIO deployment that a release left
// behind. This test and the next are not parallel, so that two copies of a cluster never run together.
func TestReleasedScenariosContinue(t *testing.T) {
	forReleasedSets(t, func(s *set.Set) bool { return s.Scenario != "" }, func(t *testing.T, s *set.Set, dir string) {
		if _, err := os.Stat(set.Slapd); s.Scenario == set.MinIO && err != nil && os.Getenv("CI_MUST_RUN") == "" {
			t.Skip("slapd is not installed")
		}
		if s.Scenario == set.MinIO { // in release 0.5.0, a version ID bypassed the Deny of the bucket policy
			for _, caller := range []string{"anonymous", "reader"} {
				bypass := set.Request{As: caller, Method: "GET", Target: "/public/private/file?versionId=null"}
				s.Answers = append(s.Answers, set.RecordedResponse{Request: bypass, Status: 403, Fields: []string{"Error/Code=AccessDenied"}})
			}
		}
		deployReleased(t, s, dir, func(ctx context.Context, d *set.Deployment) {
			set.Continue(ctx, d)
			level, err := d.Client().ProtocolLevel(ctx)
			if d.Fail(err); err == nil && level != int(release.Levels().Max) {
				t.Errorf("protocol level is %d after the upgrade, want %d", level, release.Levels().Max)
			}
		})
	})
}

// TestReleasedBackupsRestore recovers sets from their metadata backups alone.
func TestReleasedBackupsRestore(t *testing.T) {
	forReleasedSets(t, func(s *set.Set) bool { return s.BackedUp }, func(t *testing.T, s *set.Set, dir string) {
		deployReleased(t, s, dir, func(ctx context.Context, d *set.Deployment) {
			d.RollBack(ctx)
			d.Write(ctx, "restored", true)
			d.Restart(ctx)
			d.Fail(s.Check(ctx, d.Client()))
		})
	})
}

// deployReleased runs steps with the test binary as the server; see TestMain.
func deployReleased(t *testing.T, s *set.Set, dir string, steps func(context.Context, *set.Deployment)) {
	t.Helper()
	binary := filepath.Join(dir, "holdfast")
	self, err := os.Executable()
	if err := errors.Join(err, os.Symlink(self, binary)); err != nil {
		t.Fatal(err)
	}
	if err := s.Deploy(t.Context(), binary, dir, steps); err != nil {
		t.Fatal(err)
	}
}
