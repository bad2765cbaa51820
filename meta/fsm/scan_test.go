package fsm

import (
	"encoding/binary"
	"fmt"
	"testing"

	"holdfast/proto/metapb"
)

// numberedDataID returns a data ID in group 1 that encodes i.
func numberedDataID(i int) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 16), 0, 0, 0, 1, 0, 0, 0, 0), uint64(i))
}

// storeWithData returns a store with n data records, each with shards on drives 1 and 2. Every
// tenth also has a shard on drive 3.
func storeWithData(t *testing.T, n int) *accessCountingStore {
	t.Helper()
	s := &accessCountingStore{MapStore: NewMapStore()}
	for i := range n {
		p := &metapb.Placement{Layout: &metapb.Layout{K: 2, M: 1, BlockLen: 1024, Length: 5}, Drives: [][]byte{numberedID(1), numberedID(2), nil}}
		if i%10 == 9 {
			p.Drives[2] = numberedID(3)
		}
		m := &metapb.Manifest{VersionId: numberedID(i + 1), Size: 5, Parts: []*metapb.Part{{Number: 1, Size: 5, DataId: numberedDataID(i), Placement: p}}}
		c := &metapb.Command{NowMs: 1, Bucket: numberedID(1), Key: fmt.Sprint(i), Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m}}}
		if r, err := Apply(s, 1, uint64(i+1), c); err != nil || r.Kind != 0 {
			t.Fatal(r, err)
		}
	}
	return s
}

// Each page examines at most Look records, and the pages together return the same records as an
// unlimited scan.
func TestScanDataHonorsScanLimit(t *testing.T) {
	s := storeWithData(t, 1000)
	for _, row := range []struct {
		drive, want int
		limit, look uint32
	}{{3, 100, 7, 64}, {3, 100, 1, 10}, {3, 100, 1000, 1}, {4, 0, 1, 100}, {4, 0, 1, 1000}, {1, 1000, 256, 300}, {1, 1000, 256, 256}, {1, 1000, 100, 30}} {
		found, asked := map[string]bool{}, 0
		q := &metapb.ScanData{OnDrive: numberedID(row.drive), Limit: row.limit, Look: row.look}
		for more := true; more; asked++ {
			s.n = 0
			a, err := Answer(s, 1, &metapb.Query{Op: &metapb.Query_ScanData{ScanData: q}})
			if err != nil || a.Kind != 0 || asked > 2000 {
				t.Fatalf("%+v: %v, %v after %d pages", row, a, err, asked)
			}
			if s.n > int(row.look)+2 { // Iterate, Seek, and one step per record
				t.Errorf("%+v: a page accesses the store %d times", row, s.n)
			}
			for _, d := range a.Data {
				if found[string(d.DataId)] {
					t.Errorf("%+v: %x is returned twice", row, d.DataId)
				}
				found[string(d.DataId)] = true
				q.After = d.DataId
			}
			if len(a.LookedTo) > 0 {
				q.After = a.LookedTo
			}
			more = a.Truncated
		}
		if len(found) != row.want {
			t.Errorf("%+v: found %d records", row, len(found))
		}
	}
}

// Releases 0.1.0 and 0.2.0 interpret an empty response to mean that no record references the drive.
func TestScanDataWithoutLimitScansAllRecords(t *testing.T) {
	s := storeWithData(t, 1000)
	q := &metapb.ScanData{OnDrive: numberedID(3), Limit: 1, After: numberedDataID(989)}
	a, err := Answer(s, 1, &metapb.Query{Op: &metapb.Query_ScanData{ScanData: q}})
	if err != nil || len(a.Data) != 1 || a.Truncated || len(a.LookedTo) > 0 {
		t.Errorf("got %v, %v", a, err)
	}
	q = &metapb.ScanData{OnDrive: numberedID(4), Limit: 1}
	a, err = Answer(s, 1, &metapb.Query{Op: &metapb.Query_ScanData{ScanData: q}})
	if err != nil || len(a.Data) != 0 || a.Truncated || len(a.LookedTo) > 0 {
		t.Errorf("got %v, %v", a, err)
	}
}
