package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

const (
	// maxNewerVersions limits how far back in a key's history a replicated version can be inserted.
	// The version is rejected if the key has more than this many newer versions.
	maxNewerVersions = 10_000
	// maxRewriteBytes limits the total bytes that one command moves and stores, so that the command
	// fits in one transaction. If a single version exceeds the limit, it is moved or stored by a
	// command that does nothing else.
	maxRewriteBytes = 1 << 20
)

// addVersion stores write.m in the key's history, at the position that the given order specifies.
// cur is the key's current version.
func (a *applier) addVersion(cur *metapb.Current, write *versionWrite, versioning metapb.Versioning, order metapb.Order) error {
	m := write.m
	switch {
	case order == metapb.Order_AFTER && cur != nil:
		m.ModifiedMs = max(m.ModifiedMs, cur.ModifiedMs+1)
	case order == metapb.Order_TIME && cur != nil && isNewerThan(cur.ModifiedMs, cur.VersionId, m):
		return a.insertNoncurrent(cur, write)
	}
	return a.putCurrent(cur, write, versioning)
}

// isNewerThan reports whether the version with the given modification time and ID is newer than m.
// The version ID breaks ties.
func isNewerThan(modifiedMs int64, versionID []byte, m *metapb.Manifest) bool {
	return cmp.Or(cmp.Compare(modifiedMs, m.ModifiedMs), bytes.Compare(versionID, m.VersionId)) > 0
}

// insertNoncurrent inserts write.m among the older versions of the key, ordered by time.
func (a *applier) insertNoncurrent(cur *metapb.Current, write *versionWrite) error {
	m := write.m
	newer, err := a.newerSequences(m)
	if err != nil {
		return err
	}
	if err := a.checkQuota(m.Size); err != nil {
		return err
	}
	values, err := encodeVersion(m, a.maxRecordBytes) // reject an oversized manifest before the first write
	if err != nil {
		return err
	}
	size := 0
	for _, v := range values {
		size += len(v)
	}
	if m.Sequence, err = a.allocateSequence(cur, newer, size); err != nil {
		return err
	}
	values, err = encodeVersion(m, a.maxRecordBytes)
	if err != nil {
		return err
	}
	if err := a.addReferences(write); err != nil {
		return err
	}
	if err := a.writeVersionRecords(m.Sequence, values); err != nil {
		return err
	}
	c := currentFromManifest(m, false)
	write.inlined = c.Inlined
	a.countVersion(c, 1)
	if err := a.indexNoncurrent(c); err != nil {
		return err
	}
	cur.Older = true
	return saveRecord(a.s, a.current, cur)
}

// newerSequences returns the sequence numbers of the versions newer than m, newest first. They are
// followed by one extra element: the sequence number of the next older version, or 0 if there is
// none.
func (a *applier) newerSequences(m *metapb.Manifest) ([]uint64, error) {
	it := a.s.Iterate(tableKey(tableVersion, a.object))
	defer it.Close()
	var all []uint64
	for it.Seek(versionKey(a.object, ^uint64(0))); it.Valid(); it.Next() {
		key := it.Key()
		if len(key) != 1+len(a.object)+sequenceLen {
			return nil, corruptionError("invalid manifest key", nil)
		}
		sequence := ^binary.BigEndian.Uint64(key[len(key)-sequenceLen:])
		b, err := it.Value()
		if err != nil {
			return nil, fmt.Errorf("fsm: read manifest: %w", err)
		}
		other := &metapb.Manifest{}
		if err := decodeManifest(b, other); err != nil {
			return nil, corruptionError("manifest", err)
		}
		if all = append(all, sequence); !isNewerThan(other.ModifiedMs, other.VersionId, m) {
			return all, nil
		}
		if len(all) > maxNewerVersions {
			return nil, reject(kind.InvalidArgument, "the key has more than %d versions newer than the replicated version", maxNewerVersions)
		}
	}
	return append(all, 0), nil
}

// allocateSequence returns an unused sequence number between the last two elements of newerSeqs.
// size is the size in bytes of the version to be inserted. If the two elements are consecutive
// numbers, allocateSequence increments the sequence numbers of the newer versions. This is always
// possible, because the number after the current version's number is unused.
//
// If there are too many versions to renumber in one command, allocateSequence returns Unavailable.
// A retry continues where this command stopped.
func (a *applier) allocateSequence(cur *metapb.Current, newerSeqs []uint64, size int) (uint64, error) {
	last := len(newerSeqs) - 2
	if newerSeqs[last]-newerSeqs[last+1] > 1 {
		return newerSeqs[last] - 1, nil
	}
	top := last
	for top > 0 && newerSeqs[top-1]-newerSeqs[top] == 1 {
		top--
	}
	moved, full := 0, false
	for i := top; i <= last && !full; i++ {
		n, err := a.incrementSequence(cur, newerSeqs[i], moved)
		if err != nil {
			return 0, err
		}
		moved, full = moved+n, n == 0
	}
	if !full && moved+size <= maxRewriteBytes {
		return newerSeqs[last], nil
	}
	if err := saveRecord(a.s, a.current, cur); err != nil {
		return 0, err
	}
	return 0, reject(kind.Unavailable, "the key's versions are still being reordered; retry the command")
}

// movedRecord is a value with its old and new keys.
type movedRecord struct{ from, to, value []byte }

// incrementSequence moves a version to the next sequence number, which must be unused. It returns
// the number of bytes written.
//
// movedBytes is the number of bytes that the command has already moved. If this move would bring
// the total above maxRewriteBytes, incrementSequence does nothing and returns 0. The first move of
// a command is exempt from this limit.
func (a *applier) incrementSequence(cur *metapb.Current, sequence uint64, movedBytes int) (size int, err error) {
	m, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return 0, err
	}
	m.Sequence = sequence + 1
	b, err := encodeManifest(m)
	if err != nil {
		return 0, err
	}
	records := []movedRecord{{versionKey(a.object, sequence), versionKey(a.object, m.Sequence), b}}
	for n := range m.PartRecords {
		from := partsKey(a.object, sequence, n)
		more, err := a.s.Get(from)
		if err != nil {
			return 0, fmt.Errorf("fsm: read manifest parts: %w", err)
		}
		if more == nil {
			return 0, corruptionError(fmt.Sprintf("parts record %d of manifest %d is missing", n, sequence), nil)
		}
		records = append(records, movedRecord{from, partsKey(a.object, m.Sequence, n), bytes.Clone(more)})
	}
	for _, r := range records {
		size += 4*len(r.from) + len(r.value) // includes the index records
	}
	if movedBytes > 0 && movedBytes+size > maxRewriteBytes {
		return 0, nil
	}
	for _, r := range records {
		if err := a.s.Delete(r.from); err != nil {
			return 0, err
		}
		if err := a.s.Set(r.to, r.value); err != nil {
			return 0, err
		}
	}
	if sequence == cur.Sequence {
		cur.Sequence = m.Sequence // saved by the caller
		return size, nil
	}
	return size, a.indexNoncurrent(currentFromManifest(m, false))
}
