package replica

import (
	"errors"
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// Errors for requests that did not complete. ErrNotLeader and ErrOverloaded guarantee that the
// request did not and will not take effect.
var (
	// ErrNotLeader is returned if no local replica leads the group.
	ErrNotLeader = kind.New(kind.NotLeader, "not the leader of the group")
	// ErrOverloaded is returned if a request queue is full or Raft has too many uncommitted
	// entries.
	ErrOverloaded = kind.New(kind.Unavailable, "too many pending requests for the group")
	// ErrClosed is returned if the host is closing or the drive is offline.
	ErrClosed = errors.New("replica: closed")
	// ErrOldCoordinator is returned if a node that stores no recovery records requests a recovery.
	ErrOldCoordinator = kind.New(kind.InvalidArgument, "a node with release 0.5.0 or older cannot revive the metadata of a newer node; upgrade all surviving nodes first")
	// ErrReadLost is returned if the leader changed while a read was pending. The read can be
	// retried.
	ErrReadLost = kind.New(kind.NotLeader, "the leader changed before the read was confirmed")
)

// UnknownOutcomeError indicates that a proposal may or may not have been committed, because the
// leader changed or its drive failed while the proposal was in flight. Host.ResolveOutcome can look
// up the proposal by its log index, or by its request ID if Index is 0.
type UnknownOutcomeError struct {
	Group uint32
	// Index is the log index of the proposal, or 0 if unknown.
	Index uint64
	// Term is the only term in which the proposal could have entered the log, or 0 if unknown.
	Term uint64
	// After is an index that was committed before the proposal was submitted. If the proposal is in
	// the log, its index is greater than After.
	After uint64
	// Request is the command's request ID. The proposer sets it.
	Request []byte
}

// isTraceable reports whether e has enough information to look up the command.
func (e *UnknownOutcomeError) isTraceable() bool {
	return e.Index != 0 || e.Term != 0 && len(e.Request) == id.Size
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("the outcome of a change to group %d is unknown", e.Group)
}

// Unwrap returns an error of kind Unavailable.
func (e *UnknownOutcomeError) Unwrap() error {
	return &kind.Error{Kind: kind.Unavailable, Message: "leader changed"}
}
