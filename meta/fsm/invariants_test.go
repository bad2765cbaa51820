package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// storeContents holds all decoded records of a store, for checking the invariants between them.
type storeContents struct {
	current       map[string]*metapb.Current // by object key
	versions      map[string][]*metapb.Manifest
	overflowParts map[string][]*metapb.Part // parts in overflow records, by object key and inverted sequence
	overflowCount map[string]uint32         // number of overflow records
	index         map[string]map[string]uint64
	null          map[string]uint64
	uploads       map[string]string // upload ID → object key
	parts         map[string][]*metapb.Part
	data          map[string]*metapb.Placement
	garbage       map[string]*metapb.Garbage
	repair        map[string]uint64 // marks
	closed        map[string]bool
	releases      []*metapb.Release
	usage         map[string]*metapb.Usage // by bucket
	writers       map[string]*metapb.Usage // by bucket and writer
	events        map[string][]*metapb.Event
	boxes         map[string]*metapb.Outbox
	outboxCount   uint64 // stored number of nonempty outboxes
}

func decodeAs[M proto.Message](t failer, value []byte, m M) M {
	t.Helper()
	if err := proto.Unmarshal(value, m); err != nil {
		t.Fatal(err)
	}
	return m
}

func decodeStore(t failer, s *MapStore) *storeContents {
	t.Helper()
	c := &storeContents{
		current: map[string]*metapb.Current{}, overflowParts: map[string][]*metapb.Part{}, overflowCount: map[string]uint32{}, versions: map[string][]*metapb.Manifest{}, index: map[string]map[string]uint64{},
		null: map[string]uint64{}, uploads: map[string]string{}, parts: map[string][]*metapb.Part{}, data: map[string]*metapb.Placement{},
		garbage: map[string]*metapb.Garbage{}, usage: map[string]*metapb.Usage{}, writers: map[string]*metapb.Usage{}, repair: map[string]uint64{}, closed: map[string]bool{},
		events: map[string][]*metapb.Event{}, boxes: map[string]*metapb.Outbox{},
	}
	backlogged := uint64(0)
	it := s.Iterate(nil)
	defer it.Close()
	for it.Seek(nil); it.Valid(); it.Next() {
		k := string(it.Key()[1:])
		v, _ := it.Value()
		switch it.Key()[0] {
		case tableCurrent:
			c.current[k] = decodeAs(t, v, &metapb.Current{})
		case tableVersion:
			object, inverted := k[:len(k)-8], k[len(k)-8:]
			m := decodeAs(t, v, &metapb.Manifest{})
			if m.Sequence != ^binary.BigEndian.Uint64([]byte(inverted)) {
				t.Fatalf("manifest with sequence %d is stored under the wrong key", m.Sequence)
			}
			if m.PartRecords != c.overflowCount[k] {
				t.Fatalf("manifest has %d overflow records, but PartRecords is %d", c.overflowCount[k], m.PartRecords)
			}
			m.Parts = append(m.Parts, c.overflowParts[k]...)
			delete(c.overflowCount, k)
			c.versions[object] = append(c.versions[object], m)
		case tableParts: // 'm' sorts before 'v', so these are read before their manifest
			m := decodeAs(t, v, &metapb.Manifest{})
			name := k[:len(k)-4]
			if n := binary.BigEndian.Uint32([]byte(k[len(k)-4:])); n != c.overflowCount[name] {
				t.Fatalf("parts record has number %d, want %d", n, c.overflowCount[name])
			}
			c.overflowCount[name]++
			c.overflowParts[name] = append(c.overflowParts[name], m.Parts...)
		case tableIndex:
			object, version := k[:len(k)-16], k[len(k)-16:]
			if c.index[object] == nil {
				c.index[object] = map[string]uint64{}
			}
			c.index[object][version] = binary.BigEndian.Uint64(v)
		case tableNull:
			c.null[k] = binary.BigEndian.Uint64(v)
		case tableUpload:
			c.uploads[k[len(k)-16:]] = k[:len(k)-16]
		case tablePart:
			p := decodeAs(t, v, &metapb.Part{})
			if p.Number != binary.BigEndian.Uint32([]byte(k[16:])) {
				t.Fatalf("part %d is stored under the wrong key", p.Number)
			}
			c.parts[k[:16]] = append(c.parts[k[:16]], p)
		case tableData:
			c.data[k] = decodeAs(t, v, &metapb.Placement{})
		case tableGarbage:
			c.garbage[k] = decodeAs(t, v, &metapb.Garbage{})
		case tableRepair:
			mark, err := parseMark(v, "repair queue")
			if err != nil {
				t.Fatal(err)
			}
			c.repair[k] = mark
		case tableUsage:
			c.usage[k] = decodeAs(t, v, &metapb.Usage{})
		case tableWriter:
			c.writers[k] = decodeAs(t, v, &metapb.Usage{})
		case tableClosed:
			c.closed[k] = true
		case tableRelease:
			c.releases = append(c.releases, decodeAs(t, v, &metapb.Release{}))
		case tableEvent:
			box := k[:len(k)-9]
			e := decodeAs(t, v, &metapb.Event{})
			if e.Position != binary.BigEndian.Uint64([]byte(k[len(k)-8:])) {
				t.Fatalf("event %d is stored under the wrong key", e.Position)
			}
			c.events[box] = append(c.events[box], e)
		case tableOutbox:
			c.boxes[k] = decodeAs(t, v, &metapb.Outbox{})
		case tableTarget:
			decodeAs(t, v, &metapb.TargetState{})
		case tableEventCount:
			c.outboxCount = binary.BigEndian.Uint64(v)
		case tableBacklog:
			backlogged = binary.BigEndian.Uint64(v)
		default:
			t.Fatalf("key in an unknown table: %q", it.Key())
		}
	}
	if len(c.overflowCount) > 0 {
		t.Fatalf("%d deleted versions have leftover parts records", len(c.overflowCount))
	}
	if int(backlogged) != len(c.releases) {
		t.Fatalf("backlog count is %d, want %d", backlogged, len(c.releases))
	}
	return c
}

