package drive

import (
	"context"
	"sync"

	"holdfast/internal/kind"
	"holdfast/node"
)

// pendingCommits tracks the shards that are being committed. Deletions must wait for these commits,
// because a writer may time out and delete its shard before the shard is in the index.
type pendingCommits struct {
	mu        sync.Mutex
	shards    map[node.Shard]int
	committed chan struct{} // closed when the next commit finishes; nil if there are no waiters
}

func (l *pendingCommits) begin(s node.Shard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shards == nil {
		l.shards = make(map[node.Shard]int)
	}
	l.shards[s]++
}

func (l *pendingCommits) end(s node.Shard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shards[s]--; l.shards[s] == 0 {
		delete(l.shards, s)
	}
	if l.committed != nil {
		close(l.committed)
		l.committed = nil
	}
}

// wait blocks until none of the shards has a pending commit, or ctx is done.
func (l *pendingCommits) wait(ctx context.Context, shards []node.Shard) error {
	for {
		committed := l.waitChannel(shards)
		if committed == nil {
			return nil
		}
		select {
		case <-committed:
		case <-ctx.Done():
			return kind.Wrap(kind.Timeout, ctx.Err(), "drive: waiting for pending shard commits")
		}
	}
}

// waitChannel returns a channel that is closed when the next commit finishes, or nil if none of the
// shards has a pending commit.
func (l *pendingCommits) waitChannel(shards []node.Shard) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range shards {
		if l.shards[s] == 0 {
			continue
		}
		if l.committed == nil {
			l.committed = make(chan struct{})
		}
		return l.committed
	}
	return nil
}
