package server

import (
	"testing"
	"time"

	"holdfast/cluster/operations"
)

// Each node scrubs only some of the groups, so the search must also wait for a node that is still
// starting after a power failure.
func TestLostShardSearchWaitsForAllNodes(t *testing.T) {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(minutes int) time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
	status := func(answered bool, running bool, a, b time.Time) *operations.Status {
		return &operations.Status{
			Nodes: []operations.NodeStatus{{Name: "a", Drives: 2, Responded: true}, {Name: "b", Drives: 2, Responded: answered}, {Name: "front"}},
			Scrub: operations.ScrubStatus{Running: running, Nodes: []operations.NodeScrub{{Node: "a", Last: a}, {Node: "b", Last: b}}},
		}
	}
	var search lossSearch
	for _, step := range []struct {
		what   string
		at     int
		status *operations.Status
		want   searchStep
	}{
		{"an earlier scrub is still running", 0, status(true, true, time.Time{}, time.Time{}), stepWait},
		{"one node is offline, and the others start scrubbing", 1, status(false, false, at(-100), at(-90)), stepStartScrub},
		{"the scrub is running", 2, status(false, true, at(-100), at(-90)), stepWait},
		{"the scrub is done, but the node is still offline", 10, status(false, false, at(9), at(-90)), stepWait},
		{"the node is back, but has not scrubbed", 11, status(true, false, at(9), time.Time{}), stepStartScrub},
		{"all nodes are done, and one clock is an hour behind", 20, status(true, false, at(19), at(-41)), stepFinish},
	} {
		got := search.nextStep(step.status, at(step.at))
		if got != step.want {
			t.Errorf("%s: %v, want %v", step.what, got, step.want)
		}
		if got == stepStartScrub {
			search.lastScrubs = lastScrubTimes(step.status)
		}
	}
}

// A node that missed the request may resume an older scrub, which may already have passed the lost
// shards.
func TestSearchIgnoresResumedScrub(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	search := lossSearch{lastScrubs: map[string]time.Time{"a": {}}}
	nodes := []operations.NodeScrub{{Node: "a", Last: now}, {Node: "b", Last: now, Resumed: true}}
	if got := search.nextStep(&operations.Status{Scrub: operations.ScrubStatus{Nodes: nodes}}, now); got != stepStartScrub {
		t.Errorf("got step %v, want a new scrub request", got)
	}
}