// check verifies the invariants listed in doc.go.
func (c *storeContents) check(t failer) {
	t.Helper()
	c.checkVersions(t)
	c.checkReferences(t)
	c.checkUsage(t)
	c.checkEvents(t)
	for d := range c.repair {
		if c.data[d] == nil {
			t.Fatalf("%x is queued for repair but has no data record", d)
		}
	}
	for d := range c.garbage {
		if c.data[d] != nil {
			t.Fatalf("%x is both live and garbage", d)
		}
	}
}

// checkUsage recomputes the usage of each bucket and writer and compares it with the stored
// records.
func (c *storeContents) checkUsage(t failer) {
	t.Helper()
	count, writers := map[string]*metapb.Usage{}, map[string]*metapb.Usage{}
	record := func(object string, m *metapb.Manifest, change func(*metapb.Usage)) {
		for sums, name := range map[*map[string]*metapb.Usage]string{&count: object[:16], &writers: object[:16] + m.Writer} {
			if sums == &writers && m.Writer == "" {
				continue
			}
			if (*sums)[name] == nil {
				(*sums)[name] = &metapb.Usage{}
			}
			change((*sums)[name])
		}
	}
	for object, vs := range c.versions {
		for i, m := range vs {
			record(object, m, func(u *metapb.Usage) {
				if m.DeleteMarker {
					u.DeleteMarkers++
					return
				}
				u.Versions++
				u.Bytes += m.Size
				if i == 0 {
					u.Objects++
				}
			})
		}
	}
	compareUsage(t, c.usage, count)
	compareUsage(t, c.writers, writers)
}

func compareUsage(t failer, records, count map[string]*metapb.Usage) {
	t.Helper()
	for bucket, u := range records {
		stored := &metapb.Usage{Objects: u.Objects, Versions: u.Versions, DeleteMarkers: u.DeleteMarkers, Bytes: u.Bytes}
		want := count[bucket]
		if want == nil {
			want = &metapb.Usage{}
		}
		if !proto.Equal(stored, want) {
			t.Fatalf("bucket %q has usage %v, but its record has %v", bucket, want, stored)
		}
		delete(count, bucket)
	}
	if len(count) > 0 {
		t.Fatalf("%d buckets or writers have versions and no usage", len(count))
	}
}

