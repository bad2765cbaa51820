package node

import "context"

type readEndKey struct{}

// WithReadEnd returns a context that announces to Drive.ReadBlock that the caller will continue to
// read the shard in order, up to but not including block end. A hard disk then reads several blocks
// per seek, and none that the caller does not need. An end of 0 announces nothing.
func WithReadEnd(ctx context.Context, end int) context.Context {
	if end == 0 {
		return ctx
	}
	return context.WithValue(ctx, readEndKey{}, end)
}

// ReadEnd returns the block number that was passed to WithReadEnd, or 0 if there is none.
func ReadEnd(ctx context.Context) int {
	end, _ := ctx.Value(readEndKey{}).(int)
	return end
}
