package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// loadCurrent returns the record of a key's current version, or nil if the key has no versions.
func loadCurrent(r Reader, key []byte) (*metapb.Current, error) {
	b, err := r.Get(key)
	if err != nil {
		return nil, fmt.Errorf("fsm: read current version: %w", err)
	}
	if b == nil {
		return nil, nil
	}
	c := &metapb.Current{}
	if err := decodeCurrent(b, c); err != nil {
		return nil, err
	}
	return c, nil
}

// loadManifest reads a version with all its parts. The version must exist.
func loadManifest(r Reader, objectKey []byte, sequence uint64) (*metapb.Manifest, error) {
	m, err := loadManifestRecord(r, objectKey, sequence)
	if err != nil {
		return nil, err
	}
	for n := range m.PartRecords {
		more := &metapb.Manifest{}
		ok, err := loadRecord(r, partsKey(objectKey, sequence, n), "manifest parts", more)
		if err != nil {
			return nil, err
		}
		if !ok || len(more.Parts) == 0 {
			return nil, corruptionError(fmt.Sprintf("parts record %d of manifest %d is missing", n, sequence), nil)
		}
		m.Parts = append(m.Parts, more.Parts...)
	}
	restoreStreamIDs(m.Parts...)
	return m, nil
}

// loadManifestRecord is like loadManifest, but does not read the parts in overflow records.
func loadManifestRecord(r Reader, objectKey []byte, sequence uint64) (*metapb.Manifest, error) {
	b, err := readManifestBytes(r, objectKey, sequence)
	if err != nil {
		return nil, err
	}
	m := &metapb.Manifest{}
	if err := decodeManifest(b, m); err != nil {
		return nil, corruptionError("manifest", err)
	}
	return m, nil
}

func readManifestBytes(r Reader, objectKey []byte, sequence uint64) ([]byte, error) {
	b, err := r.Get(versionKey(objectKey, sequence))
	if err != nil {
		return nil, fmt.Errorf("fsm: read manifest: %w", err)
	}
	if b == nil {
		return nil, corruptionError(fmt.Sprintf("manifest %d is missing", sequence), nil)
	}
	return b, nil
}

func loadSequence(r Reader, key []byte, recordName string) (uint64, bool, error) {
	b, err := r.Get(key)
	if err != nil {
		return 0, false, fmt.Errorf("fsm: read %s: %w", recordName, err)
	}
	if b == nil {
		return 0, false, nil
	}
	if len(b) != sequenceLen {
		return 0, false, corruptionError(recordName, nil)
	}
	return binary.BigEndian.Uint64(b), true, nil
}

// findVersion returns the sequence number of the version with the given ID, and reports whether
// that version exists. cur is the key's current version.
func findVersion(r Reader, objectKey []byte, cur *metapb.Current, versionID []byte) (uint64, bool, error) {
	switch {
	case cur == nil:
		return 0, false, nil
	case bytes.Equal(cur.VersionId, versionID):
		return cur.Sequence, true, nil
	case !cur.Older:
		return 0, false, nil
	}
	return loadSequence(r, tableKey(tableIndex, objectKey, versionID), "version index")
}

// findNullVersion returns the sequence number of the key's null version, and reports whether that
// version exists.
func findNullVersion(r Reader, objectKey []byte, cur *metapb.Current) (uint64, bool, error) {
	switch {
	case cur == nil:
		return 0, false, nil
	case cur.NullVersion:
		return cur.Sequence, true, nil
	case !cur.Older:
		return 0, false, nil
	}
	return loadSequence(r, tableKey(tableNull, objectKey), "null version")
}

// currentFromManifest returns the Current record that summarizes m.
func currentFromManifest(m *metapb.Manifest, hasOlder bool) *metapb.Current {
	inlined := m.PartRecords == 0
	for _, p := range m.Parts {
		if len(p.DataId) > 0 {
			inlined = false
			break
		}
	}
	return &metapb.Current{
		VersionId: m.VersionId, Sequence: m.Sequence, Size: m.Size, Etag: m.Etag, ModifiedMs: m.ModifiedMs,
		DeleteMarker: m.DeleteMarker, Sealed: m.Envelope != nil || m.GetOrigin().GetCustomer(), Managed: m.Envelope.GetMethod() != 0, StorageClass: m.StorageClass,
		ChecksumAlgorithm: m.GetChecksum().GetAlgorithm(), ChecksumType: m.GetChecksum().GetType(),
		NullVersion: m.NullVersion, Inlined: inlined, Older: hasOlder, Locked: hasLock(m), Owner: m.Owner, Writer: m.Writer, Away: m.Origin != nil,
	}
}

// manifestFromCurrent returns a partial manifest built from the fields of c.
func manifestFromCurrent(c *metapb.Current) *metapb.Manifest {
	return &metapb.Manifest{
		VersionId: c.VersionId, NullVersion: c.NullVersion, DeleteMarker: c.DeleteMarker, Size: c.Size, Etag: c.Etag,
		ModifiedMs: c.ModifiedMs, StorageClass: c.StorageClass, Sequence: c.Sequence,
	}
}

// manifestDataIDs returns the data IDs of a manifest's parts.
func manifestDataIDs(m *metapb.Manifest) [][]byte {
	ids := make([][]byte, 0, len(m.Parts))
	for _, p := range m.Parts {
		if len(p.DataId) > 0 {
			ids = append(ids, p.DataId)
		}
	}
	return ids
}

