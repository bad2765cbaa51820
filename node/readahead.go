package node

import "context"

type readEndKey struct{}

// WithReadEnd returns a context with a read-ahead hint for Drive.ReadBlock: the caller will read
// the shard sequentially, up to but not including block end. On a hard disk, the drive then reads
// several blocks per seek, but does not read past that range. An end of 0 means no hint.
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
