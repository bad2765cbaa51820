package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func dataKey(dataID []byte) []byte    { return tableKey(tableData, dataID) }
func garbageKey(dataID []byte) []byte { return tableKey(tableGarbage, dataID) }
func repairKey(dataID []byte) []byte  { return tableKey(tableRepair, dataID) }

func loadPlacement(r Reader, dataID []byte) (*metapb.Placement, error) {
	p := &metapb.Placement{}
	ok, err := loadRecord(r, dataKey(dataID), "data record", p)
	if err != nil || !ok {
		return nil, err
	}
	return p, nil
}

// checkNewData rejects data that is malformed, belongs to another group, or has an ID that is
// already in the store. An existing ID means that the command is a retry, and that the result of
// the first attempt has since been replaced. The shards of such data may be deleted at any time.
func (a *applier) checkNewData(p *metapb.Part) error {
	if err := a.checkDataID(p.DataId); err != nil {
		return err
	}
	if err := checkPlacement(p.Placement); err != nil {
		return err
	}
	if p.Placement.Layout.Generation != 0 {
		return reject(kind.InvalidArgument, "new data must have generation 0")
	}
	for _, key := range [][]byte{dataKey(p.DataId), garbageKey(p.DataId)} {
		known, err := hasRecord(a.s, key, "data record")
		if err != nil {
			return err
		}
		if known {
			return reject(kind.Conflict, "data ID has already been used")
		}
	}
	return nil
}

// checkDataID verifies that a data ID belongs to this group. This matters because the sweep for
// orphaned shards uses the group number in the ID to look up whether the shards are still
// referenced.
func (a *applier) checkDataID(dataID []byte) error {
	if len(dataID) != id.Size || binary.BigEndian.Uint32(dataID) != a.group {
		return reject(kind.InvalidArgument, "data ID must be 16 bytes and start with the group number")
	}
	return nil
}

func checkPlacement(p *metapb.Placement) error {
	l := p.GetLayout()
	bad := func(what string) error { return reject(kind.InvalidArgument, "placement: %s", what) }
	switch {
	case l == nil:
		return bad("missing layout")
	case l.K == 0 || l.K+l.M > maxShards || l.M > maxShards:
		return bad("scheme out of range")
	case l.BlockLen == 0 || l.BlockLen > maxBlockLen || l.Length == 0 || l.Length > maxLayoutLen:
		return bad("lengths out of range")
	case len(p.Drives) != int(l.K+l.M):
		return bad("drive count does not match shard count")
	}
	placed := uint32(0)
	for _, d := range p.Drives {
		if len(d) != 0 && len(d) != id.Size {
			return bad("drive ID must be 16 bytes")
		}
		if !isZeroDrive(d) {
			placed++
		}
	}
	if placed < l.K {
		return bad("too few shards are stored to read the data")
	}
	return nil
}

var zeroDrive [id.Size]byte

func isZeroDrive(d []byte) bool { return len(d) == 0 || bytes.Equal(d, zeroDrive[:]) }

// addData stores a data record with one reference. If a shard is missing, it queues a repair in the
// same transaction, so that the repair survives a crash.
func (a *applier) addData(dataID []byte, p *metapb.Placement) error {
	rec := &metapb.Placement{Layout: p.Layout, Drives: slices.Clone(p.Drives), Refs: 1}
	missing := false
	for i, d := range rec.Drives {
		if isZeroDrive(d) {
			rec.Drives[i], missing = nil, true
		}
	}
	if err := saveRecord(a.s, dataKey(dataID), rec); err != nil {
		return err
	}
	if err := a.trackData(dataID, rec, 1); err != nil {
		return err
	}
	if !missing {
		return nil
	}
	return a.s.Set(repairKey(dataID), markValue)
}

// addRef increments the reference count of stored data.
func (a *applier) addRef(dataID []byte) error {
	p, err := loadPlacement(a.s, dataID)
	if err != nil {
		return err
	}
	if p == nil {
		return corruptionError(fmt.Sprintf("data record %x is missing", dataID), nil)
	}
	p.Refs++
	return saveRecord(a.s, dataKey(dataID), p)
}

// dropRef decrements the reference count of stored data. When the count reaches zero, the data
// becomes garbage and is removed from the repair queue.
//
// Release 0.2.0 could store a count that was too low, so the data may already be garbage. dropRef
// ignores this case. Reporting it as corruption would permanently stop every replica of the group
// and make the group's other objects unavailable.
func (a *applier) dropRef(dataID []byte) error {
	p, err := loadPlacement(a.s, dataID)
	if err != nil {
		return err
	}
	if p == nil {
		return nil
	}
	if p.Refs == 0 {
		return corruptionError(fmt.Sprintf("data record %x has no references", dataID), nil)
	}
	p.Refs--
	if p.Refs > 0 {
		return saveRecord(a.s, dataKey(dataID), p)
	}
	if err := a.s.Delete(dataKey(dataID)); err != nil {
		return err
	}
	if err := a.trackData(dataID, p, -1); err != nil {
		return err
	}
	if err := saveRecord(a.s, garbageKey(dataID), &metapb.Garbage{Placement: p, SinceMs: a.cmd.NowMs}); err != nil {
		return err
	}
	return a.dequeueRepair(dataID)
}

