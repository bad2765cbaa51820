package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errEndOfRange = errors.New("repair: end of the range of data IDs")

// QueueMissingShards queues a repair for the data of the given period that lacks a shard on one of
// the drives. Unlike a scrub, it reads only the drives' indexes. It returns the number of missing
// shards for each drive whose index could be read.
func (r *Repairer) QueueMissingShards(ctx context.Context, drives []id.Drive, period id.DataPeriod) (map[id.Drive]int, error) {
	missing := map[id.Drive]int{}
	for _, d := range drives {
		missing[d] = 0
	}
	for group := uint32(1); group <= r.cfg.Metadata.Groups(); group++ {
		for _, ids := range period.Ranges(group) {
			scan := shardmove.NewDataScan(id.Drive{}).StartingAfter(ids.After[:])
			err := shardmove.EachPage(ctx, r.cfg.Metadata, group, scan, func(page []*metapb.DataRecord) (end error) {
				for _, rec := range page {
					if bytes.Compare(rec.DataId, ids.Last[:]) > 0 || len(missing) == 0 {
						end = errEndOfRange
						break
					}
					r.reportMissingShards(ctx, rec, missing)
				}
				if err := r.queueReports(ctx, group); err != nil {
					return err
				}
				return end
			})
			if err != nil && !errors.Is(err, errEndOfRange) {
				return nil, fmt.Errorf("repair: check the shards of group %d: %w", group, err)
			}
		}
	}
	for d, n := range missing {
		if n > 0 {
			r.cfg.Logger.Warn("shards are missing from a drive; rebuilding them", "drive", d, "shards", n)
			r.Wake()
		}
	}
	return missing, nil
}

// reportMissingShards reports and counts the shards of rec that the drives in missing lack. It
// removes a drive from missing if the drive fails.
func (r *Repairer) reportMissingShards(ctx context.Context, rec *metapb.DataRecord, missing map[id.Drive]int) {
	ref, err := shardmove.RefFromRecord(rec)
	if err != nil { // the scrub reports invalid records
		return
	}
	for i, d := range ref.Drives {
		if _, ok := missing[d]; !ok {
			continue
		}
		if _, err := r.coordinator().Stat(ctx, d, ref.Layout.Shard(ref.Data, i)); kind.Is(err, kind.NotFound) {
			missing[d]++
			r.report(ref.Data)
		} else if err != nil {
			delete(missing, d)
		}
	}
}
