package formation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
)

// TestSecretMismatchIsReportedOnce checks that one message covers all affected nodes and explains
// which files to copy.
func TestSecretMismatchIsReportedOnce(t *testing.T) {
	refused := func(address string) *addressState {
		return &addressState{err: fmt.Errorf("rpc: Hello at %s: rpc: not sent, rpc: peer %[1]s: %w", address, rpc.ErrSecret)}
	}
	fine := &addressState{node: id.Node{1}}
	for want, addresses := range map[string]map[string]*addressState{
		"this node has a different cluster secret from b, c, d: copy cluster.secret and credentials (in /etc/holdfast if installed from a package) from b to this node": {
			"b:1": refused("b:1"), "c:1": refused("c:1"), "d:1": refused("d:1")},
		"a different cluster secret is in use on d: copy cluster.secret and credentials (in /etc/holdfast if installed from a package) from this node to d": {
			"b:1": fine, "c:1": fine, "d:1": refused("d:1")},
		"from d: copy cluster.secret and credentials (in /etc/holdfast if installed from a package) from a node of the cluster to the nodes that differ": {
			"d:1": refused("d:1")},
		"b:1, c:1: broken": {"b:1": {err: fmt.Errorf("rpc: Hello at b:1: rpc: not sent, rpc: peer b:1: broken")}, "c:1": {err: fmt.Errorf("rpc: Hello at c:1: rpc: not sent, rpc: peer c:1: broken")}},
	} {
		f := &Participant{addresses: addresses}
		if got := f.listProblems(time.Now()); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
	}
}
