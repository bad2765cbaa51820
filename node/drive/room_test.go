package drive

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/slowtest"
	"holdfast/internal/vfs"
	"holdfast/internal/vfs/vfstest"
	"holdfast/node"
)

// fakeSpaceFS is a file system whose reported free space is controlled by the test.
type crowded struct {
	*vfs.Faulty
	free atomic.Int64
}

func crowd(t *testing.T, cfg *Config) *crowded {
	t.Helper()
	c := &crowded{Faulty: vfs.NewFaulty(vfs.OS{}, nil)}
	c.free.Store(1 << 30)
	c.Decide(func(call vfs.Call) vfs.Fault {
		if call.Op != vfs.OpSpace {
			return vfs.Fault{}
		}
		return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: c.free.Load()}}
	})
	cfg.FS, cfg.ReserveBytes = c, 100<<20
	return c
}

// createLargeShard starts writing the n-th 20 MiB test shard.
func begin(d *Drive, n int) (node.Writer, error) {
	return d.Create(context.Background(), spec(n, 1<<20, 20<<20))
}

// A full drive must stay online, because an offline drive cannot process the deletions that would
// free space.
func TestSlowUploadsLeaveTheReserve(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	c := crowd(t, &cfg)
	c.free.Store(160 << 20)
	c.Decide(func(call vfs.Call) vfs.Fault {
		switch {
		case call.Op == vfs.OpSpace:
			return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: c.free.Load()}}
		case call.Op == vfs.OpWrite && strings.Contains(call.Path, blobsName):
			c.free.Add(-int64(call.Len))
			return vfs.Fault{Lie: true}
		}
		return vfs.Fault{}
	})
	d := open(t, cfg)
	defer closeDrive(t, d)
	var writers []node.Writer
	for n := range 6 {
		if w, err := begin(d, n); err == nil {
			writers = append(writers, w)
		} else if !kind.Is(err, kind.Full) {
			t.Fatal(err)
		}
		d.space.forget() // simulate a long delay in which nothing is written
	}
	if len(writers) != 2 {
		t.Errorf("%d shards of 20 MiB were accepted with 60 MiB available", len(writers))
	}
	writers[0].Abort()
	w, err := begin(d, 10)
	if err != nil {
		t.Fatalf("create after an abort: %v", err)
	}
	block := node.AllocBlock(1 << 20)
	for _, w := range append(writers[1:], w) {
		for range 20 {
			if err := w.WriteBlock(context.Background(), block, node.SumOf(block)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Commit(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(d.index.Flush(), d.Delete(context.Background(), []node.Shard{spec(10, 1, 1).Shard})); err != nil {
		t.Errorf("delete on a drive filled by shards: %v", err)
	}
	if d.space.owed != 0 {
		t.Errorf("%d bytes are still allocated", d.space.owed)
	}
}

func TestAShardUnderWayEndsBeforeItTakesTheDriveOut(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	c := crowd(t, &cfg)
	d := open(t, cfg)
	defer closeDrive(t, d)
	w, err := begin(d, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abort()
	c.free.Store(60 << 20) // another process used the space; the drive goes offline at 50 MiB
	d.space.forget()       // force a new statfs
	if err := w.WriteBlock(context.Background(), node.AllocBlock(1<<20), node.SumOf(node.AllocBlock(1<<20))); !kind.Is(err, kind.Full) {
		t.Errorf("WriteBlock = %v, want kind.Full", err)
	}
	if err := d.Failed(); err != nil {
		t.Errorf("the drive is offline: %v", err)
	}
}

// Running out of space inside Badger would crash the process.
func TestADriveGoesOutBeforeItsDatabaseMeetsAFullFileSystem(t *testing.T) {
	t.Parallel()
	cfg, told := config(vfstest.MemoryDir(t)), make(chan error, 1)
	c := crowd(t, &cfg)
	cfg.OnDamage = func(_ id.Drive, err error) { told <- err }
	d := open(t, cfg)
	kept := spec(1, 65536, 5000)
	put(t, d, kept, content(kept, 1))
	if err := d.index.Flush(); err != nil {
		t.Fatal(err)
	}
	c.free.Store(1 << 20)
	time.Sleep(2 * roomFor) // let the cached free space expire
	version := d.Version()
	if err := errors.Join(d.Delete(context.Background(), []node.Shard{spec(9, 1, 1).Shard}), d.Delete(context.Background(), []node.Shard{kept.Shard})); err != nil && !kind.Is(err, kind.Unavailable) {
		t.Errorf("delete: %v", err)
	}
	select {
	case err := <-told:
		if !kind.Is(err, kind.Full) || !d.OutOfRoom() {
			t.Errorf("the drive went offline with %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("the drive stayed online with 1 MiB free")
	}
	if now := d.Version(); now != version {
		t.Errorf("the database advanced to version %d from %d", now, version)
	}
	tables, _ := filepath.Glob(filepath.Join(cfg.Path, badgerName, "*.sst"))
	if err := d.Close(); !errors.Is(err, ErrStillOpen) {
		t.Errorf("Close without free space: %v", err)
	}
	if after, _ := filepath.Glob(filepath.Join(cfg.Path, badgerName, "*.sst")); len(after) != len(tables) {
		t.Error("a table was written without enough free space")
	}
}

func TestADriveThatWentOutForWantOfRoomIsOpenedAnewWithAllThatItHeld(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	c := crowd(t, &cfg)
	d := open(t, cfg)
	kept, gone := spec(1, 65536, 5000), spec(2, 65536, 300_000)
	put(t, d, kept, content(kept, 1))
	put(t, d, gone, content(gone, 1))
	c.free.Store(1 << 20)
	time.Sleep(2 * roomFor) // let the cached free space expire
	// the log has space, but the drive may already be offline
	deleted := d.Delete(context.Background(), []node.Shard{gone.Shard})
	if deleted != nil && !kind.Is(deleted, kind.Unavailable) {
		t.Fatal(deleted)
	}
	_ = d.index.Flush()
	if !d.OutOfRoom() {
		t.Fatalf("the drive is not out of space: %v", d.Failed())
	}
	if _, err := Open(t.Context(), cfg); !errors.Is(err, ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	back := make(chan error, 1)
	go func() { back <- AwaitRoom(t.Context(), cfg) }()
	c.free.Store(1 << 30)
	if err := <-back; err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * roomFor) // let the cached free space expire
	_ = d.Close()           // returns the error that took the drive offline
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantShard(t, d, kept, content(kept, 1))
	if deleted == nil {
		wantNone(t, d, gone)
	} else {
		wantShard(t, d, gone, content(gone, 1))
	}
}

func TestADriveWithoutRoomIsNotOpenedAndNotTouched(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	c := crowd(t, &cfg)
	closeDrive(t, open(t, cfg))
	c.free.Store(1 << 20)
	if _, err := Open(t.Context(), cfg); !kind.Is(err, kind.Full) {
		t.Errorf("Open without free space: %v", err)
	}
	if err := Room(cfg); !kind.Is(err, kind.Full) {
		t.Errorf("CheckSpace: %v", err)
	}
	c.free.Store(1 << 30)
	d := open(t, cfg)
	defer closeDrive(t, d)
	if !d.Clean() {
		t.Error("the clean shutdown marker was removed")
	}
}

// Every node queries the status of all drives before placing a shard.
func TestNobodyWaitsForAStatfsThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := config(vfstest.MemoryDir(t))
		c := crowd(t, &cfg)
		d := open(t, cfg)
		defer closeDrive(t, d)
		hung := make(chan struct{})
		defer close(hung)
		c.Decide(func(call vfs.Call) vfs.Fault {
			if call.Op == vfs.OpSpace {
				return vfs.Fault{Hang: hung}
			}
			return vfs.Fault{}
		})
		time.Sleep(2 * spaceFor)
		began := time.Now()
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if s := d.Status(); s.Out || s.FreeBytes != 1<<30 {
					t.Errorf("%+v", s)
				}
			})
		}
		all.Wait()
		if took := time.Since(began); took > spacePatience {
			t.Errorf("three concurrent Status calls took %s", took)
		}
	})
}

