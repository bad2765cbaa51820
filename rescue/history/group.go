package history

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Group holds the state of a metadata group that stores objects. It combines the stored records
// with the changes made by replayed commands.
type Group struct {
	number  uint32
	records Records

	objects map[string][]*metapb.Manifest // versions of modified keys, newest first, keyed by encodeObjectKey
	uploads map[string]*upload            // modified uploads, by upload ID
	usage   map[string]*metapb.Usage      // by bucket
	closed  map[string]*closeState        // by bucket
	fences  map[string]uint64             // key fences, by bucket
	data    map[string]bool               // data IDs added by replayed commands
	err     error                         // first error from reading the records

	// CorruptKeys is the set of keys that have at least one unreadable version record. Unreadable
	// versions are skipped.
	CorruptKeys map[string]bool
}

type upload struct {
	*metapb.Upload // nil if the upload does not exist
	bucket         string
	parts          map[uint32]*metapb.Part
}

// closeState records whether a bucket is closed for writes.
type closeState struct {
	closed         bool
	turn           uint64
	uploadsAborted bool
}

// NewGroup returns a Group whose initial state is the given records. If records is nil, the group
// starts empty.
func NewGroup(number uint32, records Records) *Group {
	if records == nil {
		records = emptyRecords{}
	}
	return &Group{
		number: number, records: records, objects: map[string][]*metapb.Manifest{}, uploads: map[string]*upload{}, usage: map[string]*metapb.Usage{},
		closed: map[string]*closeState{}, fences: map[string]uint64{}, data: map[string]bool{}, CorruptKeys: map[string]bool{},
	}
}

// ForEachKey calls visit for each key that has versions. The versions are sorted newest first and
// include all their parts.
func (g *Group) ForEachKey(visit func(bucket id.Bucket, key string, versions []*metapb.Manifest) error) error {
	var object string
	var versions []*metapb.Manifest
	seen := map[string]bool{}
	flush := func() error {
		if object == "" {
			return nil
		}
		if changed, ok := g.objects[object]; ok {
			seen[object], versions = true, changed
		}
		if len(versions) == 0 {
			return nil
		}
		bucket, key := decodeObjectKey(object)
		return visit(bucket, key, versions)
	}
	err := g.records.Walk([]byte{tableVersion}, func(key, value []byte) error {
		o, rest, ok := splitObjectKey(key[1:])
		if !ok || len(rest) != 8 {
			return fmt.Errorf("group %d: corrupt version key", g.number)
		}
		if string(o) != object {
			if err := flush(); err != nil {
				return err
			}
			object, versions = string(o), nil
		}
		if m := g.manifestOrNil(o, rest, value); m != nil {
			versions = append(versions, m)
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	for _, o := range slices.Sorted(maps.Keys(g.objects)) {
		if bucket, key := decodeObjectKey(o); err == nil && !seen[o] && len(g.objects[o]) > 0 {
			err = visit(bucket, key, g.objects[o])
		}
	}
	return err
}

// manifestOrNil decodes a version and loads its parts. If the version is corrupt, it adds the key
// to CorruptKeys and returns nil.
func (g *Group) manifestOrNil(object, sequence, value []byte) *metapb.Manifest {
	m, err := g.readManifest(object, sequence, value)
	if err != nil {
		_, key := decodeObjectKey(string(object))
		g.CorruptKeys[key] = true
		return nil
	}
	return m
}

func (g *Group) readManifest(object, sequence, value []byte) (*metapb.Manifest, error) {
	m := &metapb.Manifest{}
	if err := proto.Unmarshal(value, m); err != nil || len(m.VersionId) != id.Size {
		return nil, fmt.Errorf("group %d: corrupt version record: %w", g.number, err)
	}
	for n := range m.PartRecords {
		b, err := g.records.Get(binary.BigEndian.AppendUint32(recordKey(tableParts, object, sequence), n))
		more := &metapb.Manifest{}
		if err == nil {
			err = proto.Unmarshal(b, more)
		}
		if err != nil || len(more.Parts) == 0 {
			return nil, fmt.Errorf("group %d: corrupt or missing parts record: %w", g.number, err)
		}
		m.Parts = append(m.Parts, more.Parts...)
	}
	m.PartRecords, m.Sequence = 0, decodeSequence(sequence)
	for _, p := range m.Parts {
		restoreStreamID(p)
	}
	return m, nil
}

// restoreStreamID fills in the part's stream ID, which is stored only if it differs from the data
// ID.
func restoreStreamID(p *metapb.Part) {
	if len(p.StreamId) == 0 {
		p.StreamId = p.DataId
	}
}

// Versions returns the versions of a key, newest first.
func (g *Group) Versions(bucket id.Bucket, key string) ([]*metapb.Manifest, error) {
	return g.loadVersions(encodeObjectKey(bucket[:], key)), g.err
}

// RecordedDrives returns the IDs of the drives on which the shards of a part were recorded, or nil if
// there is no readable record. The result is a hint, because shard moves are not replayed. Unlike the
// other methods, RecordedDrives is safe for concurrent use.
func (g *Group) RecordedDrives(p *metapb.Part) [][]byte {
	if p.Placement != nil { // the part comes from a replayed command
		return p.Placement.Drives
	}
	placement := &metapb.Placement{}
	if b, err := g.records.Get(recordKey(tableData, p.DataId)); err != nil || proto.Unmarshal(b, placement) != nil {
		return nil
	}
	return placement.Drives
}

// loadVersions returns the versions of an encoded object key, including the changes made by
// replayed commands.
func (g *Group) loadVersions(object string) []*metapb.Manifest {
	if h, ok := g.objects[object]; ok {
		return h
	}
	var all []*metapb.Manifest
	g.setErr(g.records.Walk(recordKey(tableVersion, []byte(object)), func(key, value []byte) error {
		if m := g.manifestOrNil([]byte(object), key[1+len(object):], value); m != nil {
			all = append(all, m)
		}
		return nil
	}))
	return all
}

func (g *Group) setErr(err error) {
	if g.err == nil {
		g.err = err
	}
}

// loadRecord decodes the record with the given key into m, and reports whether the record exists.
func (g *Group) loadRecord(key []byte, m proto.Message) bool {
	b, err := g.records.Get(key)
	if err == nil && b != nil {
		err = proto.Unmarshal(b, m)
	}
	g.setErr(err)
	return err == nil && b != nil
}
