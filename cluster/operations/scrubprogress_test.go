package operations

import (
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/repair"
)

// A node that finished during the current scrub stays in the total. A node whose last scrub is
// older is excluded.
func TestScrubProgressKeepsFinishedNodes(t *testing.T) {
	began := time.Unix(1_800_000_000, 0)
	nodes := []NodeScrub{
		{Running: true, Began: began, Done: 10, Total: 100},
		{Last: began.Add(time.Minute), Total: 1000},
		{Last: began.Add(-time.Hour), Total: 10_000},
	}
	if done, total := scrubProgress(nodes); done != 1010 || total != 1100 {
		t.Errorf("%d of %d shards are done", done, total)
	}
	if done, total := scrubProgress(nodes[1:]); done != 0 || total != 0 {
		t.Errorf("no scrub runs, and %d of %d shards are done", done, total)
	}
}

// changingScrub is a scrub that starts or ends while its stats are read.
type changingScrub struct {
	Repair
	running bool
}

func (c *changingScrub) ScrubProgress() repair.ScrubProgress {
	return repair.ScrubProgress{Running: c.running}
}
func (c *changingScrub) Stats() repair.Stats { c.running = !c.running; return repair.Stats{} }

type emptyLayout struct{ Layout }

func (emptyLayout) View() *cluster.View { return &cluster.View{} }

func TestPartialScrubCountsAreNotReportedAsFinal(t *testing.T) {
	for _, running := range []bool{false, true} {
		o := &Operator{cfg: Config{Repair: &changingScrub{running: running}, Layout: emptyLayout{}}}
		if !o.localScrubStatus().Running {
			t.Errorf("running before: %t; the counts are reported as final", running)
		}
	}
}
