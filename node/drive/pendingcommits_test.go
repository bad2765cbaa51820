package drive

import (
	"context"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// gatedFS blocks an fdatasync of a file in dir until open is closed, but only if a test is
// receiving from entered.
type gatedFS struct {
	vfs.FS
	dir           string
	entered, open chan struct{}
}

type gatedFile struct {
	vfs.File
	fs *gatedFS
}

func (g *gatedFS) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := g.FS.OpenFile(path, flag, perm)
	if err != nil || !strings.Contains(path, "/"+g.dir+"/") {
		return f, err
	}
	return &gatedFile{f, g}, nil
}

func (f *gatedFile) Sync() error {
	select {
	case f.fs.entered <- struct{}{}:
		<-f.fs.open
	default:
	}
	return f.File.Sync()
}

// A failed write deletes its shards, whether or not they were committed.
func TestShardDeletedDuringCommitStaysDeleted(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, c := range []struct {
		length uint64
		slow   string
	}{{3000, shardsName}, {300_000, shardsName}, {300_000, blobsName}} {
		cfg := testConfig(vfstest.MemoryDir(t))
		h := &gatedFS{FS: vfs.OS{}, dir: c.slow, entered: make(chan struct{}), open: make(chan struct{})}
		cfg.FS = h
		d := open(t, cfg)
		first, s := testSpec(1, 4096, 3000), testSpec(2, 65536, c.length)
		put(t, d, first, content(first, 1)) // creates the first log segment
		ctx, cancel := context.WithCancel(t.Context())
		committed, deleted := make(chan error, 1), make(chan error, 1)
		go func() { committed <- putBlocks(ctx, d, s, node.AllocBlock(1<<16)) }()
		<-h.entered
		cancel()
		go func() { deleted <- d.Delete(t.Context(), []node.Shard{s.Shard}) }()
		for len(deleted) == 0 && !hasWaitingDelete(d) {
			runtime.Gosched()
		}
		close(h.open)
		if err := <-committed; !kind.Is(err, kind.Timeout) && !kind.Is(err, kind.Canceled) {
			t.Errorf("canceled commit: %v", err)
		}
		if err := <-deleted; err != nil {
			t.Error(err)
		}
		closeDrive(t, d) // waits for all pending writes
		if files, _ := filepath.Glob(filepath.Join(cfg.Path, blobsName, "*", "*")); len(files) > 0 {
			t.Errorf("%v are left", files)
		}
		d = open(t, cfg)
		wantNoShard(t, d, s)
		closeDrive(t, d)
	}
}

// hasWaitingDelete reports whether a deletion is waiting for a pending commit.
func hasWaitingDelete(d *Drive) bool {
	d.pendingCommits.mu.Lock()
	defer d.pendingCommits.mu.Unlock()
	return d.pendingCommits.committed != nil
}
