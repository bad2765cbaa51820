package operations

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cluster"
	"holdfast/cluster/rebalance"
	"holdfast/cluster/repair"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// unscannableMetadata makes scans of data records fail with err or, if err is nil, block until they
// time out.
type unscannableMetadata struct {
	*fakeCluster
	err   error
	scans int
}

func (m *unscannableMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetScanData() == nil {
		return m.fakeCluster.Query(ctx, group, q)
	}
	if q.GetScanData().Limit > 1 { // a limit of 1 is the check for an empty drive
		m.scans++
	}
	if m.err != nil {
		return nil, m.err
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestUncheckedRemovalWarnsOrFails checks that drives are removed without a warning only if their
// count proves that no data depends on them.
func TestUncheckedRemovalWarnsOrFails(t *testing.T) {
	const proven, warned, refused, failed = "proven", "warned", "refused", "failed"
	node := []id.Drive{driveID(1, 0), driveID(1, 1), driveID(1, 2)}
	for name, row := range map[string]struct {
		dead            []id.Drive // removes the first drive, or its node if all three are dead
		queued, crowded int64
		err             error
		want            string
	}{
		"one drive":              {dead: node[:1], queued: 1, crowded: 1, want: proven},
		"two drives":             {dead: node[:2], crowded: 1, want: warned},
		"two drives and repairs": {dead: node[:2], queued: 1, want: refused},
		"a node":                 {dead: node, want: warned},
		"a node and repairs":     {dead: node, queued: 1, want: refused},
		"a node and crowding":    {dead: node, crowded: 1, want: refused},
		"a node and an error":    {dead: node, err: errUnavailable, want: failed},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{3, 3, 3, 3})
			w.assignReplicas(5)
			w.kill(row.dead...)
			records := &unscannableMetadata{fakeCluster: w, err: row.err}
			k := &fakeWorker{stats: repair.Stats{Queued: row.queued}, progress: rebalance.Progress{Crowded: row.crowded}}
			o := w.newOperator(func(c *Config) { c.Metadata, c.Repair, c.Rebalance, c.Layout = records, k, k, allLocal{w} })
			remove, what := o.RemoveDrive, row.dead[0].String()
			if len(row.dead) == len(node) {
				remove, what = o.RemoveNode, nodeID(1).String()
			}
			c, err := remove(t.Context(), what, true)
			got := map[string]bool{
				proven:  err == nil && len(c.Warnings) == 0 && records.scans == 0,
				warned:  err == nil && len(c.Warnings) == 1 && strings.Contains(c.Warnings[0], "too many objects"),
				refused: err != nil && strings.Contains(err.Error(), "--lose-data"),
				failed:  kind.Is(err, kind.Unavailable),
			}
			if state, _ := w.driveState(row.dead[0]); !got[row.want] || (state == metapb.Drive_GONE) != (err == nil) {
				t.Errorf("%s: want %s; the drive is %s after %d scans: %q, %v", name, row.want, state, records.scans, c.Warnings, err)
			}
		})
	}
}

// allLocal marks all live nodes as local, so that they return this node's report.
type allLocal struct{ *fakeCluster }

func (l allLocal) View() *cluster.View {
	v := l.fakeCluster.View()
	for i := range v.Nodes {
		v.Nodes[i].Local = v.Nodes[i].Alive
	}
	return v
}
