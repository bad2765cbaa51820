package node

import "context"

type backgroundKey struct{}

// MaxBackgroundWrites is the number of shards that a node's background work may write to one drive
// concurrently. A hard disk needs this many small shards per sync to write at its sequential rate.
const MaxBackgroundWrites = 256

// Background returns a context that marks drive calls as background work, such as repair. On a hard
// disk, such calls yield to client requests.
func Background(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// IsBackground reports whether ctx is derived from a context returned by Background.
func IsBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) != nil }
