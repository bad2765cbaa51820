package fsm

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// maxReservations is the number of data IDs per ReserveGenerations. Each rewrites a data record.
const maxReservations = 1000

// supersededKey returns the key of the garbage record for an earlier generation of live data.
func supersededKey(dataID []byte, generation uint32) []byte {
	superseded := id.Data(dataID).Superseded(uint16(generation))
	return garbageKey(superseded[:])
}

// reserveGenerations assigns the next generation to each data record. Every attempt to re-encode
// data thus writes shards with names of its own, and only the latest attempt can be swapped in.
func (a *applier) reserveGenerations(c *metapb.ReserveGenerations) (*metapb.Result, error) {
	if len(c.DataIds) > maxReservations {
		return nil, reject(kind.InvalidArgument, "more than %d data IDs in one command", maxReservations)
	}
	if err := a.checkDataIDs(c.DataIds); err != nil {
		return nil, err
	}
	res := &metapb.Result{Generations: make([]uint32, len(c.DataIds))}
	for i, dataID := range c.DataIds {
		p, err := loadPlacement(a.s, dataID)
		if err != nil {
			return nil, err
		}
		if p == nil {
			continue
		}
		if p.ReservedGeneration, err = nextGeneration(a.s, dataID, p); err != nil {
			return nil, err
		}
		if err := saveRecord(a.s, dataKey(dataID), p); err != nil {
			return nil, err
		}
		res.Generations[i] = p.ReservedGeneration
	}
	return res, nil
}

// nextGeneration returns the generation that follows the reserved one. After id.MaxGeneration it
// wraps around to 1, and skips the generations that still have shards: the current one and those on
// the garbage list. It returns 0 if there is no other.
func nextGeneration(r Reader, dataID []byte, p *metapb.Placement) (uint32, error) {
	next := p.ReservedGeneration
	for range id.MaxGeneration {
		next = next%id.MaxGeneration + 1
		if next == p.Layout.GetGeneration() {
			continue
		}
		if garbage, err := hasRecord(r, supersededKey(dataID, next), "garbage"); err != nil || !garbage {
			return next, err
		}
	}
	return 0, nil
}

// swapLayout makes a complete set of new shards current, and puts the old shards on the garbage
// list. It does not depend on where the old shards are, because the data is the same in every
// generation. Repeating a swap that has already been applied is not an error.
func (a *applier) swapLayout(c *metapb.SwapLayout) (*metapb.Result, error) {
	if err := a.checkDataID(c.DataId); err != nil {
		return nil, err
	}
	if err := checkPlacement(c.Placement); err != nil {
		return nil, err
	}
	layout, drives := c.Placement.Layout, c.Placement.Drives
	for i, d := range drives {
		if isZeroDrive(d) || slices.ContainsFunc(drives[:i], func(other []byte) bool { return bytes.Equal(d, other) }) {
			return nil, reject(kind.InvalidArgument, "shard %d must have a drive of its own", i)
		}
	}
	old, err := loadPlacement(a.s, c.DataId)
	switch {
	case err != nil:
		return nil, err
	case old == nil:
		return nil, reject(kind.NotFound, "data record not found")
	case layout.Generation == 0 || layout.Length != old.Layout.GetLength():
		return nil, reject(kind.InvalidArgument, "the new layout must have a generation and the length of the old layout")
	case proto.Equal(layout, old.Layout):
		return &metapb.Result{}, nil
	case layout.Generation != old.ReservedGeneration || layout.Generation == old.Layout.Generation:
		return nil, reject(kind.Conflict, "generation %d is no longer reserved", layout.Generation)
	}
	garbage := &metapb.Garbage{Placement: &metapb.Placement{Layout: old.Layout, Drives: old.Drives}, SinceMs: a.cmd.NowMs}
	if err := saveRecord(a.s, supersededKey(c.DataId, old.Layout.Generation), garbage); err != nil {
		return nil, err
	}
	if err := a.trackScheme(c.DataId, old.Layout, -1); err != nil {
		return nil, err
	}
	if err := a.trackScheme(c.DataId, layout, 1); err != nil {
		return nil, err
	}
	// Any damage that was reported concerns the old shards.
	if err := a.dequeueRepair(c.DataId); err != nil {
		return nil, err
	}
	rec := &metapb.Placement{Layout: layout, Drives: drives, Refs: old.Refs, ReservedGeneration: old.ReservedGeneration}
	return &metapb.Result{}, saveRecord(a.s, dataKey(c.DataId), rec)
}

// checkGarbageIDs is like checkDataIDs, but also accepts the IDs of superseded generations.
func (a *applier) checkGarbageIDs(ids [][]byte) error {
	bases := slices.Clone(ids)
	for i, garbageID := range ids {
		if len(garbageID) == id.Size {
			base := id.Data(garbageID).Base()
			bases[i] = base[:]
		}
	}
	return a.checkDataIDs(bases)
}
