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

// TestAReplicaWhoseDiskForgotWhatItAcknowledgedIsRebuilt, and it alone: the others on the drive go on, and so does the drive.
func TestAReplicaWhoseDiskForgotWhatItAcknowledgedIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Beginning = beginning(3, drives)
		h := mustOpen(t, cfg)
		for n := range 20 {
			mustPut(t, h, 1, fmt.Sprint(n), "v")
			time.Sleep(time.Second) // each in a record of its own, with every follower: what is forgotten is this group's alone
		}
		time.Sleep(5 * time.Second) // the follower that was not waited for has it all too
		leader := h.Status(t.Context()).Groups[1].Leader
		liar := drives[0]
		if liar.ID == leader {
			liar = drives[1]
		}
		liar.Crash()
		_ = h.RemoveDrive(liar.ID) // whose log is dead
		liar.Restart()
		liar.Disk.Forget(10)
		if err := h.AddDrive(t.Context(), liar.Handle()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if err := liar.Failed(); err != nil {
			t.Errorf("the drive went out: %v", err)
		}
		missing := h.Missing(t.Context())
		if len(missing) != 1 || missing[0].Group != 1 || missing[0].Drive != liar.ID {
			t.Fatalf("missing: %+v", missing)
		}
		moveAll(t, h, missing, func(m replica.MissingReplica) id.Drive { return m.Drive })
		waitSame(t, h, 1, 3, drives)
		mustClose(t, h)
	})
}

// TestAReplicaThatForgotDoesNotVoteAfterARestart: together with one that was away it would elect a leader that lacks what
// was acknowledged. Better nobody leads.
func TestAReplicaThatForgotDoesNotVoteAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		leader := s.waitLeads(1)
		liar, away := (leader+1)%3, (leader+2)%3
		s.put(1, 1)
		time.Sleep(3 * time.Second)
		s.isolate(away)
		s.put(1, 10)
		s.crash(liar)
		s.drives[liar].Restart()
		s.drives[liar].Disk.Forget(5)
		s.cfg.Logger = testLogger(t) // the watch takes lost replicas for errors, and this one is lost
		s.start(liar)
		s.wait("the replica is found out", 5*time.Second, func() bool {
			r := s.host(liar).Status(t.Context()).Groups[1].Replicas
			return len(r) == 1 && r[0].Failed != ""
		})
		s.crash(leader) // for good
		if err := s.host(liar).Close(); err != nil {
			t.Fatal(err)
		}
		s.start(liar)
		s.reconnect()
		c, err := client.New(client.Config{Host: everywhere{s}, Timeout: 20 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		if a, err := c.Ask(t.Context(), 1, &metapb.Query{Key: "9"}); err == nil {
			t.Errorf("a group whose acknowledged writes are gone answers %q", a.GetMessage())
		}
		s.close()
	})
}
