package operations

import (
	"context"
	"fmt"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/quantity"
)

// checkReencodingSpace returns an error if the drives have too little space to finish or to start a
// change from cs to next.
func (o *Operator) checkReencodingSpace(ctx context.Context, cs, next *clusterState, plan *SchemePlan) error {
	s, policy := next.View.Scheme, next.View.SchemePolicy()
	var margin int64 // that re-encoding leaves free, in bytes of objects
	seen := fileSystemSet{}
	for _, d := range next.filterDrives(isDataDrive) {
		if !seen.testAndAdd(d) {
			margin += shardmove.Margin(&d.Status) / int64(s.Shards()) * int64(s.K)
		}
	}
	// A change that frees space is allowed even if the drives are still nearly full afterward.
	if short := margin - plan.After.UsableFreeBytes; short > 0 && plan.After.UsableFreeBytes < plan.Before.UsableFreeBytes {
		return reject(CodeNoSpace, "with scheme %s the drives hold %s of objects, which is %s too little; add drives first",
			s, quantity.FormatBytes(plan.After.UsableBytes), quantity.FormatBytes(short))
	}
	// Ask the planner about one page of the pending records of each group.
	cluster, sampled, blocked := planner.New(policy, cs.PlannerDrives(shardmove.Conditions{})), map[uint32]bool{}, false
	for _, class := range cs.usage.Classes {
		first, err := id.FromBytes[id.Data](class.FirstDataId)
		if err != nil || sampled[first.Group()] || !shardmove.IsPending(class, policy) {
			continue
		}
		sampled[first.Group()] = true
		page, err := o.cfg.Metadata.Query(ctx, first.Group(), shardmove.NewDataScan(id.Drive{})(first[:id.Size-1])) // a prefix sorts before the ID
		if err != nil {
			return fmt.Errorf("operations: read the data records of group %d: %w", first.Group(), err)
		}
		for _, rec := range page.Data {
			ref, err := shardmove.RefFromRecord(rec)
			if err != nil {
				continue // the scan reports corrupt records
			}
			step := cluster.Next(ref)
			if step.Pending && step.Reason != planner.NoSpace {
				return nil
			}
			blocked = blocked || step.Pending
		}
	}
	if blocked {
		return reject(CodeNoSpace, "re-encoding cannot start, because too few drives have free space for the new shards; delete objects or add drives first")
	}
	return nil
}
