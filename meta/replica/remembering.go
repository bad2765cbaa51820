package replica

import (
	"bytes"

	"holdfast/meta/fsm"
)

// queryReader is the view of a replica that queries use. It combines the replica's range, the
// positions of deleted versions and, if the transaction is an fsm.Skipper, the KV's cache of
// skippable key spans.
type remembering struct {
	*ranged
	*fsm.Deleted
}

// Skip implements fsm.Skipper.
func (r remembering) Skip(key []byte) (to []byte, there bool) {
	if known, ok := r.txn.(fsm.Skipper); ok {
		to, there = known.Skip(r.key(key))
	}
	if !bytes.HasPrefix(to, r.prefix) {
		return nil, false
	}
	return to[len(r.prefix):], there
}

// Skippable implements fsm.Skipper.
func (r remembering) Skippable(from, to []byte, there bool) {
	if known, ok := r.txn.(fsm.Skipper); ok {
		known.Skippable(r.newKey(from), r.newKey(to), there)
	}
}
