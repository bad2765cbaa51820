package shardmove

import (
	"context"
	"fmt"

	"holdfast/erasure/fanout"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// ReserveGenerations reserves a new generation for each of the given data IDs in a group, and
// returns the generations. The generation is 0 for data that has been deleted. A reservation
// invalidates all earlier attempts to re-encode the data.
func (c Coordinator) ReserveGenerations(ctx context.Context, group uint32, ids [][]byte) ([]uint32, error) {
	res, err := c.Metadata.Apply(ctx, group, &metapb.Command{NowMs: c.Now().UnixMilli(), Needs: uint32(release.SchemeChanges),
		Op: &metapb.Command_ReserveGenerations{ReserveGenerations: &metapb.ReserveGenerations{DataIds: ids}}})
	if err != nil {
		return nil, fmt.Errorf("shardmove: reserve generations in group %d: %w", group, err)
	}
	if len(res.Generations) != len(ids) {
		return nil, kind.New(kind.Corrupt, "shardmove: group %d returned %d generations for %d data IDs", group, len(res.Generations), len(ids))
	}
	return res.Generations, nil
}

// SwapLayout makes the shards of ref the current generation of its data. It returns kind.Conflict
// if that generation is no longer reserved, and kind.NotFound if the data has been deleted. After
// any other error the outcome is unknown.
func (c Coordinator) SwapLayout(ctx context.Context, ref fanout.Ref) error {
	p := &metapb.Placement{Layout: ref.Layout.Proto()}
	for i := range ref.Drives {
		p.Drives = append(p.Drives, driveIDBytes(&ref.Drives[i]))
	}
	_, err := c.Metadata.Apply(ctx, ref.Data.Group(), &metapb.Command{NowMs: c.Now().UnixMilli(), Needs: uint32(release.SchemeChanges),
		Op: &metapb.Command_SwapLayout{SwapLayout: &metapb.SwapLayout{DataId: ref.Data[:], Placement: p}}})
	if err != nil {
		return fmt.Errorf("shardmove: swap the layout of %s: %w", ref.Data, err)
	}
	return nil
}

// CancelReencoding cancels any re-encoding attempt that wrote one of the given shards and could
// still be swapped in. If a shard is unreferenced after the call, it will remain unreferenced.
func (c Coordinator) CancelReencoding(ctx context.Context, group uint32, shards []node.Shard) error {
	records, err := LookupRecords(ctx, c.Metadata, group, shards)
	if err != nil {
		return err
	}
	var ids [][]byte
	for i, s := range shards {
		generation, p := uint32(s.Data.Generation()), records[i].GetPlacement()
		if generation != 0 && generation == p.GetReservedGeneration() && !IsSameGeneration(records[i], s) {
			ids = append(ids, records[i].DataId)
		}
	}
	if len(ids) > 0 {
		_, err = c.ReserveGenerations(ctx, group, ids)
	}
	return err
}

// IsSameGeneration reports whether shard s belongs to the generation of rec. It returns false if
// rec has no layout.
func IsSameGeneration(rec *metapb.DataRecord, s node.Shard) bool {
	l := rec.GetPlacement().GetLayout()
	return l != nil && l.Generation == uint32(s.Data.Generation())
}
