package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// scanTable calls visit, in key order, for each record that has the given prefix and a key greater
// than afterKey. Keys are passed without the table byte. visit reports whether it accepts the
// record. After limit records have been accepted, scanTable calls visit with fits set to false.
// These calls only determine whether there are more matching records.
func scanTable(r Reader, table byte, prefix, afterKey []byte, limit uint32, visit func(key, value []byte, fits bool) (accepted bool, err error)) (more bool, err error) {
	if limit == 0 {
		limit = defaultScanLimit
	}
	limit = min(limit, maxPage)
	from := tableKey(table, prefix)
	if len(afterKey) > 0 {
		if past := append(tableKey(table, afterKey), 0); bytes.Compare(past, from) > 0 {
			from = past
		}
	}
	it := r.Iterate(tableKey(table, prefix))
	defer it.Close()
	for it.Seek(from); it.Valid(); it.Next() {
		value, err := it.Value()
		if err != nil {
			return false, fmt.Errorf("fsm: scan: %w", err)
		}
		accepted, err := visit(it.Key()[1:], value, limit > 0)
		if err != nil {
			return false, err
		}
		if !accepted {
			continue
		}
		if limit == 0 {
			return true, nil
		}
		limit--
	}
	return false, nil
}

// getData returns one record per data ID, in order. The record for an unknown ID has no placement.
// Unreferenced data keeps its placement until its shards are deleted, because a read may still be
// using it. For such data, SinceMs is the time when it became garbage.
func getData(r Reader, q *metapb.GetData) (*metapb.Answer, error) {
	if len(q.DataIds) > maxIDs {
		return nil, reject(kind.InvalidArgument, "more than %d data IDs in one query", maxIDs)
	}
	a := &metapb.Answer{}
	for _, dataID := range q.DataIds {
		d := &metapb.DataRecord{DataId: dataID}
		var err error
		if d.Placement, err = loadPlacement(r, dataID); err != nil {
			return nil, err
		}
		if d.Placement == nil {
			g := &metapb.Garbage{}
			if _, err := loadRecord(r, garbageKey(dataID), "garbage", g); err != nil {
				return nil, err
			}
			d.Placement, d.SinceMs = g.Placement, g.SinceMs
		}
		a.Data = append(a.Data, d)
	}
	return a, nil
}

// errScanLimit stops a scan that has examined the maximum number of records for its query.
var errScanLimit = errors.New("fsm: scan limit reached")

// scanData lists data records. It can restrict the list to records with a shard on a given drive,
// or to records with a missing shard. A filtered scan examines every record, so its cost depends on
// the size of the group rather than the page size. q.Look can limit the number of records examined.
func scanData(r Reader, q *metapb.ScanData) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	var err error
	var examined uint32
	var last []byte
	a.Truncated, err = scanTable(r, tableData, nil, q.After, q.Limit, func(key, value []byte, fits bool) (bool, error) {
		if len(key) != id.Size {
			return false, corruptionError("invalid data record key", nil)
		}
		if q.Look > 0 {
			if examined == q.Look {
				return false, errScanLimit
			}
			examined, last = examined+1, append(last[:0], key...)
		}
		// Avoid decoding records that do not contain the drive ID at all.
		if len(q.OnDrive) > 0 && !bytes.Contains(value, q.OnDrive) {
			return false, nil
		}
		p := &metapb.Placement{}
		if err := proto.Unmarshal(value, p); err != nil {
			return false, corruptionError("data record", err)
		}
		if len(q.OnDrive) > 0 && !slices.ContainsFunc(p.Drives, func(d []byte) bool { return bytes.Equal(d, q.OnDrive) }) {
			return false, nil
		}
		if q.AnyMissing && !slices.ContainsFunc(p.Drives, isZeroDrive) {
			return false, nil
		}
		if fits {
			a.Data = append(a.Data, &metapb.DataRecord{DataId: bytes.Clone(key), Placement: p})
		}
		return true, nil
	})
	if errors.Is(err, errScanLimit) {
		a.Truncated, a.LookedTo, err = true, last, nil
	}
	return a, err
}

// scanGarbage returns a page of garbage records.
func scanGarbage(r Reader, q *metapb.ScanGarbage) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	var err error
	a.Truncated, err = scanTable(r, tableGarbage, nil, q.After, q.Limit, func(key, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		g := &metapb.Garbage{}
		if err := proto.Unmarshal(value, g); err != nil || len(key) != id.Size {
			return false, corruptionError("garbage", err)
		}
		a.Data = append(a.Data, &metapb.DataRecord{DataId: bytes.Clone(key), Placement: g.Placement, SinceMs: g.SinceMs})
		return true, nil
	})
	return a, err
}

// scanRepair returns a page of the repair queue.
func scanRepair(r Reader, q *metapb.ScanRepair) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	var err error
	a.Truncated, err = scanTable(r, tableRepair, nil, q.After, q.Limit, func(key, value []byte, fits bool) (bool, error) {
		if len(key) != id.Size {
			return false, corruptionError("invalid repair queue key", nil)
		}
		mark, err := parseMark(value, "repair queue")
		if fits {
			a.Data = append(a.Data, &metapb.DataRecord{DataId: bytes.Clone(key), Mark: mark})
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}
	for _, d := range a.Data {
		if d.Placement, err = loadPlacement(r, d.DataId); err != nil {
			return nil, err
		}
		if d.Placement == nil {
			return nil, corruptionError(fmt.Sprintf("data record %x is missing but queued for repair", d.DataId), nil)
		}
	}
	return a, nil
}

func listBuckets(r Reader, q *metapb.ListBuckets) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	var err error
	a.Truncated, err = scanTable(r, tableBucket, []byte(q.Prefix), []byte(q.After), q.Limit, func(_, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		b := &metapb.Bucket{}
		if err := proto.Unmarshal(value, b); err != nil {
			return false, corruptionError("bucket", err)
		}
		b.Documents = nil // omitted so that a page fits in one message
		a.Buckets = append(a.Buckets, b)
		return true, nil
	})
	return a, err
}
