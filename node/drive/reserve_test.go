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
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// fakeSpaceFS is a file system whose reported free space is controlled by the test.
type fakeSpaceFS struct {
	*vfs.Faulty
	free atomic.Int64
}

func useFakeSpaceFS(t *testing.T, cfg *Config) *fakeSpaceFS {
	t.Helper()
	c := &fakeSpaceFS{Faulty: vfs.NewFaulty(vfs.OS{}, nil)}
	c.free.Store(1 << 30)
	c.SetFaults(func(call vfs.Call) vfs.Fault {
		if call.Op != vfs.OpSpace {
			return vfs.Fault{}
		}
		return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: c.free.Load()}}
	})
	cfg.FS, cfg.ReserveBytes = c, 100<<20
	return c
}

// createLargeShard starts writing the n-th 20 MiB test shard.
func createLargeShard(d *Drive, n int) (node.Writer, error) {
	return d.Create(context.Background(), testSpec(n, 1<<20, 20<<20))
}

// A full drive must stay online, because an offline drive cannot process the deletions that would
// free space.
func TestSlowUploadsDoNotUseReserve(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	c := useFakeSpaceFS(t, &cfg)
	c.free.Store(160 << 20)
	c.SetFaults(func(call vfs.Call) vfs.Fault {
		switch {
		case call.Op == vfs.OpSpace:
			return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: c.free.Load()}}
		case call.Op == vfs.OpWrite && strings.Contains(call.Path, blobsName):
			c.free.Add(-int64(call.Len))
			return vfs.Fault{FakeSuccess: true}
		}
		return vfs.Fault{}
	})
	d := open(t, cfg)
	defer closeDrive(t, d)
	var writers []node.Writer
	for n := range 6 {
		if w, err := createLargeShard(d, n); err == nil {
			writers = append(writers, w)
		} else if !kind.Is(err, kind.Full) {
			t.Fatal(err)
		}
		d.space.invalidate() // simulate a long delay in which nothing is written
	}
	if len(writers) != 2 {
		t.Errorf("%d shards of 20 MiB were accepted with 60 MiB available", len(writers))
	}
	writers[0].Abort()
	w, err := createLargeShard(d, 10)
	if err != nil {
		t.Fatalf("create after an abort: %v", err)
	}
	block := node.AllocBlock(1 << 20)
	for _, w := range append(writers[1:], w) {
		for range 20 {
			if err := w.WriteBlock(context.Background(), block, node.Checksum(block)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Commit(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(d.index.Flush(), d.Delete(context.Background(), []node.Shard{testSpec(10, 1, 1).Shard})); err != nil {
		t.Errorf("delete on a drive filled by shards: %v", err)
	}
	if d.space.pending != 0 {
		t.Errorf("%d bytes are still allocated", d.space.pending)
	}
}

func TestShardWriteFailsBeforeDriveGoesOffline(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	c := useFakeSpaceFS(t, &cfg)
	d := open(t, cfg)
	defer closeDrive(t, d)
	w, err := createLargeShard(d, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abort()
	c.free.Store(60 << 20) // another process used the space; the drive goes offline at 50 MiB
	d.space.invalidate()   // force a new statfs
	if err := w.WriteBlock(context.Background(), node.AllocBlock(1<<20), node.Checksum(node.AllocBlock(1<<20))); !kind.Is(err, kind.Full) {
		t.Errorf("WriteBlock = %v, want kind.Full", err)
	}
	if err := d.Failed(); err != nil {
		t.Errorf("the drive is offline: %v", err)
	}
}

// Running out of space inside Badger would crash the process.
func TestDriveGoesOfflineBeforeBadgerRunsOutOfSpace(t *testing.T) {
	t.Parallel()
	cfg, reported := testConfig(vfstest.MemoryDir(t)), make(chan error, 1)
	c := useFakeSpaceFS(t, &cfg)
	cfg.OnReopenNeeded = func(_ id.Drive, err error) { reported <- err }
	d := open(t, cfg)
	kept := testSpec(1, 65536, 5000)
	put(t, d, kept, content(kept, 1))
	if err := d.index.Flush(); err != nil {
		t.Fatal(err)
	}
	c.free.Store(1 << 20)
	time.Sleep(2 * spaceCheckMaxAge) // let the cached free space expire
	version := d.Version()
	if err := errors.Join(d.Delete(context.Background(), []node.Shard{testSpec(9, 1, 1).Shard}), d.Delete(context.Background(), []node.Shard{kept.Shard})); err != nil && !kind.Is(err, kind.Unavailable) {
		t.Errorf("delete: %v", err)
	}
	select {
	case err := <-reported:
		if !kind.Is(err, kind.Full) || !d.IsOutOfSpace() {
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

func TestOutOfSpaceDriveReopensWithoutDataLoss(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	c := useFakeSpaceFS(t, &cfg)
	d := open(t, cfg)
	kept, gone := testSpec(1, 65536, 5000), testSpec(2, 65536, 300_000)
	put(t, d, kept, content(kept, 1))
	put(t, d, gone, content(gone, 1))
	c.free.Store(1 << 20)
	time.Sleep(2 * spaceCheckMaxAge) // let the cached free space expire
	// the log has space, but the drive may already be offline
	deleted := d.Delete(context.Background(), []node.Shard{gone.Shard})
	if deleted != nil && !kind.Is(deleted, kind.Unavailable) {
		t.Fatal(deleted)
	}
	_ = d.index.Flush()
	if !d.IsOutOfSpace() {
		t.Fatalf("the drive is not out of space: %v", d.Failed())
	}
	if _, err := Open(t.Context(), cfg); !errors.Is(err, ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	back := make(chan error, 1)
	go func() { back <- WaitForSpace(t.Context(), cfg) }()
	c.free.Store(1 << 30)
	if err := <-back; err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * spaceCheckMaxAge) // let the cached free space expire
	_ = waitClosed(d)                // returns the error that took the drive offline
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantShard(t, d, kept, content(kept, 1))
	if deleted == nil {
		wantNoShard(t, d, gone)
	} else {
		wantShard(t, d, gone, content(gone, 1))
	}
}

func TestOpenWithoutSpaceLeavesDriveUnchanged(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	c := useFakeSpaceFS(t, &cfg)
	closeDrive(t, open(t, cfg))
	c.free.Store(1 << 20)
	if _, err := Open(t.Context(), cfg); !kind.Is(err, kind.Full) {
		t.Errorf("Open without free space: %v", err)
	}
	if err := CheckSpace(cfg); !kind.Is(err, kind.Full) {
		t.Errorf("CheckSpace: %v", err)
	}
	c.free.Store(1 << 30)
	d := open(t, cfg)
	defer closeDrive(t, d)
	if !d.WasCleanShutdown() {
		t.Error("the clean shutdown marker was removed")
	}
}

// Every node queries the status of all drives before placing a shard.
func TestStatusDoesNotBlockOnHungStatfs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(vfstest.MemoryDir(t))
		c := useFakeSpaceFS(t, &cfg)
		d := open(t, cfg)
		defer closeDrive(t, d)
		hung := make(chan struct{})
		defer close(hung)
		c.SetFaults(func(call vfs.Call) vfs.Fault {
			if call.Op == vfs.OpSpace {
				return vfs.Fault{Hang: hung}
			}
			return vfs.Fault{}
		})
		time.Sleep(2 * statfsTTL)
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
		if took := time.Since(began); took > statfsTimeout {
			t.Errorf("three concurrent Status calls took %s", took)
		}
	})
}

// With exhausted inodes there appears to be free space, so the drive would be reopened in a busy
// loop.
func TestWaitForSpaceWaitsAtLeastOneInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(vfstest.MemoryDir(t))
		useFakeSpaceFS(t, &cfg)
		began := time.Now()
		check(t, WaitForSpace(t.Context(), cfg))
		if took := time.Since(began); took < spacePollInterval {
			t.Errorf("it took %s", took)
		}
	})
}

// Neither a stale free space value nor earlier failed attempts may keep Close from succeeding.
func TestCloseSucceedsOnceSpaceIsFree(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, why := range []error{nil, kind.New(kind.Full, "no room"), kind.New(kind.Corrupt, "corrupt")} {
		for refusals := range 3 {
			synctest.Test(t, func(t *testing.T) {
				cfg := testConfig(vfstest.MemoryDir(t))
				c := useFakeSpaceFS(t, &cfg)
				d := open(t, cfg)
				kept := testSpec(1, 65536, 5000)
				put(t, d, kept, content(kept, 1))
				d.Fail(why)
				c.free.Store(1 << 20)
				time.Sleep(2 * spaceCheckMaxAge)
				if d.checkSpace() == nil {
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
