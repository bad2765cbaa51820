//go:build integration

package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/api/admin"
	"holdfast/cli/local"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/scripts/stored/set"
	"holdfast/server"
)

// releasedSets is the directory of data sets written by released versions.
const releasedSets = "testdata/released"

// finishUpgrade finishes the upgrade, retrying until all nodes have learned each other's versions.
func finishUpgrade(ctx context.Context, c *set.Client) error {
	ctx, cancel := context.WithTimeout(ctx, servertest.Timeout)
	defer cancel()
	for {
		r, err := c.Do(ctx, set.Request{As: set.Root, Method: "POST", Target: admin.Prefix + "upgrade/finish"})
		if err != nil || r.Status == http.StatusOK {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("upgrade/finish: %d %s", r.Status, r.Body)
		case <-time.After(100 * time.Millisecond):
		}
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

// putSSEC stores an SSE-C object with generated content of the given length, and returns its
// description.
func putSSEC(ctx context.Context, c *set.Client, bucket, key string, length int) (*set.Object, error) {
	content := set.Content(length)
	r, err := c.Do(ctx, set.Request{As: set.Root, Method: "PUT", Target: set.ObjectTarget(bucket, key, ""), Body: string(content), CustomerKey: true})
	if err != nil {
		return nil, err
	}
	if r.Status != http.StatusOK {
		return nil, fmt.Errorf("PUT %s/%s: status %d: %s", bucket, key, r.Status, r.Body)
	}
	sum := sha256.Sum256(content)
	return &set.Object{Bucket: bucket, Key: key, CustomerKey: true, Size: length, SHA256: hex.EncodeToString(sum[:])}, nil
}

// TestReleasedDataOpens checks that all data written by any released version is still readable.
// CONTRIBUTING.md explains how to add the data sets for a new release.
func TestReleasedDataOpens(t *testing.T) {
	t.Parallel()
	sets, err := set.Find(releasedSets)
	if err != nil || len(sets) < 2 {
		t.Fatalf("found %q, %v", sets, err)
	}
	for _, path := range sets {
		t.Run(strings.TrimPrefix(path, releasedSets+"/"), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, err := set.Open(path, dir)
			if err != nil {
				t.Fatal(err)
			}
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
				if err := finishUpgrade(t.Context(), c); err != nil { // enables the newer formats and behavior
					return err
				}
				o, err := putSSEC(t.Context(), c, "open", "later", 300_000)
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
}