func (c *storeContents) checkVersions(t failer) {
	t.Helper()
	for object := range c.current {
		if len(c.versions[object]) == 0 {
			t.Fatalf("%q has a current record but no version", object)
		}
	}
	indexed := 0
	for object, vs := range c.versions {
		top := vs[0]
		cur := c.current[object]
		if cur == nil {
			t.Fatalf("%q has versions but no current record", object)
		}
		want := &metapb.Current{VersionId: top.VersionId, Sequence: top.Sequence, Size: top.Size, Etag: top.Etag, ModifiedMs: top.ModifiedMs,
			DeleteMarker: top.DeleteMarker, Sealed: top.Envelope != nil || top.GetOrigin().GetCustomer(), Away: top.Origin != nil, StorageClass: top.StorageClass, NullVersion: top.NullVersion,
			ChecksumAlgorithm: top.GetChecksum().GetAlgorithm(), ChecksumType: top.GetChecksum().GetType(), Writer: top.Writer, Inlined: top.PartRecords == 0, Older: len(vs) > 1}
		for _, p := range top.Parts {
			want.Inlined = want.Inlined && len(p.DataId) == 0
		}
		if !proto.Equal(cur, want) {
			t.Fatalf("%q: current record is %v, want %v", object, cur, want)
		}
		nulls := 0
		for i, m := range vs {
			if m.NullVersion {
				nulls++
				if at, ok := c.null[object]; ok != (i > 0) || i > 0 && at != m.Sequence {
					t.Fatalf("%q: the null version is %d below the top, its record: %v", object, i, ok)
				}
			}
			if at, ok := c.index[object][string(m.VersionId)]; ok != (i > 0) || i > 0 && at != m.Sequence {
				t.Fatalf("%q: version %x is %d below the top, its index record: %v", object, m.VersionId, i, ok)
			}
		}
		if nulls > 1 {
			t.Fatalf("%q has %d null versions", object, nulls)
		}
		if _, ok := c.null[object]; ok && nulls == 0 {
			t.Fatalf("%q has a null version index record but no null version", object)
		}
		indexed += len(vs) - 1
	}
	for _, m := range c.index {
		indexed -= len(m)
	}
	if indexed != 0 {
		t.Fatalf("the index is missing %d records", indexed)
	}
}

// countReferences returns the number of references to each data ID.
func (c *storeContents) countReferences(t failer) map[string]int {
	t.Helper()
	refs := map[string]int{}
	use := func(parts []*metapb.Part, kept []byte) {
		for _, p := range parts {
			if p.Placement != nil {
				t.Fatalf("part %d is stored with its placement", p.Number)
			}
			if len(p.DataId) > 0 && !isBitSet(kept, p.Number) {
				refs[string(p.DataId)]++
			}
		}
	}
	for _, vs := range c.versions {
		for _, m := range vs {
			use(m.Parts, nil)
		}
	}
	ended := map[string]bool{}
	for _, r := range c.releases {
		for d := range slices.Chunk(r.DataIds, 16) {
			refs[string(d)]++
		}
		if len(r.UploadId) > 0 {
			ended[string(r.UploadId)] = true
			use(c.parts[string(r.UploadId)], r.Kept)
		}
	}
	for u, parts := range c.parts {
		if _, alive := c.uploads[u]; alive == ended[u] {
			t.Fatalf("upload %x: alive %v, ended %v", u, alive, ended[u])
		} else if alive {
			use(parts, nil)
		}
	}
	return refs
}

func (c *storeContents) checkReferences(t failer) {
	t.Helper()
	refs := c.countReferences(t)
	for d, p := range c.data {
		if int(p.Refs) != refs[d] || p.Refs == 0 {
			t.Fatalf("data %x has refs %d, want %d", d, p.Refs, refs[d])
		}
		for _, drive := range p.Drives {
			if bytes.Equal(drive, zeroDrive[:]) {
				t.Fatalf("data %x references an all-zero drive ID", d)
			}
		}
	}
	for d := range refs {
		if c.data[d] == nil {
			t.Fatalf("data %x is used but has no record", d)
		}
	}
}

// dumpStore serializes the whole store, for comparing two replicas.
func dumpStore(s *MapStore) []byte {
	var b bytes.Buffer
	it := s.Iterate(nil)
	for it.Seek(nil); it.Valid(); it.Next() {
		v, _ := it.Value()
		b.Write(binary.AppendUvarint(nil, uint64(len(it.Key()))))
		b.Write(it.Key())
		b.Write(binary.AppendUvarint(nil, uint64(len(v))))
		b.Write(v)
	}
	return b.Bytes()
}
