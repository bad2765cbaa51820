package drive

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

func errorIs(err, want error) bool { return errors.Is(err, want) }

// runWorkload writes and deletes both small and large shards, and reports each acknowledgment
// through the callbacks. A shard's state is unknown between the calls to deleting and deleted.
func runWorkload(d *Drive, stored, deleting, deleted func(node.Spec)) {
	for i := range 6 {
		s := testSpec(i, 4096, uint64(1000+i%2*7000))
		if tryPut(d, s, content(s, 1)) == nil {
			stored(s)
		}
		if i == 3 {
			gone := []node.Spec{testSpec(0, 4096, 1000), testSpec(1, 4096, 8000)}
			for _, g := range gone {
				deleting(g)
			}
			if d.Delete(context.Background(), []node.Shard{gone[0].Shard, gone[1].Shard}) == nil {
				for _, g := range gone {
					deleted(g)
				}
			}
		}
	}
}

func TestIOFailureTakesDriveOfflineWithoutDataLoss(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, op := range []vfs.Op{vfs.OpSync, vfs.OpWrite, vfs.OpSyncDir} {
		for n := 2; n < 40; n += 3 {
			fs := vfs.NewFaulty(vfs.OS{}, nil)
			cfg := testConfig(vfstest.MemoryDir(t))
			cfg.FS, cfg.BlobBytes = fs, 5000
			d := open(t, cfg)
			hit := false
			fs.SetFaults(func(c vfs.Call) vfs.Fault {
				if c.Op == op && c.N == n {
					hit = true
					return vfs.Fault{Err: syscall.EIO}
				}
				return vfs.Fault{}
			})
			holds, gone := map[node.Shard]node.Spec{}, map[node.Shard]node.Spec{}
			runWorkload(d, func(s node.Spec) { holds[s.Shard] = s }, func(s node.Spec) { delete(holds, s.Shard) },
				func(s node.Spec) { gone[s.Shard] = s })
			fs.SetFaults(nil)
			if hit {
				wantOffline(t, d)
			}
			_ = waitClosed(d)
			if !hit {
				break
			}
			cfg.FS = vfs.OS{}
			d = reopen(t, cfg)
			if d.WasCleanShutdown() {
				t.Error("a failed drive reports a clean shutdown")
			}
			for _, s := range holds {
				wantShard(t, d, s, content(s, 1))
			}
			for _, s := range gone {
				wantNoShard(t, d, s)
			}
			closeDrive(t, d)
		}
	}
}

// wantOffline checks that the drive rejects every operation.
func wantOffline(t *testing.T, d *Drive) {
	t.Helper()
	ctx, s := context.Background(), testSpec(5, 4096, 8000)
	_, createErr := d.Create(ctx, s)
	_, statErr := d.Stat(ctx, s.Shard)
	_, listErr := d.List(ctx, node.Shard{}, 1)
	_, readErr := d.ReadBlock(ctx, s, 0, 0, make([]byte, 1))
	for _, err := range []error{
		createErr, statErr, listErr, readErr,
		d.Verify(ctx, s.Shard, nil), d.Delete(ctx, []node.Shard{s.Shard}),
	} {
		if !kind.Is(err, kind.Unavailable) {
			t.Errorf("offline drive returned %v, want kind.Unavailable", err)
		}
	}
	if s := d.Status(); !s.Out || s.Reason == "" {
		t.Errorf("status: %+v", s)
	}
}

func TestReadErrorTakesDriveOffline(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS = fs
	d := open(t, cfg)
	s := testSpec(1, 4096, 8000)
	put(t, d, s, content(s, 1))
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpRead {
			return vfs.Fault{Err: syscall.EIO}
		}
		return vfs.Fault{}
	})
	if _, err := tryRead(d, s); !kind.Is(err, kind.Unavailable) {
		t.Errorf("read: %v", err)
	}
	wantOffline(t, d)
	_ = waitClosed(d)
}

