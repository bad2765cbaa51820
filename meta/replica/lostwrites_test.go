package replica_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/client"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// Only the replica that lost acknowledged entries is rebuilt. The drive and its other replicas keep
// running.
func TestReplicaWithLostWritesIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		for n := range 20 {
			mustPut(t, h, 1, fmt.Sprint(n), "v")
			time.Sleep(time.Second) // one record per entry on every follower, so that only this group loses records
		}
		time.Sleep(5 * time.Second) // wait until the lazy follower has all entries too
		leader := h.Status(t.Context()).Groups[1].Leader
		liar := drives[0]
		if liar.ID == leader {
			liar = drives[1]
		}
		liar.Crash()
		_ = h.RemoveDrive(liar.ID) // closing the crashed log may fail
		liar.Restart()
		liar.Disk.DropLastRecords(10)
		if err := h.AddDrive(t.Context(), liar.Handle()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if err := liar.Failed(); err != nil {
			t.Errorf("drive went offline: %v", err)
		}
		missing := h.MissingReplicas(t.Context())
		if len(missing) != 1 || missing[0].Group != 1 || missing[0].Drive != liar.ID {
			t.Fatalf("missing: %+v", missing)
		}
		replaceMissing(t, h, missing, func(m replica.MissingReplica) id.Drive { return m.Drive })
		waitReplicasEqual(t, h, 1, 3, drives)
		mustClose(t, h)
	})
}

// Together with a follower that was offline, the replica could elect a leader that lacks
// acknowledged entries. The group must stay without a leader instead.
func TestReplicaWithLostWritesDoesNotVoteAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		leader := s.waitForLeader(1)
		liar, away := (leader+1)%3, (leader+2)%3
		s.putKeys(1, 1)
		time.Sleep(3 * time.Second)
		s.isolate(away)
		s.putKeys(1, 10)
		s.crash(liar)
		s.drives[liar].Restart()
		s.drives[liar].Disk.DropLastRecords(5)
		s.cfg.Logger = testLogger(t) // bypass leaderWatch, which fails the test on a lost replica
		s.start(liar)
		s.waitUntil("the loss is detected", 5*time.Second, func() bool {
			r := s.host(liar).Status(t.Context()).Groups[1].Replicas
			return len(r) == 1 && r[0].Failed != ""
		})
		s.crash(leader) // permanently
		if err := s.host(liar).Close(); err != nil {
			t.Fatal(err)
		}
		s.start(liar)
		s.reconnect()
		c, err := client.New(client.Config{Host: simRouter{s}, Timeout: 20 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		if a, err := c.Query(t.Context(), 1, &metapb.Query{Key: "9"}); err == nil {
			t.Errorf("a group that lost acknowledged writes returned %q", a.GetMessage())
		}
		s.close()
	})
}
