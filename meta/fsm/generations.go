package fsm

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// maxReservations is the maximum number of data IDs in one ReserveGenerations command. The command
// rewrites one data record per ID.
const maxReservations = 1000

// supersededKey returns the key of the garbage record for an earlier generation of live data.
func supersededKey(dataID []byte, generation uint32) []byte {
	superseded := id.Data(dataID).Superseded(uint16(generation))
	return garbageKey(superseded[:])
}

// reserveGenerations reserves the next generation for each of the given data records. Each attempt
// to re-encode the data therefore uses distinct shard names, and only the latest attempt can be
// swapped in.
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

// nextGeneration returns the next unused generation after p.ReservedGeneration, or 0 if all are in
// use. It wraps around to 1 after id.MaxGeneration. A generation is in use while it has shards,
// that is, while it is current or on the garbage list.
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

// swapLayout replaces the data's shards with a complete new set, and adds the old shards to the
// garbage list. It does not check the locations of the old shards, because every generation encodes
// the same data. Repeating a swap that has already been applied is not an error.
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
	if err := a.trackData(c.DataId, old, -1); err != nil {
		return nil, err
	}
	if err := a.trackData(c.DataId, c.Placement, 1); err != nil {
		return nil, err
	}
	// A queued repair applies only to the old shards.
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
