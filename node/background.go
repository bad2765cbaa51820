package node

import "context"

type backgroundKey struct{}

// Background returns a context that marks drive calls as background work, such as repair. On a hard
// disk, such calls yield to client requests.
func Background(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// IsBackground reports whether ctx is derived from a context returned by Background.
func IsBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) != nil }
