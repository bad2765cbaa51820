package wire_test

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/proto/metapb"
)

func TestFrontReachesGroupsOnOtherNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 4})
	front := c.nodes[3]
	for g := range uint32(5) {
		front.mustPut(g, "a", fmt.Sprint("value", g))
	}
	for _, n := range c.nodes {
		for g := range uint32(5) {
			n.expectValue(g, "a", fmt.Sprint("value", g))
		}
	}
	if _, err := front.client.Query(t.Context(), 9, &metapb.Query{}); err == nil {
		t.Error("query of a nonexistent group succeeded")
	}
}

func TestLargeCommandsAndResponses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
	front := c.nodes[3]
	large := strings.Repeat("v", 4<<20-200)
	front.mustPut(1, "large", large)
	if got, err := front.get(1, "large"); err != nil || got != large {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if got, err := front.get(1, "*5000000"); err != nil || len(got) != 5000000 {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if _, err := front.get(1, "*9000000"); err == nil {
		t.Error("a response larger than the maximum frame was delivered")
	}
	front.expectValue(1, "large", large)
}
