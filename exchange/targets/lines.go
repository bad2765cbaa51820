package targets

import (
	"bytes"
	"context"

	"holdfast/cluster/outbox"
	"holdfast/internal/kind"
)

// SendLines sends JSON lines to an event target in order. It returns the number of lines that were
// delivered, counting from the start of the slice.
//
// Each line is a separate message, except that a webhook with batching receives several lines per
// request, separated by newlines. All messages carry the given key, because some receivers preserve
// order only among messages with the same key.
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
