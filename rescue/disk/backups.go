package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
	"holdfast/meta/history"
)

// See FORMATS.md, "Metadata backups" and "Snapshots".
const (
	backupDirName    = "backup"
	backupSuffix     = ".snapshot"
	keptBackupSuffix = ".kept.snapshot"
	backupMagic      = "HFMB\x01\x00\x00\x00" // includes the version
	frameHeaderSize  = 12
	rowHeaderSize    = 8
	maxFrameSize     = 64 << 20
	// maxBackupKeySize exceeds the size of any key. It helps to recognize the start of a frame.
	maxBackupKeySize = 8 << 10
	// backupBlockSize is the approximate number of bytes that a lookup reads from a backup.
	backupBlockSize = 32 << 10
	// frameSearchWindow is the number of bytes read at a time in the search for an intact frame.
	frameSearchWindow = 1 << 20
)

// backupReplicas returns a replica for each backup on the drive. It reads only their headers.
func (d *Drive) backupReplicas() (replicas []*Replica) {
	dir := filepath.Join(d.Path, backupDirName)
	entries, err := d.fs.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.problems = append(d.problems, err)
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), backupSuffix) {
			continue
		}
		db := &database{fs: d.fs, path: filepath.Join(dir, entry.Name())}
		d.databases = append(d.databases, db)
		r, err := openBackup(db, d.Cluster)
		if db.recordDamage(db.path, err); err == nil {
			replicas = append(replicas, r)
		}
	}
	return replicas
}

// backupFile reads the frames of a backup.
type backupFile struct {
	db        *database
	size      int64
	headerSum uint64
}

func openBackup(db *database, cluster id.Cluster) (*Replica, error) {
	info, err := db.fs.Stat(db.path)
	if err != nil {
		return nil, err
	}
	if magic, err := readRange(db.fs, db.path, 0, len(backupMagic)); string(magic) != backupMagic {
		return nil, cmp.Or(err, errors.New("the backup is damaged, or was written by a newer release"))
	}
	f := &backupFile{db: db, size: info.Size()}
	header, err := f.readFrame(int64(len(backupMagic)), 0)
	if err != nil {
		return nil, err
	}
	f.headerSum = xxh3.HashSeed(header, 0)
	h := decoder{b: header}
	if !bytes.Equal(h.next(id.Size), cluster[:]) {
		return nil, errors.New("the backup belongs to another cluster")
	}
	r := &Replica{
		Origin: Backup, Path: db.path, Kept: strings.HasSuffix(db.path, keptBackupSuffix),
		Group: h.u32(), Taken: time.UnixMilli(int64(h.u64())).UTC(),
		records: sync.OnceValue(func() *database {
			db.setFiles([]*sortedFile{f.index(int64(len(backupMagic) + frameHeaderSize + len(header)))})
			return db
		}),
	}
	applied := history.EntryID{Index: h.u64(), Term: h.u64()}
	r.setState(applied, header[h.offset:])
	r.selectUsableRun()
	return r, nil
}

func (f *backupFile) readFrame(offset int64, seed uint64) ([]byte, error) {
	header, err := readRange(f.db.fs, f.db.path, offset, frameHeaderSize)
	if length := int64(binary.LittleEndian.Uint32(header)); err == nil && length <= min(maxFrameSize, f.size-offset) {
		var payload []byte
		payload, err = readRange(f.db.fs, f.db.path, offset+frameHeaderSize, int(length))
		if xxh3.HashSeed(payload, seed) == binary.LittleEndian.Uint64(header[4:]) {
			return payload, nil
		}
	}
	return nil, fmt.Errorf("cannot read the frame at offset %d: %w", offset, cmp.Or(err, errDamagedBlock))
}

// index verifies the frames from offset on, and divides the intact frames into blocks.
func (f *backupFile) index(offset int64) *sortedFile {
	var blocks []block
	file := &sortedFile{path: f.db.path, decode: decodeBackupBlock, blocks: func() ([]block, error) { return blocks, nil }}
	for {
		chunk, err := f.readFrame(offset, f.headerSum+uint64(offset))
		if err != nil {
			f.db.recordDamage(f.db.path, err)
			offset, chunk = f.findFrame(offset + 1)
		}
		if len(chunk) == 0 {
			return file
		}
		offset += frameHeaderSize
		for start := 0; ; {
			rows, size := decodeBackupRows(chunk[start:])
			if len(rows) == 0 {
				break
			}
			blocks = append(blocks, block{bytes.Clone(rows[0].key), offset + int64(start), size, xxh3.Hash(chunk[start:][:size])})
			file.firstKey, file.lastKey = blocks[0].firstKey, bytes.Clone(rows[len(rows)-1].key)
			start += size
		}
		offset += int64(len(chunk))
	}
}

// findFrame returns the first intact frame with rows at or after offset, or a nil chunk.
func (f *backupFile) findFrame(offset int64) (at int64, chunk []byte) {
	const headers = frameHeaderSize + rowHeaderSize
	for ; offset < f.size; offset += frameSearchWindow {
		window, _ := readRange(f.db.fs, f.db.path, offset, int(min(frameSearchWindow+headers, f.size-offset)))
		for i := 0; i+headers < len(window); i++ {
			d := decoder{b: window[i:]}
			length, _, keySize, valueSize := d.u32(), d.u64(), d.u32(), d.u32()
			if length > maxFrameSize || keySize == 0 || keySize > maxBackupKeySize || int64(keySize)+int64(valueSize) >= int64(length) {
				continue
			}
			at = offset + int64(i)
			if chunk, err := f.readFrame(at, f.headerSum+uint64(at)); err == nil {
				return at, chunk
			}
		}
	}
	return 0, nil
}

// decodeBackupRows decodes about backupBlockSize bytes, and stops at the trailer of the snapshot.
func decodeBackupRows(b []byte) (rows []row, size int) {
	for d := (decoder{b: b}); size < backupBlockSize; size = d.offset {
		keySize, valueSize := int(d.u32()), int(d.u32())
		r := row{key: d.next(keySize), value: d.next(valueSize)}
		if d.truncated || keySize == 0 {
			break
		}
		rows = append(rows, r)
	}
	return rows, size
}

func decodeBackupBlock(data []byte, b block) ([]row, error) {
	if xxh3.Hash(data) != b.checksum {
		return nil, errDamagedBlock
	}
	rows, _ := decodeBackupRows(data)
	return rows, nil
}
