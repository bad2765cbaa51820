package targets

import (
	"bytes"
	"context"

	"holdfast/cluster/outbox"
	"holdfast/internal/kind"
)

// SendLines sends JSON lines to an event target in order, one per message. A webhook with batching
// receives several newline-separated lines per request. The key parameter is the ordering key, for
// receivers that preserve order per key. SendLines returns the number of lines that were delivered,
// counting from the start of the slice.
func (t *Targets) SendLines(ctx context.Context, name, key string, lines [][]byte) (int, error) {
	target, s, err := t.lookup(ctx, name)
	if err == outbox.ErrNoTarget { //nolint:errorlint // it comes as it is
		return 0, notFound(name)
	}
	if err != nil {
		return 0, err
	}
	if target.Kind == S3 {
		return 0, kind.New(kind.InvalidArgument, "%s is an S3 target and cannot receive messages", name)
	}
	if bulk, ok := s.(bulkSender); ok {
		all := make([]message, len(lines))
		for i, line := range lines {
			all[i] = message{key: key, body: line}
		}
		return bulk.sendAll(ctx, all)
	}
	for done := 0; done < len(lines); {
		n := min(max(1, target.Batch), len(lines)-done)
		if err := s.send(ctx, &message{key: key, body: bytes.Join(lines[done:done+n], []byte("\n"))}); err != nil {
			return done, err
		}
		done += n
	}
	return len(lines), nil
}
