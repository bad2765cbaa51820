package drive

import (
	"context"
	"sync"

	"holdfast/internal/kind"
	"holdfast/node"
)

// pendingCommits tracks the shards that are being committed. A deletion must wait for these
// commits. Otherwise a writer that times out could delete its shard before the commit has added it
// to the index.
type pendingCommits struct {
	mu        sync.Mutex
	shards    map[node.Shard]int
	committed chan struct{} // closed when the next commit finishes; nil if there are no waiters
}

func (c *pendingCommits) begin(s node.Shard) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards == nil {
		c.shards = make(map[node.Shard]int)
	}
	c.shards[s]++
}

func (c *pendingCommits) end(s node.Shard) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards[s]--; c.shards[s] == 0 {
		delete(c.shards, s)
	}
	if c.committed != nil {
		close(c.committed)
		c.committed = nil
	}
}

// wait blocks until none of the shards has a pending commit, or ctx is done.
func (c *pendingCommits) wait(ctx context.Context, shards []node.Shard) error {
	for {
		committed := c.waitChannel(shards)
		if committed == nil {
			return nil
		}
		select {
		case <-committed:
		case <-ctx.Done():
			return kind.Wrap(kind.Timeout, ctx.Err(), "drive: timed out waiting for pending shard commits")
		}
	}
}

// waitChannel returns a channel that is closed when the next commit finishes, or nil if none of the
// shards has a pending commit.
func (c *pendingCommits) waitChannel(shards []node.Shard) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range shards {
		if c.shards[s] == 0 {
			continue
		}
		if c.committed == nil {
			c.committed = make(chan struct{})
		}
		return c.committed
	}
	return nil
}
