package replica

import (
	"bytes"

	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
)

// queryReader is the view of a replica that queries use. It provides the replica's range and the
// positions of deleted versions. If the transaction is an fsm.Skipper, it also provides the KV's
// cache of key spans that listings can skip.
type queryReader struct {
	*raftstate.RangeStore
	*fsm.DeletedCache
}

// SkippableUntil implements fsm.Skipper.
func (r queryReader) SkippableUntil(key []byte) (end []byte, exists bool) {
	if skipper, ok := r.Txn.(fsm.Skipper); ok {
		end, exists = skipper.SkippableUntil(r.ScratchKey(key))
	}
	if !bytes.HasPrefix(end, r.Prefix) {
		return nil, false
	}
	return end[len(r.Prefix):], exists
}

// MarkSkippable implements fsm.Skipper.
func (r queryReader) MarkSkippable(from, to []byte, exists bool) {
	if skipper, ok := r.Txn.(fsm.Skipper); ok {
		skipper.MarkSkippable(r.PrefixedKey(from), r.PrefixedKey(to), exists)
	}
}
