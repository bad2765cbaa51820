package shardmove

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/metatest"
	"holdfast/proto/metapb"
)

// queryCounter counts data record queries. With oldLeader set, it simulates a leader that ignores
// the limit on examined records.
type queryCounter struct {
	Metadata
	oldLeader bool
	n         int
}

func (c *queryCounter) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	c.n++
	if s := q.GetScanData(); s.GetLook() == 0 || s.Look > maxRecordsExamined {
		return nil, fmt.Errorf("invalid limit on examined records: %d", s.GetLook())
	}
	if c.oldLeader {
		q = proto.CloneOf(q)
		q.GetScanData().Look = 0
	}
	return c.Metadata.Query(ctx, group, q)
}

// A drive must count as empty only after all records have been examined, even if that takes several
// queries.
func TestSingleReferenceIsFoundInLargeGroup(t *testing.T) {
	const records = 2*maxRecordsExamined + 100
	groups := metatest.New(2)
	other, last, unused := id.Drive{1}, id.Drive{2}, id.Drive{3}
	for i := range records {
		data := binary.BigEndian.AppendUint32(make([]byte, 0, id.Size), 2)
		data = binary.BigEndian.AppendUint32(append(data, make([]byte, 8)...), uint32(i))
		p := &metapb.Placement{Layout: &metapb.Layout{K: 1, BlockLen: 1024, Length: 5}, Drives: [][]byte{other[:]}}
		if i == records-1 {
			p.Drives[0] = last[:]
		}
		m := &metapb.Manifest{VersionId: data, Size: 5, Parts: []*metapb.Part{{Number: 1, Size: 5, DataId: data, Placement: p}}}
		put := &metapb.Command{Bucket: make([]byte, id.Size), Key: fmt.Sprint(i), Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m}}}
		if _, err := groups.Apply(t.Context(), 2, put); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct {
		drive   id.Drive
		named   bool
		old     bool
		queries int
	}{{other, true, false, 2}, {last, true, false, 4}, {unused, false, false, 4}, {other, true, true, 2}, {last, true, true, 2}, {unused, false, true, 2}} {
		m := &queryCounter{Metadata: groups, oldLeader: row.old}
		named, err := AnyGroupReferencesDrive(t.Context(), m, row.drive, map[id.Drive]uint32{})
		if err != nil || named != row.named || m.n != row.queries {
			t.Errorf("drive %s, old leader %v: referenced = %v after %d queries, err = %v", row.drive, row.old, named, m.n, err)
		}
	}
	n, err := EachRecord(t.Context(), &queryCounter{Metadata: groups}, 2, NewDataScan(last), func(*metapb.DataRecord) error { return nil })
	if n != 1 || err != nil {
		t.Errorf("scan found %d records for the drive, want 1; err = %v", n, err)
	}
}
