package diagnostics

import (
	"context"

	"holdfast/internal/kind"
)

var errStillMeasuring = kind.New(kind.Conflict, "an earlier speed test is still running; try again when it has finished")

// reserve acquires exclusive use of a local resource, such as a drive, for one measurement. It
// fails instead of blocking if the resource is in use. The caller must not call release until the
// measurement and its cleanup have finished.
//
// Reservations limit the memory and disk space that speed tests use. Leases are not sufficient for
// this, because they expire and because the client chooses the order of the steps.
func (n *Node) reserve(resource any) (release func(), err error) {
	if _, taken := n.reserved.LoadOrStore(resource, true); taken {
		return nil, errStillMeasuring
	}
	return func() { n.reserved.Delete(resource) }, nil
}

// exclusiveMethod returns a method that fails if another call to it is in progress on the same
// node.
func exclusiveMethod[Q, A any](name string, run func(*Node, context.Context, Q) (A, error)) method[Q, A] {
	return method[Q, A]{name, func(n *Node, ctx context.Context, request Q) (response A, err error) {
		release, err := n.reserve(name)
		if err != nil {
			return response, err
		}
		defer release()
		return run(n, ctx, request)
	}}
}
