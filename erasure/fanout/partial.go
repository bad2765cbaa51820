package fanout

import (
	"context"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// PartialError reports that a Put with PutSpec.KeepPartial read the whole source and stored at
// least K shards, but fewer than K+Margin. The write has failed, and no record may reference its
// shards. They are kept only so that the caller can read the data back and write it again under a
// new data ID. The caller must call Discard afterwards.
type PartialError struct {
	// Ref locates the shards that were stored.
	Ref Ref
	// Failed lists the drives that were chosen for the other shards.
	Failed []id.Drive

	op    *putOp
	cause error
}

func (e *PartialError) Error() string { return e.cause.Error() }

func (e *PartialError) Unwrap() error { return e.cause }

// Discard deletes the shards of the failed write, with the same guarantees as Fanout.Discard.
func (e *PartialError) Discard(ctx context.Context) { e.op.rollback(ctx, e.Ref.Drives) }

// canKeepPartial reports whether a write that has lost its quorum continues with the given number
// of live shards. Another placement is only likely to succeed if a drive has become unreachable, so
// full drives and I/O errors fail the write immediately. The caller must hold p.mu.
func (p *putOp) canKeepPartial(live int) bool {
	if !p.spec.KeepPartial || live < p.spec.Scheme.K {
		return false
	}
	for i := range p.shards {
		if s := &p.shards[i]; s.state == shardLost && (kind.Is(s.err, kind.Unavailable) || kind.Is(s.err, kind.Timeout)) {
			return true
		}
	}
	return false
}

// partialError returns the error for a write whose remaining shards are durable but are fewer than
// the quorum. The caller must hold p.mu.
func (p *putOp) partialError() error {
	stored := p.committedDrives()
	tried := slices.Concat(p.spec.Drives, p.spec.Spares[:len(p.spec.Spares)-len(p.spares)])
	failed := slices.DeleteFunc(tried, func(d id.Drive) bool { return d.IsZero() || slices.Contains(stored, d) })
	return &PartialError{Ref: Ref{Data: p.spec.Data, Layout: p.layout, Drives: stored}, Failed: failed, op: p, cause: p.quorumError()}
}

// committedDrives returns the drive of each durable shard, and a zero ID for every other shard. The
// caller must hold p.mu.
func (p *putOp) committedDrives() []id.Drive {
	drives := make([]id.Drive, len(p.shards))
	for i := range p.shards {
		if p.shards[i].state == shardCommitted {
			drives[i] = p.shards[i].drive
		}
	}
	return drives
}
