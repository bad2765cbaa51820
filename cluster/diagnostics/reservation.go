package diagnostics

import (
	"context"

	"holdfast/internal/kind"
)

var errStillMeasuring = kind.New(kind.Conflict, "an earlier speed test is still running; try again when it has finished")

// reserve takes a resource of the local node, such as a drive ID, for one measurement. It never
// waits. The caller must hold it until the measurement and its cleanup have ended.
//
// Reservations limit the memory and space that speed tests use. A lease cannot do that, because it
// expires, and because the client chooses the order of the steps.
func (n *Node) reserve(resource any) (release func(), err error) {
	if _, taken := n.reserved.LoadOrStore(resource, true); taken {
		return nil, errStillMeasuring
	}
	return func() { n.reserved.Delete(resource) }, nil
}

// exclusiveMethod returns a method that a node runs only once at a time.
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