func (a *applier) dequeueRepair(dataID []byte) error {
	queued, err := hasRecord(a.s, repairKey(dataID), "repair queue")
	if err != nil || !queued {
		return err
	}
	return a.s.Delete(repairKey(dataID))
}

// swapDrives atomically changes shard locations, provided that each shard is still on the drive
// that the caller expects. Repeating a swap that has already been applied is not an error.
func (a *applier) swapDrives(c *metapb.SwapDrives) (*metapb.Result, error) {
	if err := a.checkDataID(c.DataId); err != nil {
		return nil, err
	}
	p, err := loadPlacement(a.s, c.DataId)
	if err != nil {
		return nil, err
	}
	if p == nil {
		return nil, reject(kind.NotFound, "data record not found")
	}
	if c.Generation != p.Layout.GetGeneration() {
		return nil, reject(kind.Conflict, "the data has been re-encoded")
	}
	if len(c.Swaps) > maxShards {
		return nil, reject(kind.InvalidArgument, "more swaps than shards")
	}
	old, missing := &metapb.Placement{Layout: p.Layout, Drives: slices.Clone(p.Drives)}, false
	for _, w := range c.Swaps {
		switch {
		case int64(w.Index) >= int64(len(p.Drives)) || len(w.To) != 0 && len(w.To) != id.Size:
			return nil, reject(kind.InvalidArgument, "swap has an invalid shard index or drive ID")
		case !sameDrive(p.Drives[w.Index], w.From) && !sameDrive(p.Drives[w.Index], w.To):
			return nil, reject(kind.Conflict, "shard %d has moved", w.Index)
		}
		p.Drives[w.Index] = w.To
		if isZeroDrive(w.To) {
			p.Drives[w.Index], missing = nil, true
		}
	}
	if err := saveRecord(a.s, dataKey(c.DataId), p); err != nil {
		return nil, err
	}
	if err := a.trackShape(c.DataId, old, -1); err != nil {
		return nil, err
	}
	if err := a.trackShape(c.DataId, p, 1); err != nil {
		return nil, err
	}
	if missing {
		if err := a.s.Set(repairKey(c.DataId), markValue); err != nil {
			return nil, err
		}
	}
	return &metapb.Result{}, nil
}

func sameDrive(x, y []byte) bool { return isZeroDrive(x) && isZeroDrive(y) || bytes.Equal(x, y) }

func (a *applier) checkDataIDs(ids [][]byte) error {
	if len(ids) > maxIDs {
		return reject(kind.InvalidArgument, "more than %d data IDs in one command", maxIDs)
	}
	for _, dataID := range ids {
		if err := a.checkDataID(dataID); err != nil {
			return err
		}
	}
	return nil
}

// ackGarbage deletes garbage records after the corresponding shards have been deleted. It also
// processes up to ackBatches batches from the backlog of Release records, even if the command lists
// no data.
func (a *applier) ackGarbage(c *metapb.AckGarbage) (*metapb.Result, error) {
	if err := a.checkGarbageIDs(c.DataIds); err != nil {
		return nil, err
	}
	for _, dataID := range c.DataIds {
		if err := a.s.Delete(garbageKey(dataID)); err != nil {
			return nil, err
		}
	}
	for range ackBatches {
		more, err := a.processBacklog()
		if err != nil {
			return nil, err
		}
		if !more {
			break
		}
	}
	return &metapb.Result{}, nil
}

// ackRepair removes data from the repair queue. It keeps entries that were queued again after the
// caller read them, because the caller's repair may not cover the new damage.
func (a *applier) ackRepair(c *metapb.AckRepair) (*metapb.Result, error) {
	if err := a.checkDataIDs(c.DataIds); err != nil {
		return nil, err
	}
	if len(c.Marks) > 0 && len(c.Marks) != len(c.DataIds) {
		return nil, reject(kind.InvalidArgument, "number of marks must be zero or match the number of data IDs")
	}
	for i, dataID := range c.DataIds {
		if len(c.Marks) > 0 {
			mark, err := loadMark(a.s, repairKey(dataID), "repair queue")
			if err != nil {
				return nil, err
			}
			if mark != c.Marks[i] {
				continue
			}
		}
		if err := a.s.Delete(repairKey(dataID)); err != nil {
			return nil, err
		}
	}
	return &metapb.Result{}, nil
}

// queueRepair adds data to the repair queue, skipping data that is no longer referenced.
func (a *applier) queueRepair(c *metapb.QueueRepair) (*metapb.Result, error) {
	if err := a.checkDataIDs(c.DataIds); err != nil {
		return nil, err
	}
	mark := markValue
	if c.Numbered {
		mark = numberedMark(a.index)
	}
	for _, dataID := range c.DataIds {
		wanted, err := hasRecord(a.s, dataKey(dataID), "data record")
		if err != nil {
			return nil, err
		}
		queued := false
		if wanted && c.IfAbsent {
			if queued, err = hasRecord(a.s, repairKey(dataID), "repair queue"); err != nil {
				return nil, err
			}
		}
		if !wanted || queued {
			continue
		}
		if err := a.s.Set(repairKey(dataID), mark); err != nil {
			return nil, err
		}
	}
	return &metapb.Result{}, nil
}