// putCurrent stores write.m as the key's current version in place of cur. If versioning is off or
// suspended, the new version replaces the null version, whose data is released. putCurrent adds the
// new data references before it drops the old references. If it rejects the command, it has written
// nothing.
func (a *applier) putCurrent(cur *metapb.Current, write *versionWrite, versioning metapb.Versioning) error {
	m := write.m
	m.Sequence = a.index
	m.NullVersion = versioning != metapb.Versioning_ENABLED
	if m.NullVersion {
		if err := a.checkNullReplaceable(cur); err != nil {
			return err
		}
	}
	if err := a.checkQuota(m.Size); err != nil {
		return err
	}
	values, err := encodeVersion(m, a.maxRecordBytes)
	if err != nil {
		return err
	}
	if err := a.addReferences(write); err != nil {
		return err
	}
	older, err := a.displaceCurrent(cur, m.NullVersion, write.keepData)
	if err != nil {
		return err
	}
	c := currentFromManifest(m, older)
	a.countVersion(c, 1)
	a.updateObjectCount(cur, c)
	if err := a.writeVersionRecords(a.index, values); err != nil {
		return err
	}
	write.inlined = c.Inlined
	return saveRecord(a.s, a.current, c)
}

// addReferences records the data references of a new version.
func (a *applier) addReferences(write *versionWrite) error {
	for _, p := range write.newParts {
		if err := a.addData(p.DataId, p.Placement); err != nil {
			return err
		}
	}
	for _, dataID := range write.sharedIDs {
		if err := a.addRef(dataID); err != nil {
			return err
		}
	}
	return nil
}

// writeVersionRecords stores the values returned by encodeVersion.
func (a *applier) writeVersionRecords(sequence uint64, values [][]byte) error {
	if err := a.s.Set(versionKey(a.object, sequence), values[0]); err != nil {
		return err
	}
	for n, v := range values[1:] {
		if err := a.s.Set(partsKey(a.object, sequence, uint32(n)), v); err != nil {
			return err
		}
	}
	return nil
}

// displaceCurrent prepares for a new current version by removing cur or making cur noncurrent. If
// replaceNull is true, the existing null version is removed. The result reports whether older
// versions remain.
func (a *applier) displaceCurrent(cur *metapb.Current, replaceNull, keepData bool) (hasOlder bool, err error) {
	if cur == nil {
		return false, nil
	}
	if replaceNull && cur.NullVersion {
		return cur.Older, a.dropVersion(cur, keepData)
	}
	if replaceNull {
		if err := a.dropNoncurrentNull(cur, keepData); err != nil {
			return false, err
		}
	}
	return true, a.indexNoncurrent(cur)
}

// indexNoncurrent writes the index records for a version that is no longer current.
func (a *applier) indexNoncurrent(c *metapb.Current) error {
	if err := a.s.Set(tableKey(tableIndex, a.object, c.VersionId), encodeSequence(c.Sequence)); err != nil {
		return err
	}
	if !c.NullVersion {
		return nil
	}
	return a.s.Set(tableKey(tableNull, a.object), encodeSequence(c.Sequence))
}

// unindexNoncurrent deletes the index records of a version that is about to become current or be
// deleted.
func (a *applier) unindexNoncurrent(m *metapb.Manifest) error {
	if err := a.s.Delete(tableKey(tableIndex, a.object, m.VersionId)); err != nil {
		return err
	}
	if !m.NullVersion {
		return nil
	}
	return a.s.Delete(tableKey(tableNull, a.object))
}

// dropVersion deletes the records of a version. It also releases the version's data unless keepData
// is set.
func (a *applier) dropVersion(c *metapb.Current, keepData bool) error {
	a.countVersion(c, -1)
	if !c.Inlined {
		m, err := loadManifest(a.s, a.object, c.Sequence)
		if err != nil {
			return err
		}
		for n := range m.PartRecords {
			if err := a.s.Delete(partsKey(a.object, c.Sequence, n)); err != nil {
				return err
			}
		}
		if !keepData {
			if err := a.releaseData(manifestDataIDs(m)); err != nil {
				return err
			}
		}
	}
	return a.s.Delete(versionKey(a.object, c.Sequence))
}

// dropNoncurrentNull deletes the key's null version, if any. cur must not be the null version.
func (a *applier) dropNoncurrentNull(cur *metapb.Current, keepData bool) error {
	sequence, ok, err := findNullVersion(a.s, a.object, cur)
	if err != nil || !ok {
		return err
	}
	m, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return err
	}
	if err := a.unindexNoncurrent(m); err != nil {
		return err
	}
	return a.dropVersion(currentFromManifest(m, false), keepData)
}

// nextOlderVersion returns the newest version that precedes the given sequence number, or nil if
// there is none. It also reports whether even older versions exist. If skipSequence is not zero,
// the version with that number is ignored.
func (a *applier) nextOlderVersion(sequence, skipSequence uint64) (next *metapb.Manifest, more bool, err error) {
	it := a.s.Iterate(tableKey(tableVersion, a.object))
	defer it.Close()
	// Start just after the given sequence. Sequences start at 1, so this cannot underflow.
	for it.Seek(versionKey(a.object, sequence-1)); it.Valid(); it.Next() {
		key := it.Key()
		if len(key) != 1+len(a.object)+sequenceLen {
			return nil, false, corruptionError("invalid manifest key", nil)
		}
		if ^binary.BigEndian.Uint64(key[len(key)-sequenceLen:]) == skipSequence {
			continue
		}
		if next != nil {
			return next, true, nil
		}
		b, err := it.Value()
		if err != nil {
			return nil, false, fmt.Errorf("fsm: read manifest: %w", err)
		}
		next = &metapb.Manifest{}
		if err := proto.Unmarshal(b, next); err != nil {
			return nil, false, corruptionError("manifest", err)
		}
		if len(next.VersionId) != id.Size {
			return nil, false, corruptionError("manifest without a version ID", nil)
		}
	}
	return next, false, nil
}
