package burst

import (
	"slices"
	"sync"

	"holdfast/scripts/faults/load"
)

// object describes the state of a key after a write.
type object struct {
	content  content
	absent   bool        // the write was a deletion
	front    *load.Front // node that received the write
	rejected bool        // the write was definitely not applied
}

// key tracks the possible states of an object key that has one writer and many readers.
type key struct {
	name string
	kind encryptionType

	mu      sync.Mutex
	states  []*object // in write order
	first   int       // index of the oldest state that is still possible
	retired bool      // no longer written, after an unknown outcome or a violation
	invalid bool      // a violation has been reported
	checked bool      // checked by Verify since the last write
}

func newKey(name string, encryption encryptionType) *key {
	return &key{name: name, kind: encryption, states: []*object{{absent: true}}}
}

// beginWrite adds o to the key's possible states.
func (k *key) beginWrite(o *object) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.states, k.checked = append(k.states, o), false
}

// endWrite records the outcome of the most recent write.
func (k *key) endWrite(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := len(k.states) - 1
	switch {
	case err == nil:
		k.first = last
	case load.IsRejected(err):
		k.states[last].rejected = true
	default:
		k.retired = true
	}
}

// firstPossibleState returns the index of the oldest state that a read starting now may observe.
func (k *key) firstPossibleState() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.first
}

// statesSince returns the states that a read may have observed. The caller passes the index that
// firstPossibleState returned when the read started.
func (k *key) statesSince(first int) []*object {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(k.states[first:]), func(o *object) bool { return o.rejected })
}

// definiteObject returns the key's current object. It returns nil if the object does not exist or
// the key has more than one possible state. Only the key's writer may call it.
func (k *key) definiteObject() *object {
	if o := k.statesSince(k.firstPossibleState()); len(o) == 1 && !o[0].absent {
		return o[0]
	}
	return nil
}

// markInvalid records a consistency violation and stops further writes to the key, so that its
// object can be inspected. It reports whether this is the key's first violation.
func (k *key) markInvalid() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	wasInvalid := k.invalid
	k.invalid, k.retired = true, true
	return !wasInvalid
}

// needsVerification reports whether the key has been written since it was last verified.
func (k *key) needsVerification() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.checked
}

// status reports whether the key is retired (no longer written) and whether it has had a
// consistency violation.
func (k *key) status() (retired, invalid bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.retired, k.invalid
}

// setVerified marks the key as verified and makes o its only possible state. o is the object that
// Verify read.
func (k *key) setVerified(o *object) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.states, k.first, k.checked = []*object{o}, 0, true
}
