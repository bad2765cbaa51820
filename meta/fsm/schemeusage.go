package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// A group maintains exact totals of its data records by scheme and size class. Older releases did
// not, so CountData commands backfill the totals. Each one counts the next batch of records and
// advances a cursor. Other commands update the totals only for records at or before the cursor.

// countBatch is the maximum number of data records that one CountData command reads. Reading a full
// batch takes a few milliseconds.
const countBatch = 4096

// schemeDelta is a command's change to one SchemeUsage record.
type schemeDelta struct {
	k, m, class  uint32
	count, bytes int64
	first        []byte // lowest data ID added
}

// loadCountCursor returns the last data ID that has been counted, or nil if there is none. If done
// is true, all records have been counted.
func loadCountCursor(r Reader) (cursor []byte, done bool, err error) {
	b, err := r.Get([]byte{tableCountCursor})
	switch {
	case err != nil:
		return nil, false, fmt.Errorf("fsm: read count cursor: %w", err)
	case bytes.Equal(b, markValue):
		return nil, true, nil
	case b != nil && len(b) != id.Size:
		return nil, false, corruptionError("count cursor", nil)
	}
	return bytes.Clone(b), false, nil
}

// trackScheme records that a data record with layout l was added (sign 1) or removed (sign -1). It
// ignores records that CountData has not reached yet.
func (a *applier) trackScheme(dataID []byte, l *metapb.Layout, sign int64) error {
	cursor, done, err := loadCountCursor(a.s)
	if err == nil && (done || bytes.Compare(dataID, cursor) <= 0) {
		a.addSchemeDelta(dataID, l, sign)
	}
	return err
}

func (a *applier) addSchemeDelta(dataID []byte, l *metapb.Layout, sign int64) {
	k, m, length := l.GetK(), l.GetM(), int64(l.GetLength())
	class := uint32(erasure.SizeClass(length))
	i := slices.IndexFunc(a.schemes, func(d schemeDelta) bool { return d.k == k && d.m == m && d.class == class })
	if i < 0 {
		i, a.schemes = len(a.schemes), append(a.schemes, schemeDelta{k: k, m: m, class: class})
	}
	d := &a.schemes[i]
	d.count, d.bytes = d.count+sign, d.bytes+sign*length
	if sign > 0 && (d.first == nil || bytes.Compare(dataID, d.first) < 0) {
		d.first = bytes.Clone(dataID)
	}
}

// saveSchemeUsage writes the command's changes to the totals.
func (a *applier) saveSchemeUsage() error {
	for _, d := range a.schemes {
		key := []byte{tableSchemeUsage, byte(d.k), byte(d.m), byte(d.class)}
		u := &metapb.SchemeUsage{}
		if _, err := loadRecord(a.s, key, "scheme usage", u); err != nil {
			return err
		}
		count := int64(u.Count) + d.count
		if count <= 0 {
			if err := a.s.Delete(key); err != nil {
				return err
			}
			continue
		}
		u.K, u.M, u.SizeClass = d.k, d.m, d.class
		u.Count, u.Bytes = uint64(count), uint64(int64(u.Bytes)+d.bytes)
		if d.first != nil && (u.FirstDataId == nil || bytes.Compare(d.first, u.FirstDataId) < 0) {
			u.FirstDataId = d.first
		}
		if err := saveRecord(a.s, key, u); err != nil {
			return err
		}
	}
	return nil
}

// countData adds the next countBatch data records to the totals.
func (a *applier) countData() (*metapb.Result, error) {
	cursor, done, err := loadCountCursor(a.s)
	if err != nil || done {
		return &metapb.Result{Counted: true}, err
	}
	more, err := scanTable(a.s, tableData, nil, cursor, countBatch, func(key, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		p := &metapb.Placement{}
		if err := proto.Unmarshal(value, p); err != nil || len(key) != id.Size {
			return false, corruptionError("data record", err)
		}
		a.addSchemeDelta(key, p.Layout, 1)
		cursor = append(cursor[:0], key...)
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if !more {
		cursor = markValue
	}
	return &metapb.Result{Counted: !more}, a.s.Set([]byte{tableCountCursor}, cursor)
}

// getSchemeUsage returns the totals by scheme and size class. They fit in one page, because a
// cluster only ever uses a few schemes.
func getSchemeUsage(r Reader) (*metapb.Answer, error) {
	_, done, err := loadCountCursor(r)
	if err != nil {
		return nil, err
	}
	a := &metapb.Answer{Counted: done}
	_, err = scanTable(r, tableSchemeUsage, nil, nil, maxPage, func(_, value []byte, _ bool) (bool, error) {
		u := &metapb.SchemeUsage{}
		if err := proto.Unmarshal(value, u); err != nil {
			return false, corruptionError("scheme usage", err)
		}
		a.SchemeUsage = append(a.SchemeUsage, u)
		return true, nil
	})
	return a, err
}
