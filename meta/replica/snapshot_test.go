package replica_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/client"
)

// These tests transfer replicas by snapshot while the group receives writes.

// newSnapshotSim returns a cluster with three replicas whose logs have been compacted, and an empty
// fourth drive.
func newSnapshotSim(t *testing.T, configure func(*sim)) *sim {
	s := newCustomSim(t, 1, 4, 1, 3, 1, func(s *sim) {
		s.cfg.Bootstrap = newBootstrap(3, s.drives[:3])
		for _, d := range s.drives {
			d.KV.AutoFlush = 1 // keep unflushed data from blocking log truncation
		}
		configure(s)
	})
	c := s.client()
	for i := range 100 {
		if _, err := c.Apply(t.Context(), 1, putCommand(fmt.Sprint("k", i), strings.Repeat("v", 150))); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// startConcurrentWrites starts a write every 20 ms until stop is called.
func (s *sim) startConcurrentWrites(group uint32) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	c, err := client.New(client.Config{Host: simRouter{s}})
	if err != nil {
		s.t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			wg.Go(func() { _, _ = c.Apply(ctx, group, putCommand(fmt.Sprint(s.intN(50)), "x")) })
		}
	})
	return func() { cancel(); wg.Wait() }
}

// moveToFourthDrive moves group 1 from the first drive to the fourth, retrying until limit expires.
func (s *sim) moveToFourthDrive(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	for {
		err := s.host(s.waitForLeader(1)).MoveReplica(ctx, 1, s.drives[0].ID, s.drives[3].ID)
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// If the leader truncates its log during a snapshot, it sends another one right away. That one can
// arrive while the first is still being flushed.
func TestSnapshotArrivingDuringInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSnapshotSim(t, func(s *sim) { s.drives[3].KV.FlushTime = 3 * time.Second })
		stop := s.startConcurrentWrites(1)
		_ = s.moveToFourthDrive(10 * time.Second)
		stop()
		if err := s.drives[3].Failed(); err != nil {
			t.Errorf("drive went offline: %.300v", err)
		}
		if err := s.moveToFourthDrive(time.Minute); err != nil {
			t.Errorf("move failed on an idle group: %v", err)
		}
		s.waitEqual(1)
		s.close()
	})
}

// Writes to other groups cause log truncation during the installation. The log must retain the
// replica's vote until its new base is written.
func TestPowerLossDuringSnapshotInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 3)
		for g := range uint32(4) {
			s.putKeys(g, 5)
		}
		s.crash(2)
		for range 5 {
			s.putKeys(1, 100) // more entries than the log retains
			time.Sleep(3 * time.Second)
		}
		s.drives[2].KV.FlushTime = time.Minute
		s.start(2)
		for range 5 {
			s.putKeys(2, 200)
			s.putKeys(3, 200)
			time.Sleep(2 * time.Second)
		}
		s.crash(2)
		s.drives[2].KV.FlushTime = 0
		s.start(2) // fails the test if a replica is lost
		s.healAndVerify()
		s.close()
	})
}

// After the first power loss, the KV has the snapshot but the log has no record of it.
func TestRepeatedPowerLossAroundSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 5)
		s.crash(2)
		for range 5 {
			s.putKeys(1, 100) // more entries than the log retains
			time.Sleep(3 * time.Second)
		}
		quick := s.drives[2].Disk.SyncTime
		s.drives[2].Disk.SyncTime = func() time.Duration { return time.Minute }
		s.start(2)
		time.Sleep(10 * time.Second)
		s.crash(2)
		s.drives[2].Disk.SyncTime = quick
		s.start(2)
		s.putKeys(1, 3)
		time.Sleep(3 * time.Second)
		s.crash(2)
		s.start(2)
		if out := s.host(2).Status(t.Context()).Drives[0].Out; out != "" {
			t.Errorf("drive is offline: %s", out)
		}
		s.healAndVerify()
		s.close()
	})
}

// The leader must retain the entries written since the snapshot started. Otherwise every snapshot
// would be outdated on arrival.
func TestMoveCompletesUnderWriteLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSnapshotSim(t, func(s *sim) { s.chunkDelay, s.cfg.LogBytes = 100*time.Millisecond, 256<<10 })
		stop := s.startConcurrentWrites(1)
		if err := s.moveToFourthDrive(time.Minute); err != nil {
			t.Errorf("move did not complete within a minute: %v", err)
		}
		stop()
		s.waitEqual(1)
		s.close()
	})
}

// More data is written during the snapshot than the log retains by default.
func TestSlowMoveCompletesWithCatchUpLog(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSnapshotSim(t, func(s *sim) {
			s.chunkDelay = time.Second
			for _, d := range s.drives {
				d.CatchUpLogBytes = 4 << 20
			}
		})
		stop := s.startConcurrentWrites(1)
		if err := s.moveToFourthDrive(5 * time.Minute); err != nil {
			t.Errorf("move did not complete within five minutes: %v", err)
		}
		stop()
		s.waitEqual(1)
		s.close()
	})
}

// The snapshot arrives after the learner was dropped, and must still be deleted.
func TestAbandonedMoveLeavesNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSnapshotSim(t, func(s *sim) { s.chunkDelay = 100 * time.Millisecond })
		rows := func() (n int) {
			txn := s.drives[3].KV.Begin(false)
			defer txn.Discard()
			it := txn.Iterate([]byte("g"))
			defer it.Close()
			for it.Seek([]byte("g")); it.Valid(); it.Next() {
				n++
			}
			return n
		}
		if err := s.moveToFourthDrive(4 * time.Second); err == nil || rows() == 0 {
			t.Fatalf("move is not in progress: %v, %d rows", err, rows())
		}
		time.Sleep(2 * time.Minute) // the leader removes the learner
		if n := rows(); n > 0 {
			t.Errorf("%d orphaned rows remain", n)
		}
		s.close()
	})
}

// The entries retained for a slow learner must not grow without limit.
func TestLogStaysBoundedDuringStalledMove(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSnapshotSim(t, func(s *sim) { s.chunkDelay = 10 * time.Second })
		stop := s.startConcurrentWrites(1)
		_ = s.moveToFourthDrive(2 * time.Minute)
		stop()
		time.Sleep(5 * time.Second)
		for i := range 3 {
			if size := s.host(i).Status(t.Context()).Drives[0].LogBytes; size > 6*s.cfg.LogBytes {
				t.Errorf("host %d: log has %d bytes, want about %d", i, size, s.cfg.LogBytes)
			}
		}
		s.close()
	})
}
