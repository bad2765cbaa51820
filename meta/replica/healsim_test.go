package replica_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/client"
	"holdfast/meta/replica"
)

// healSim is a single process with several drives that mimics cluster/reopen and cluster/repair. It
// injects one seeded fault at a time, each as soon as all groups are stable again.
type healSim struct {
	t              *testing.T
	h              *replica.Host
	drives         []*replicatest.Drive
	awaitingReopen map[id.Drive]bool // drives that are waiting to be reopened
	mu             sync.Mutex
}

// runRepair mimics the replica loop of repair.Repairer, and rebuilds missing replicas on their own
// drives.
func (s *healSim) runRepair(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(200 * time.Millisecond)
		for _, m := range s.h.MissingReplicas(ctx) {
			s.mu.Lock()
			out := s.awaitingReopen[m.Drive]
			s.mu.Unlock()
			if !out {
				moving, cancel := context.WithTimeout(ctx, 2*time.Minute)
				_ = s.h.MoveReplica(moving, m.Group, m.Drive, m.Drive)
				cancel()
			}
		}
	}
}

// reopenDrive mimics reopen.Opener. It reopens a failed drive immediately, and a working drive once
// all groups approve its removal.
func (s *healSim) reopenDrive(d *replicatest.Drive, faultKind int, limit time.Duration) error {
	begin := time.Now()
	for ; d.Failed() == nil; time.Sleep(time.Second) {
		var denied error
		for g := range s.h.Groups() + 1 {
			if denied = s.h.CheckRemovable(s.t.Context(), g, d.ID); denied != nil {
				break
			}
		}
		if denied == nil {
			break
		}
		if time.Since(begin) > limit {
			return fmt.Errorf("drive is still needed after %s: %w", limit, denied)
		}
	}
	mustRemove(s.t, s.h, d)
	switch faultKind {
	case 0: // corrupt raft log
		d.Disk.Corrupt = true
	case 1: // corrupt KV tables
		d.KV = replicatest.NewKV()
	}
	time.Sleep(300 * time.Millisecond)
	mustAdd(s.t, s.h, d)
	s.mu.Lock()
	s.awaitingReopen[d.ID] = false
	s.mu.Unlock()
	return nil
}

// Each fault corrupts the KV tables or the raft log of one drive, as soon as the previous fault is
// reported as repaired.
func TestConsecutiveFaultsAreRepaired(t *testing.T) {
	slowtest.Integration(t)
	for n := range scaleForShort(*seeds) {
		seed := *seed0 + uint64(n)
		if err := runHealSim(t, seed); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

func runHealSim(t *testing.T, seed uint64) (failed error) {
	synctest.Test(t, func(t *testing.T) {
		s := &healSim{t: t, drives: fastDrives(4), awaitingReopen: map[id.Drive]bool{}}
		cfg := testConfig(t, 4, s.drives...)
		cfg.Bootstrap = newBootstrap(3, s.drives)
		s.h = mustOpen(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.runRepair(ctx) })
		c, err := client.New(client.Config{Host: s.h})
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_, _ = c.Apply(ctx, uint32(n)%5, putCommand("k", "v"))
				time.Sleep(time.Duration(50+seed%7*40) * time.Millisecond)
			}
		})
		rng := rand.New(rand.NewPCG(seed, 7))
		for range 8 {
			d, how := s.drives[rng.IntN(4)], rng.IntN(2)
			s.mu.Lock()
			s.awaitingReopen[d.ID] = true
			s.mu.Unlock()
			if rng.IntN(2) == 0 { // an I/O operation hits the corruption and takes the drive offline
				d.Fail(errors.New("damaged"))
			}
			if failed = s.reopenDrive(d, how, 20*time.Minute); failed != nil {
				break
			}
			whole := false
			for range 60_000 { // poll quickly, so that the next fault follows immediately
				if whole = len(s.h.UnstableGroups(ctx)) == 0; whole {
					break
				}
				time.Sleep(5 * time.Millisecond)
			}
			if !whole {
				failed = fmt.Errorf("groups are not stable after 5 minutes: %+v", s.h.UnstableGroups(ctx))
				break
			}
			time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond)
		}
		cancel()
		wg.Wait()
		_ = s.h.Close()
	})
	return failed
}
