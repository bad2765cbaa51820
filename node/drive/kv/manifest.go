package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/vfs"
)

// DB writes the manifest in place of Badger, so that only verified compactions become durable. It
// uses Badger's format, but replaces the whole file with a single record each time. A failed update
// then leaves the previous manifest, and every truncation is detectable.

const (
	// manifestHeader holds Badger's magic number and format version.
	manifestHeader    = "Bdgr\x00\x00\x00\x08"
	manifestHeaderLen = len(manifestHeader)
	changeHeaderLen   = 8 // length and checksum of a record
	// completeField is protobuf field 1000 with the value 1, which Badger ignores. It distinguishes
	// the record that DB writes from a record that later ones may have followed.
	completeField = "\xc0\x3e\x01"
)

// manifest is the content of a manifest file.
type manifest struct {
	levels   map[uint64]int // level of each table, keyed by table ID
	complete bool           // false if Badger appended to the file, as in releases up to 0.4.0
}

func encodeManifest(levels map[uint64]int) ([]byte, error) {
	var set pb.ManifestChangeSet
	for _, id := range slices.Sorted(maps.Keys(levels)) {
		set.Changes = append(set.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_CREATE, Level: uint32(levels[id])})
	}
	payload, err := proto.Marshal(&set)
	payload = append(payload, completeField...)
	b := binary.BigEndian.AppendUint32([]byte(manifestHeader), uint32(len(payload)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(payload, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, payload...), err
}

// decodeManifest parses a manifest. It ignores an invalid last record, which a power failure can
// leave, unless that record is also the first one.
func decodeManifest(b []byte) (manifest, error) {
	if !bytes.HasPrefix(b, []byte(manifestHeader)) {
		return manifest{}, errors.New("invalid header")
	}
	m := manifest{levels: map[uint64]int{}}
	for off := manifestHeaderLen; off < len(b); {
		var set pb.ManifestChangeSet
		payload, ok := parseManifestRecord(b[off:])
		first := off == manifestHeaderLen
		// Zeros look like empty records, but only the first record can really be empty.
		if !ok || len(payload) == 0 && !first || proto.Unmarshal(payload, &set) != nil {
			if later, _, _ := nextRecord(b[off:]); later != nil || first {
				return manifest{}, fmt.Errorf("invalid record at offset %d", off)
			}
			m.complete = false
			break
		}
		for _, c := range set.GetChanges() {
			if c.GetOp() == pb.ManifestChange_DELETE {
				delete(m.levels, c.GetId())
			} else {
				m.levels[c.GetId()] = int(c.GetLevel())
			}
		}
		m.complete = string(set.ProtoReflect().GetUnknown()) == completeField
		off += changeHeaderLen + len(payload)
	}
	return m, nil
}

// readManifest reads the manifest in dir. It classifies errors like VerifyTable.
func readManifest(dir string, uncached bool) (m manifest, err error) {
	path := filepath.Join(dir, badger.ManifestFilename)
	err = withFile(path, uncached, func(f vfs.File, size int64) error {
		b, err := (&fileWindow{path: path, file: f, size: size}).read(0, size)
		if err != nil {
			return err
		}
		if m, err = decodeManifest(b); err != nil {
			return corruptTableError(path, err)
		}
		return nil
	})
	if isCorruption(err) && !uncached {
		return readManifest(dir, true)
	}
	return m, err
}

// ListTables returns the IDs of the tables that the manifest in dir lists, if there is one.
func ListTables(dir string) ([]uint64, error) {
	if err := RepairManifest(dir); err != nil {
		return nil, err
	}
	m, err := readManifest(dir, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(m.levels)), err
}

// writeManifest atomically and durably replaces the manifest in dir.
func writeManifest(dir string, levels map[uint64]int) error {
	b, err := encodeManifest(levels)
	if err == nil {
		err = vfs.OS{}.SyncDir(dir) // Badger does not sync the directory entry of a flushed table
	}
	if err == nil {
		err = vfs.ReplaceInExistingDir(vfs.OS{}, dir, badger.ManifestFilename, b)
	}
	if err != nil {
		return fmt.Errorf("kv: cannot write the manifest: %w", err)
	}
	return nil
}

// saveLayout writes a manifest that lists the given tables. It fails if the path now leads to
// another directory, whose database the manifest would destroy.
func (d *DB) saveLayout(layout []tableLevel) error {
	dir := d.cfg.Options.Dir
	info, err := os.Stat(dir)
	if err == nil && !os.SameFile(info, d.dirInfo) {
		err = fmt.Errorf("%s was replaced: %w", dir, fs.ErrNotExist)
	}
	if err != nil {
		return fmt.Errorf("kv: cannot write the manifest: %w", err)
	}
	levels := make(map[uint64]int, len(layout))
	for _, p := range layout {
		levels[p.id] = p.level
	}
	if err := writeManifest(dir, levels); err != nil {
		return err
	}
	d.history.add(dir, levels)
	return nil
}

// RestoreManifest rewrites the manifest from memory if the file on the disk is damaged or missing.
func (d *DB) RestoreManifest() error {
	d.refreshing.Lock()
	defer d.refreshing.Unlock()
	if d.Err() != nil || d.cfg.Compactions.isClosing() {
		return nil // Close writes the manifest
	}
	m, err := readManifest(d.cfg.Options.Dir, true)
	if m.complete || isShortage(err) {
		return err
	}
	d.cfg.Logger.Warn("the list of metadata tables is damaged; rewriting it", "error", err)
	return d.saveLayout(d.layout)
}