func TestAckedWritesSurviveCrashAtAnyStep(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	steps := []vfs.Op{vfs.OpSync, vfs.OpWrite, vfs.OpSyncDir, vfs.OpOpen, vfs.OpRemove}
	for _, op := range steps {
		for n := 1; ; n += 6 {
			if !crashAt(t, op, n) {
				break
			}
		}
	}
}

// crashAt copies the drive just before the n-th call of op, and verifies the copy. It returns false
// if there were fewer than n calls.
func crashAt(t *testing.T, op vfs.Op, n int) bool {
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS, cfg.BlobBytes = fs, 5000
	d := open(t, cfg)
	after := cfg
	after.FS, after.Path = vfs.OS{}, filepath.Join(vfstest.MemoryDir(t), "drive")
	hit := false
	var mu sync.Mutex // the callbacks run on several goroutines
	holds, gone := map[node.Shard]node.Spec{}, map[node.Shard]node.Spec{}
	var holdsThen, goneThen []node.Spec
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op != op || c.N != n {
			return vfs.Fault{}
		}
		mu.Lock()
		defer mu.Unlock()
		hit = true
		for _, s := range holds {
			holdsThen = append(holdsThen, s)
		}
		for _, s := range gone {
			goneThen = append(goneThen, s)
		}
		copyDrive(t, cfg.Path, after.Path, skipMemtables) // no other file system call can start during the copy
		return vfs.Fault{}
	})
	runWorkload(d, func(s node.Spec) {
		mu.Lock()
		defer mu.Unlock()
		holds[s.Shard] = s
	}, func(s node.Spec) {
		mu.Lock()
		defer mu.Unlock()
		delete(holds, s.Shard)
	}, func(s node.Spec) {
		mu.Lock()
		defer mu.Unlock()
		gone[s.Shard] = s
	})
	fs.SetFaults(nil)
	closeDrive(t, d)
	if !hit {
		return false
	}
	d = open(t, after)
	defer closeDrive(t, d)
	for _, s := range holdsThen {
		wantShard(t, d, s, content(s, 1))
	}
	for _, s := range goneThen {
		wantNoShard(t, d, s)
	}
	list, err := d.List(context.Background(), node.Shard{}, 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range list {
		wantShard(t, d, s, content(s, 1))
	}
	return true
}

func TestDriveSurvivesFileDescriptorShortage(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS = fs
	d := open(t, cfg)
	defer closeDrive(t, d)
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpOpen && c.N == 1 { // the first segment of the log
			return vfs.Fault{Err: syscall.EMFILE}
		}
		return vfs.Fault{}
	})
	s := testSpec(1, 65536, 5000)
	put(t, d, s, content(s, 1))
	wantShard(t, d, s, content(s, 1))
}

func TestFullDriveRejectsWritesButServesReadsAndDeletes(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS, cfg.ReserveBytes = fs, 100<<20
	d := open(t, cfg)
	defer closeDrive(t, d)
	small, large := testSpec(1, 65536, 5000), testSpec(2, 65536, 300_000)
	put(t, d, small, content(small, 1))
	put(t, d, large, content(large, 1))
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: 100<<20 - 1}}
	})
	d.space.invalidate()
	for _, s := range []node.Spec{testSpec(3, 65536, 5000), testSpec(4, 65536, 300_000)} {
		if err := tryPut(d, s, content(s, 1)); !kind.Is(err, kind.Full) {
			t.Errorf("put to a full drive: %v", err)
		}
	}
	if s := d.Status(); !s.ReadOnly || s.Out || s.Reason == "" {
		t.Errorf("status: %+v", s)
	}
	wantShard(t, d, small, content(small, 1))
	wantShard(t, d, large, content(large, 1))
	if err := d.Delete(context.Background(), []node.Shard{large.Shard}); err != nil {
		t.Errorf("delete on a full drive: %v", err)
	}
	wantNoShard(t, d, large)
	fs.SetFaults(nil)
	d.space.invalidate()
	put(t, d, large, content(large, 1))
	if d.Status().ReadOnly {
		t.Error("still read-only")
	}
}