// With exhausted inodes there appears to be free space, so the drive would be reopened in a busy
// loop.
func TestAwaitRoomTakesAMoment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := config(vfstest.MemoryDir(t))
		crowd(t, &cfg)
		began := time.Now()
		check(t, AwaitRoom(t.Context(), cfg))
		if took := time.Since(began); took < roomPoll {
			t.Errorf("it took %s", took)
		}
	})
}

// Neither a stale free space value nor earlier failed attempts may keep Close from succeeding.
func TestADriveClosesAsSoonAsThereIsRoom(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, why := range []error{nil, kind.New(kind.Full, "no room"), kind.New(kind.Damaged, "corrupt")} {
		for refusals := range 3 {
			synctest.Test(t, func(t *testing.T) {
				cfg := config(vfstest.MemoryDir(t))
				c := crowd(t, &cfg)
				d := open(t, cfg)
				kept := spec(1, 65536, 5000)
				put(t, d, kept, content(kept, 1))
				d.Fail(why)
				c.free.Store(1 << 20)
				time.Sleep(2 * roomFor)
				if d.room() == nil {
					t.Fatal("the space check passed unexpectedly")
				}
				for range refusals {
					if err := d.Close(); !errors.Is(err, ErrStillOpen) || !kind.Is(err, kind.Full) {
						t.Errorf("offline with %v: Close without free space: %v", why, err)
					}
					if _, err := Open(t.Context(), cfg); !errors.Is(err, ErrLocked) {
						t.Errorf("offline with %v: second Open: %v", why, err)
					}
				}
				c.free.Store(1 << 30)
				if err := d.Close(); errors.Is(err, ErrStillOpen) {
					t.Fatalf("offline with %v: Close with free space after %d failed attempts: %v", why, refusals, err)
				}
				d = open(t, cfg)
				defer closeDrive(t, d)
				wantShard(t, d, kept, content(kept, 1))
			})
		}
	}
}
