package replica

import (
	"bytes"

	"holdfast/meta/fsm"
)

// queryReader is the view of a replica that queries use. It provides the replica's range and the
// positions of deleted versions. If the transaction is an fsm.Skipper, it also provides the KV's
// cache of key spans that listings can skip.
type queryReader struct {
	*rangeStore
	*fsm.DeletedCache
}

// SkippableUntil implements fsm.Skipper.
func (r queryReader) SkippableUntil(key []byte) (end []byte, exists bool) {
	if skipper, ok := r.txn.(fsm.Skipper); ok {
		end, exists = skipper.SkippableUntil(r.scratchKey(key))
	}
	if !bytes.HasPrefix(end, r.prefix) {
		return nil, false
	}
	return end[len(r.prefix):], exists
}

// MarkSkippable implements fsm.Skipper.
func (r queryReader) MarkSkippable(from, to []byte, exists bool) {
	if skipper, ok := r.txn.(fsm.Skipper); ok {
		skipper.MarkSkippable(r.prefixedKey(from), r.prefixedKey(to), exists)
	}
}
