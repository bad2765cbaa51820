package replica_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/raftstate"
	"holdfast/meta/replica"
)

// chunkedKV calls a hook before it commits a snapshot chunk. It recognizes chunks by their large
// values.
type chunkedKV struct {
	raftstate.KV
	hook func()
}

type chunkedTxn struct {
	raftstate.Txn
	hook  func()
	large bool
}

func (k chunkedKV) Begin(write bool) raftstate.Txn {
	return &chunkedTxn{Txn: k.KV.Begin(write), hook: k.hook}
}

func (t *chunkedTxn) Set(key, value []byte) error {
	t.large = t.large || len(value) >= longRowBytes
	return t.Txn.Set(key, value)
}

func (t *chunkedTxn) Commit() error {
	if t.large {
		t.hook()
	}
	return t.Txn.Commit()
}

const longRowBytes = 4000

// longSnapshot is a host with three replicas and an empty fourth drive. Its snapshots have one row
// per chunk.
type longSnapshot struct {
	*replica.Host
	t      *testing.T
	drives []*replicatest.Drive
	chunks atomic.Int64 // number of chunks that the fourth drive has started to write
}

func newLongSnapshot(t *testing.T, rows int, write func()) *longSnapshot {
	s := &longSnapshot{t: t, drives: fastDrives(4)}
	cfg := testConfig(t, 1, s.drives...)
	cfg.Bootstrap = newBootstrap(3, s.drives[:3])
	cfg.ChunkBytes, cfg.KeepEntries = longRowBytes, 1
	cfg.Drives[3].KV = chunkedKV{cfg.Drives[3].KV, func() { s.chunks.Add(1); write() }}
	for _, d := range s.drives {
		d.KV.AutoFlush = 1
	}
	s.Host = mustOpen(t, cfg)
	for n := range rows {
		mustPut(t, s.Host, 1, fmt.Sprint("k", n), strings.Repeat("v", longRowBytes))
	}
	mustTransferLeadership(t, s.Host, s.drives[0].ID)
	time.Sleep(3 * time.Second)
	return s
}

// move moves the replica from the third drive to the fourth, with the given time limit.
func (s *longSnapshot) move(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	return s.MoveReplica(ctx, 1, s.drives[2].ID, s.drives[3].ID)
}

// The sending drive can be removed while the receiver's disk is hung.
func TestHungReceiverDoesNotBlockSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume, removed := make(chan struct{}), make(chan error, 1)
		s := newLongSnapshot(t, 4, func() { <-resume })
		defer mustClose(t, s.Host)
		defer close(resume)
		if err := s.move(3 * time.Second); err == nil || s.chunks.Load() != 1 {
			t.Fatalf("the snapshot does not hang: %v, %d chunks", err, s.chunks.Load())
		}
		go func() { removed <- s.RemoveDrive(s.drives[0].ID) }()
		select {
		case <-removed:
		case <-time.After(10 * time.Second):
			t.Error("the removal of the sender waits for the receiver")
		}
	})
}

// A node has few snapshot slots. Snapshots for a hung disk must release their slots and leave no
// data behind.
func TestHungReceiverRejectsSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		s := newLongSnapshot(t, 0, func() { <-resume })
		defer mustClose(t, s.Host)
		head := replica.SnapshotHeader{Group: 1, From: s.drives[0].ID, To: s.drives[3].ID, Message: &pb.Message{Type: pb.MsgSnap.Enum()}}
		chunk := append([]byte{1, 0, 0, 0, 0, 16, 0, 0}, make([]byte, 1+16<<8)...)
		var ended atomic.Int64
		for range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				_ = s.ReceiveSnapshot(ctx, head, func() ([]byte, error) { return chunk, nil })
				ended.Add(1)
			}()
			synctest.Wait()
			cancel()
			synctest.Wait()
		}
		if ended.Load() != 3 || s.chunks.Load() != 1 {
			t.Errorf("%d of 3 snapshots have ended, and %d writes hang, want 1", ended.Load(), s.chunks.Load())
		}
		time.Sleep(time.Second)
		close(resume)
		time.Sleep(time.Second)
		it := s.drives[3].KV.Begin(false).Iterate([]byte("g"))
		if it.Seek([]byte("g")); it.Valid() {
			t.Error("the chunk from the abandoned write was not deleted")
		}
	})
}

// The snapshot takes longer than the stall timeouts of both the transfer and the move.
func TestSlowSnapshotHasNoTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLongSnapshot(t, 6, func() { time.Sleep(57 * time.Second) })
		defer mustClose(t, s.Host)
		if err := s.move(7 * time.Minute); err != nil || s.chunks.Load() != 6 {
			t.Errorf("%v after %d chunks of 6", err, s.chunks.Load())
		}
	})
}

// A stalled move must fail eventually, because it blocks other moves.
func TestStalledMoveTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		s := newLongSnapshot(t, 4, func() { <-resume })
		defer mustClose(t, s.Host)
		defer close(resume)
		began := time.Now()
		if err := s.move(7 * time.Minute); err == nil || time.Since(began) >= 7*time.Minute {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// Leadership must not move for balancing during a snapshot, because the new leader would restart
// it.
func TestSnapshotDelaysLeaderBalancing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLongSnapshot(t, 8, func() { time.Sleep(10 * time.Second) })
		defer mustClose(t, s.Host)
		if s.Status(t.Context()).Groups[1].LeaderRaftID == 1 { // balancing moves leadership to the lowest raft ID
			mustTransferLeadership(t, s.Host, s.drives[1].ID)
		}
		if err := s.move(3 * time.Minute); err != nil || s.chunks.Load() != 8 {
			t.Errorf("%v after %d chunks of 8", err, s.chunks.Load())
		}
	})
}

func TestObsoleteSnapshotIsCanceled(t *testing.T) {
	for name, change := range map[string]func(*longSnapshot){
		"leadership lost": func(s *longSnapshot) { _, _ = s.RemoveDrive(s.drives[1].ID), s.RemoveDrive(s.drives[2].ID) },
		"learner removed": func(*longSnapshot) { time.Sleep(32 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newLongSnapshot(t, 20, func() { time.Sleep(3 * time.Second) })
				defer mustClose(t, s.Host)
				if err := s.move(3 * time.Second); err == nil || s.chunks.Load() == 0 {
					t.Fatalf("the snapshot is not in progress: %v", err)
				}
				change(s)
				time.Sleep(5 * time.Second)
				before := s.chunks.Load()
				if time.Sleep(10 * time.Second); s.chunks.Load() != before {
					t.Errorf("%d more chunks were written", s.chunks.Load()-before)
				}
			})
		})
	}
}
