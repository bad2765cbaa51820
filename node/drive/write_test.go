package drive

import (
	"context"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// The log still needs a shard's buffer after the writer has stopped waiting for it.
func TestQueuedShardKeepsBufferAfterCancel(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	h := &gatedFS{FS: vfs.OS{}, dir: shardsName, entered: make(chan struct{}), open: make(chan struct{})}
	cfg.FS = h
	d := open(t, cfg)
	defer closeDrive(t, d)
	first, second, queued := testSpec(1, 4096, 3000), testSpec(2, 4096, 3000), testSpec(3, 4096, 3000)
	put(t, d, first, content(first, 1)) // creates the first log segment
	written := make(chan error, 1)
	go func() { written <- putBlocks(t.Context(), d, second, content(second, 1)) }()
	<-h.entered // later writes now queue behind the blocked sync
	w, err := d.Create(t.Context(), queued)
	check(t, err)
	check(t, w.WriteBlock(t.Context(), content(queued, 1), node.Checksum(content(queued, 1))))
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := w.Commit(over); !kind.Is(err, kind.Timeout) {
		t.Errorf("commit without waiting: %v", err)
	}
	close(h.open)
	check(t, <-written)
	check(t, d.pendingCommits.wait(t.Context(), []node.Shard{queued.Shard}))
	wantShard(t, d, queued, content(queued, 1))
}
