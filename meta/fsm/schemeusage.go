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
	shapes       []shapeDelta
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

// trackData records that a data record was added (sign 1) or removed (sign -1). It ignores records
// that CountData has not reached yet.
func (a *applier) trackData(dataID []byte, p *metapb.Placement, sign int64) error {
	cursor, done, err := loadCountCursor(a.s)
	if err != nil || !done && bytes.Compare(dataID, cursor) > 0 {
		return err
	}
	a.addSchemeDelta(dataID, p.Layout, sign)
	return a.trackShape(dataID, p, sign)
}

// schemeDeltaFor returns the command's change to the SchemeUsage record that covers layout l.
func (a *applier) schemeDeltaFor(l *metapb.Layout) *schemeDelta {
	k, m, class := l.GetK(), l.GetM(), uint32(erasure.SizeClass(int64(l.GetLength())))
	i := slices.IndexFunc(a.schemes, func(d schemeDelta) bool { return d.k == k && d.m == m && d.class == class })
	if i < 0 {
		i, a.schemes = len(a.schemes), append(a.schemes, schemeDelta{k: k, m: m, class: class})
	}
	return &a.schemes[i]
}

func (a *applier) addSchemeDelta(dataID []byte, l *metapb.Layout, sign int64) {
	d := a.schemeDeltaFor(l)
	d.count, d.bytes = d.count+sign, d.bytes+sign*int64(l.GetLength())
	if sign > 0 && (d.first == nil || bytes.Compare(dataID, d.first) < 0) {
		d.first = bytes.Clone(dataID)
	}
}

func schemeUsageKey(k, m, class uint32) []byte {
	return []byte{tableSchemeUsage, byte(k), byte(m), byte(class)}
}

// saveSchemeUsage writes the command's changes to the totals.
func (a *applier) saveSchemeUsage() error {
	for _, d := range a.schemes {
		key := schemeUsageKey(d.k, d.m, d.class)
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
		u.Shapes = applyShapeDeltas(u.Shapes, d.shapes)
		if err := saveRecord(a.s, key, u); err != nil {
			return err
		}
	}
	return nil
}

// countData adds the next countBatch data records to the totals or, if the totals are complete, to
// the shapes.
func (a *applier) countData() (*metapb.Result, error) {
	cursor, done, err := loadCountCursor(a.s)
	if err != nil {
		return nil, err
	}
	if done {
		return a.countShapes()
	}
	cursor, more, err := a.visitCountBatch(cursor, func(dataID []byte, p *metapb.Placement) { a.addSchemeDelta(dataID, p.Layout, 1) })
	if err != nil {
		return nil, err
	}
	if !more {
		cursor = markValue
	}
	index, err := a.loadShapeIndex()
	if err != nil {
		return nil, err
	}
	return &metapb.Result{Counted: !more && len(index.Drives) == 0}, a.s.Set([]byte{tableCountCursor}, cursor)
}

// visitCountBatch calls visit for up to countBatch data records after the cursor. It returns the new
// cursor, and reports whether more records follow.
func (a *applier) visitCountBatch(cursor []byte, visit func(dataID []byte, p *metapb.Placement)) (last []byte, more bool, err error) {
	more, err = scanTable(a.s, tableData, nil, cursor, countBatch, func(key, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		p := &metapb.Placement{}
		if err := proto.Unmarshal(value, p); err != nil || len(key) != id.Size {
			return false, corruptionError("data record", err)
		}
		visit(key, p)
		last = append(last[:0], key...)
		return true, nil
	})
	return last, more, err
}

// getSchemeUsage returns the totals by scheme and size class. They fit in one page, because a
// cluster only ever uses a few schemes.
func getSchemeUsage(r Reader) (*metapb.Answer, error) {
	_, done, err := loadCountCursor(r)
	if err != nil {
		return nil, err
	}
	a, index := &metapb.Answer{Counted: done}, &metapb.ShapeIndex{}
	located, err := loadRecord(r, []byte{tableShapeIndex}, "shape index", index)
	if err != nil {
		return nil, err
	}
	if located {
		a.ShapeIndex = index
	}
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
