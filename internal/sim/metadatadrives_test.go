//go:build integration

package sim

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/vfstest"
)

var withMetadataDrives = flag.Bool("metadata", false, "give every node a metadata drive, and run TestMetadataDrivesComeAndGo")

// metadataDrivePrefix starts the directory names of metadata drives.
const metadataDrivePrefix = "ssd"

// drivesByRole returns the directories of the node's data drives and metadata drives.
func (n *node) drivesByRole() (data, metadata []string) {
	for _, path := range n.drives() {
		if isMetadata, _ := filepath.Match(metadataDrivePrefix+"*", filepath.Base(path)); isMetadata {
			metadata = append(metadata, path)
		} else {
			data = append(data, path)
		}
	}
	return data, metadata
}

// A cluster under load gets metadata drives, loses all of them, is revived, and finally drains their
// replacements.
func TestMetadataDrivesComeAndGo(t *testing.T) {
	if !*withMetadataDrives {
		t.Skip("runs only with -metadata")
	}
	for _, shape := range []struct{ nodes, data, metadata, voters int }{{1, 6, 1, 1}, {1, 6, 2, 3}, {4, 2, 1, 3}} {
		t.Run(fmt.Sprintf("%dx%d+%d", shape.nodes, shape.data, shape.metadata), func(t *testing.T) {
			t.Parallel()
			seed, dir, h := *firstSeed, vfstest.MemoryDir(t), &history{}
			defer h.startWatchdog(seed)()
			defer h.report(t, seed, time.Now())
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, seed, dir, h)
				defer c.shutdown()
				c.nodes = nil
				c.addNodes(shape.nodes, shape.data)
				for _, n := range c.nodes {
					n.data = n.data[:shape.data]
				}
				c.formCluster()
				originalVoters := c.status().Groups[0].Members
				stop := c.startLoad()
				for _, n := range c.nodes {
					n.stop()
					for i := range shape.metadata {
						n.data = append(n.data, fmt.Sprint(metadataDrivePrefix, i+1))
					}
					n.start()
					c.await(recoveryTimeout, c.isHealthy)
				}
				c.awaitVoters(shape.voters, shape.nodes*shape.metadata)
				stop()
				time.Sleep(3 * time.Second) // the documented lag
				c.loseMetadataDrivesAndRevive()
				stop = c.startLoad()
				c.awaitVoters(shape.voters, shape.nodes*shape.metadata)
				c.drainMetadataDrives()
				c.awaitVoters(originalVoters, 0)
				stop()
				c.awaitRecovery()
				c.verify()
			})
		})
	}
}

// awaitVoters waits until the cluster is healthy with the given number of metadata drives, and every
// group has its planned members.
func (c *cluster) awaitVoters(voters, metadataDrives int) {
	c.t.Helper()
	if !c.await(recoveryTimeout, func() bool {
		s := c.status()
		if s == nil || !s.Redundancy.Full || s.Rebalance.LeftReplicas > 0 || (s.Metadata == nil) != (metadataDrives == 0) {
			return false
		}
		if m := s.Metadata; m != nil && (m.Drives != metadataDrives || m.GroupsMoving > 0) {
			return false
		}
		return !slices.ContainsFunc(s.Groups, func(g operations.GroupStatus) bool {
			return g.Members != voters || (g.Standbys > 0) != (metadataDrives > 0)
		})
	}) {
		c.t.Fatalf("the groups do not have %d voters with %d metadata drives: %s\n%+v", voters, metadataDrives, c.describeProblems(), c.status())
	}
	for _, d := range c.status().Drives {
		if d.Metadata && d.Shards > 0 {
			c.t.Errorf("metadata drive %s has %d shards", d.Path, d.Shards)
		}
	}
	c.logEvent("all groups have %d voters", voters)
}

// loseMetadataDrivesAndRevive makes all metadata drives fail in the running cluster, revives it, and
// replaces them with empty drives.
func (c *cluster) loseMetadataDrivesAndRevive() {
	c.logEvent("all metadata drives are lost")
	here := c.anyServer()
	for _, n := range c.nodes {
		_, metadata := n.drivesByRole()
		for _, path := range metadata {
			if err := os.Rename(path, path+unpluggedSuffix); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	time.Sleep(time.Minute)
	l, err := here.Reviver.FindLosses(c.t.Context())
	if err != nil || len(l.Lost) != l.Groups {
		c.t.Fatalf("without metadata drives: %+v, %v", l, err)
	}
	missing := l.Missing
	if l, err = here.Reviver.Revive(c.t.Context(), l.Code); err != nil || l.Leaderless > 0 {
		c.t.Fatalf("after revival: %+v, %v", l, err)
	}
	c.logEvent("all groups are revived")
	for _, n := range c.nodes {
		n.stop()
		_, metadata := n.drivesByRole()
		for _, path := range metadata {
			if err := errors.Join(os.RemoveAll(path), os.RemoveAll(path+unpluggedSuffix)); err != nil {
				c.t.Fatal(err)
			}
		}
		n.start()
		c.await(time.Minute, c.isHealthy)
	}
	c.acknowledgeRecovery()
	// Every simulated process has its own directory, so the new drives do not have the old paths.
	for _, d := range missing {
		if _, err := c.anyServer().Operator.RemoveDrive(c.t.Context(), d.ID.String(), true); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) drainMetadataDrives() {
	for _, d := range c.status().Drives {
		if d.Metadata && d.State == operations.StateActive {
			if _, err := c.anyServer().Operator.DrainDrive(c.t.Context(), d.ID); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}
