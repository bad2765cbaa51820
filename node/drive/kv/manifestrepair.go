package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/vfs"
)

// If Badger cannot write or sync a manifest record, it deletes the new tables and retries the flush
// or compaction. No data is lost, but the full or partial record stays in the file and prevents the
// database from opening again. Such a record is indistinguishable from the record of a table that
// was really lost. It is therefore removed only if a marker file shows that an update failed.
// Only releases up to 0.4.0 let Badger write the manifest, and create that marker.

// manifestFailedMarkerName is the name of the empty file that marks a failed manifest update.
const manifestFailedMarkerName = "MANIFEST-FAILED"

// RepairManifest removes the records of failed updates from the manifest in dir. It does nothing
// unless the marker file exists. The database must be closed.
func RepairManifest(dir string) error {
	mark := filepath.Join(dir, manifestFailedMarkerName)
	if _, err := os.Stat(mark); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	b, err := os.ReadFile(filepath.Join(dir, badger.ManifestFilename))
	if err == nil && len(b) > manifestHeaderLen {
		if b, err = dropFailedRecords(dir, b); err == nil {
			err = vfs.ReplaceFile(vfs.OS{}, dir, badger.ManifestFilename, b)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("kv: repairing the manifest in %s: %w", dir, err)
	}
	if err := os.Remove(mark); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(dir)
}

// dropFailedRecords returns the manifest without the records of failed updates. An incomplete
// record always counts as failed. A complete record counts as failed if all the tables that it
// creates are missing, and no later record deletes them.
func dropFailedRecords(dir string, manifest []byte) ([]byte, error) {
	type record struct {
		raw     []byte
		created []uint64
	}
	var records []record
	// deletedBy maps a table ID to the last record that deletes it. There can be several such
	// records, because Badger reuses IDs after a restart.
	deletedBy := map[uint64]int{}
	for b := manifest[manifestHeaderLen:]; ; {
		set, start, end := nextRecord(b)
		if set == nil {
			break
		}
		r := record{raw: b[start:end]}
		for _, c := range set.GetChanges() {
			if c.GetOp() == pb.ManifestChange_DELETE {
				deletedBy[c.GetId()] = len(records)
			} else {
				r.created = append(r.created, c.GetId())
			}
		}
		records, b = append(records, r), b[end:]
	}
	kept := slices.Clone(manifest[:manifestHeaderLen])
	for i, r := range records {
		applied := len(r.created) == 0
		for _, id := range r.created {
			info, err := os.Stat(table.NewFilename(id, dir))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			// An empty file counts as deleted, because Badger truncates a table before removing it.
			applied = applied || deletedBy[id] > i || err == nil && info.Size() > 0
		}
		if applied {
			kept = append(kept, r.raw...)
		}
	}
	return kept, nil
}

// nextRecord returns the first complete manifest record in b, with its start and end offsets, or
// nil if there is none. It skips any bytes left by partial writes.
func nextRecord(b []byte) (set *pb.ManifestChangeSet, start, end int) {
	for start := range b {
		if payload, ok := parseManifestRecord(b[start:]); ok && len(payload) > 0 {
			if set := new(pb.ManifestChangeSet); proto.Unmarshal(payload, set) == nil {
				return set, start, start + changeHeaderLen + len(payload)
			}
		}
	}
	return nil, 0, 0
}

// parseManifestRecord returns the payload of the manifest record at the start of b. ok is false if
// the record is incomplete or fails its checksum.
func parseManifestRecord(b []byte) (payload []byte, ok bool) {
	if len(b) < changeHeaderLen || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-changeHeaderLen) {
		return nil, false
	}
	payload = b[changeHeaderLen:][:binary.BigEndian.Uint32(b)]
	return payload, crc32.Checksum(payload, crc32.MakeTable(crc32.Castagnoli)) == binary.BigEndian.Uint32(b[4:])
}