// A full drive accepts shards again only when 125% of the reserve is free.
func TestReadOnlyStateDoesNotFlap(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS, cfg.ReserveBytes = fs, 100<<20
	d := open(t, cfg)
	defer closeDrive(t, d)
	for _, c := range []struct {
		free     int64
		readOnly bool
	}{{110 << 20, false}, {100<<20 - 1, true}, {100 << 20, true}, {125<<20 - 1, true}, {125 << 20, false}, {100 << 20, false}} {
		fs.SetFaults(func(vfs.Call) vfs.Fault { return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: c.free}} })
		d.space.invalidate()
		if got := d.Status().ReadOnly; got != c.readOnly || d.ReadOnly() != got {
			t.Errorf("with %d bytes free, ReadOnly = %t", c.free, got)
		}
	}
}

func TestNoSpaceDuringWriteKeepsDriveOnline(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS = fs
	d := open(t, cfg)
	defer closeDrive(t, d)
	kept := testSpec(1, 65536, 5000)
	put(t, d, kept, content(kept, 1))
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpWrite && c.Len > 4096 {
			return vfs.Fault{Err: syscall.ENOSPC, Short: 4096}
		}
		return vfs.Fault{}
	})
	for _, s := range []node.Spec{testSpec(3, 65536, 5000), testSpec(4, 65536, 300_000)} {
		if err := tryPut(d, s, content(s, 1)); !kind.Is(err, kind.Full) {
			t.Errorf("put: %v", err)
		}
		wantNoShard(t, d, s)
	}
	fs.SetFaults(nil)
	wantShard(t, d, kept, content(kept, 1))
	for _, s := range []node.Spec{testSpec(3, 65536, 5000), testSpec(4, 65536, 300_000)} {
		put(t, d, s, content(s, 1))
		wantShard(t, d, s, content(s, 1))
	}
}

// Other nodes must not wait for a hung drive, and must rebuild its shards if the hang persists.
func TestDriveIsOfflineWhileDiskHangs(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS, cfg.hangTimeout = fs, 50*time.Millisecond
	d := open(t, cfg)
	defer closeDrive(t, d)
	hold := make(chan struct{})
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpSync {
			return vfs.Fault{Hang: hold}
		}
		return vfs.Fault{}
	})
	s := testSpec(1, 4096, 1000)
	put := make(chan error, 1)
	go func() { put <- tryPut(d, s, content(s, 1)) }()
	until := func(out bool) {
		for end := time.Now().Add(10 * time.Second); d.Status().Out != out; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Errorf("the offline state did not change within 10s: %+v", d.Status())
				return
			}
		}
	}
	until(true)
	close(hold)
	if err := <-put; err != nil {
		t.Errorf("put during the hang: %v", err)
	}
	until(false)
	wantShard(t, d, s, content(s, 1))
}

// Operations that arrive while Close is waiting for a slow disk must not block.
func TestClosingDriveRejectsOperationsImmediately(t *testing.T) {
	t.Parallel()
	fs := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS = fs
	d := open(t, cfg)
	hold, syncs := make(chan struct{}), make(chan struct{}, 100)
	fs.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpSync {
			syncs <- struct{}{}
			return vfs.Fault{Hang: hold}
		}
		return vfs.Fault{}
	})
	s := testSpec(1, 4096, 1000)
	put, closed, refused := make(chan error, 1), make(chan error, 1), make(chan error, 1)
	go func() { put <- tryPut(d, s, content(s, 1)) }()
	<-syncs
	go func() { closed <- d.Close() }()
	go func() {
		for {
			if _, err := d.List(context.Background(), node.Shard{}, 1); err != nil {
				refused <- err
				return
			}
		}
	}()
	select {
	case err := <-refused:
		if !kind.Is(err, kind.Unavailable) {
			t.Errorf("a drive that closes: %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("an operation waits until the drive has closed")
	}
	close(hold)
	if err := errors.Join(<-put, <-closed); err != nil {
		t.Error(err)
	}
}
