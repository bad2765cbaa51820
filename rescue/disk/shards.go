package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
)

// See FORMATS.md, "Shards and blocks", "Blob files" and "The shard index".
const (
	shardMagic      = 0x31534648 // "HFS1"
	blockMagic      = 0x31424648 // "HFB1"
	shardHeader     = 80
	blockTrailer    = 64
	blobPage        = 4096
	blobsPerDir     = 4096
	shardRecordKind = 1
	entryPrefix     = "se"
	positionKey     = "sp"
	entryLen        = 64
)

// Spec identifies a shard and describes its geometry.
type Spec struct {
	Data     id.Data
	Index    int
	K, M     int
	BlockLen int   // size of a full block, in bytes
	Length   int64 // size of the shard, in bytes
}

// shardLocation records where a shard is stored on the drive.
type shardLocation struct {
	Spec
	blob uint64      // blob file number, or 0 if the data is in the log
	pos  logPosition // position of the shard's log record
	// origin is the position of the record that first stored the shard. If a shard has several
	// copies, the copy with the latest origin is used.
	origin logPosition
}

// BlockSize returns the length of block n in bytes.
func (s Spec) BlockSize(n int) int {
	return int(min(int64(s.BlockLen), s.Length-int64(n)*int64(s.BlockLen)))
}

// parseSpec decodes the fields that shard headers and block trailers have in common.
func parseSpec(b []byte) Spec {
	return Spec{
		Index: int(b[4]), K: int(b[5]), M: int(b[6]), Data: id.Data(b[8:24]),
		BlockLen: int(binary.LittleEndian.Uint32(b[24:])), Length: int64(binary.LittleEndian.Uint64(b[32:])),
	}
}

func (s Spec) isValid() bool {
	return s.K > 0 && s.Index < s.K+s.M && s.BlockLen > 0 && s.Length >= 0
}

func parseLogPosition(b []byte) logPosition {
	return logPosition{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// parseShardHeader decodes the header of the shard at log position pos, and reports whether it is
// valid.
func parseShardHeader(b []byte, pos logPosition) (shardLocation, bool) {
	if len(b) < shardHeader || binary.LittleEndian.Uint32(b) != shardMagic || binary.LittleEndian.Uint64(b[72:]) != xxh3.Hash(b[:72]) {
		return shardLocation{}, false
	}
	p := shardLocation{Spec: parseSpec(b), blob: binary.LittleEndian.Uint64(b[40:]), pos: pos, origin: parseLogPosition(b[48:])}
	if p.origin == (logPosition{}) {
		p.origin = pos
	}
	return p, p.isValid()
}

// readShardLog reads the shard log records that were written after the last database flush. If the
// database is corrupt, it reads the entire log.
//
// Deletions are ignored. Shard names are never reused, so a deleted shard is still correct as long
// as its checksums match.
func (d *Drive) readShardLog() error {
	from := uint64(0)
	if position, _ := d.db.get([]byte(positionKey)); len(position) >= 8 && d.db.damage() == nil {
		from = binary.LittleEndian.Uint64(position)
	}
	err := d.shards.walk(from, func(at logPosition, kind uint8, payload []byte) {
		if p, ok := parseShardHeader(payload, at); ok && kind == shardRecordKind && !d.isDeletedBlob(p.blob) {
			d.addUnindexed(p)
		}
	})
	if err != nil {
		return fmt.Errorf("reading the shard log: %w", err)
	}
	if d.db.damage() == nil && d.shards.damage == nil {
		return nil
	}
	return d.scanBlobFiles()
}

func (d *Drive) blobPath(number uint64) string {
	return filepath.Join(d.Path, "blobs", fmt.Sprintf("%02x", number/blobsPerDir), fmt.Sprintf("%016x", number))
}

// isDeletedBlob reports whether a shard's blob file is gone. A backup can still reference the shard,
// which must not be counted as recoverable.
func (d *Drive) isDeletedBlob(number uint64) bool {
	if number == 0 {
		return false
	}
	_, err := d.fs.Stat(d.blobPath(number))
	return errors.Is(err, os.ErrNotExist)
}

// addUnindexed records a shard that was found outside the index. If there are several copies, it
// keeps the copy with the latest origin. In a tie, the copy that was added last wins.
func (d *Drive) addUnindexed(loc shardLocation) {
	list := d.unindexed[loc.Data]
	for i := range list {
		if list[i].Index == loc.Index {
			if !loc.origin.less(list[i].origin) {
				list[i] = loc
			}
			return
		}
	}
	d.unindexed[loc.Data] = append(list, loc)
}

// scanBlobFiles reads the header of every blob file to find shards whose log records are lost.
func (d *Drive) scanBlobFiles() error {
	return filepath.WalkDir(filepath.Join(d.Path, "blobs"), func(path string, entry os.DirEntry, err error) error {
		number, bad := strconv.ParseUint(filepath.Base(path), 16, 64)
		if err != nil || entry.IsDir() || bad != nil || number == 0 {
			return nil // treat unreadable files as missing
		}
		f, err := os.Open(path)
		if err != nil {
			return nil
		}
		defer f.Close()
		b := make([]byte, shardHeader)
		if _, err := io.ReadFull(f, b); err != nil {
			return nil
		}
		if p, ok := parseShardHeader(b, logPosition{}); ok && p.blob == number && !d.hasUnindexed(p.Spec) {
			d.addUnindexed(p)
		}
		return nil
	})
}

func (d *Drive) hasUnindexed(s Spec) bool {
	for _, p := range d.unindexed[s.Data] {
		if p.Index == s.Index {
			return true
		}
	}
	return false
}

// Shard is a shard that is listed in a drive's index or log, or found in a blob file. Its data may
// still be missing or corrupt; only ReadBlock detects that.
type Shard struct {
	Spec
	Drive    *Drive
	location shardLocation
}

// Shards returns the drive's shards for the given data ID, in all generations.
func (d *Drive) Shards(data id.Data) []Shard {
	var all []Shard
	for _, generation := range d.generations {
		for _, p := range d.shardLocations(data.WithGeneration(generation)) {
			all = append(all, Shard{p.Spec, d, p})
		}
	}
	return all
}

// findGenerations sets d.generations. The index is sorted by generation first, so only one seek is
// needed per generation.
func (d *Drive) findGenerations() {
	found := map[uint16]bool{0: true}
	for data := range d.unindexed {
		found[data.Generation()] = true
	}
	for next := 1; next <= id.MaxGeneration; next++ {
		key := d.db.first([]byte(entryPrefix), binary.BigEndian.AppendUint16([]byte(entryPrefix), uint16(next))).key
		if len(key) <= len(entryPrefix)+id.Size {
			break
		}
		next = max(next, int(id.Data(key[len(entryPrefix):]).Generation()))
		found[uint16(next)] = true
	}
	d.generations = slices.Sorted(maps.Keys(found))
}

func (d *Drive) shardLocations(data id.Data) []shardLocation {
	all := append([]shardLocation(nil), d.unindexed[data]...)
	d.scanIndex(append([]byte(entryPrefix), data[:]...), func(p shardLocation) {
		if !d.hasUnindexed(p.Spec) {
			all = append(all, p)
		}
	})
	return all
}

// scanIndex calls visit for each shard index entry whose key starts with prefix.
func (d *Drive) scanIndex(prefix []byte, visit func(shardLocation)) {
	for r := range d.db.scan(prefix) {
		key, v := r.key, r.value
		if len(v) != entryLen || v[0] != 1 || len(key) != len(entryPrefix)+id.Size+1 {
			continue
		}
		p := shardLocation{
			Spec: Spec{
				Data: id.Data(key[2:18]), Index: int(key[18]), K: int(v[1]), M: int(v[2]),
				BlockLen: int(binary.LittleEndian.Uint32(v[4:])), Length: int64(binary.LittleEndian.Uint64(v[8:])),
			},
			blob: binary.LittleEndian.Uint64(v[16:]), pos: parseLogPosition(v[24:]), origin: parseLogPosition(v[40:]),
		}
		if p.isValid() {
			visit(p)
		}
	}
}

// ReadBlock reads block n and verifies its checksum.
func (s *Shard) ReadBlock(n int) ([]byte, error) { return s.Drive.readBlock(s.location, n) }

func (d *Drive) readBlock(loc shardLocation, n int) ([]byte, error) {
	size := loc.BlockSize(n)
	path, at := d.shards.segmentPath(loc.pos.segment), int64(loc.pos.offset)+logHeaderSize+shardHeader+int64(n)*int64(loc.BlockLen+blockTrailer)
	if loc.blob != 0 {
		slot := (int64(loc.BlockLen) + blockTrailer + blobPage - 1) / blobPage * blobPage
		path = d.blobPath(loc.blob)
		at = blobPage + int64(n)*slot
	}
	b, err := readRange(d.fs, path, at, size+blockTrailer)
	if err != nil {
		return nil, fmt.Errorf("block %d of shard %d of %s: %w", n, loc.Index, loc.Data, err)
	}
	block, trailer := b[:size], b[size:]
	if binary.LittleEndian.Uint32(trailer) != blockMagic || binary.LittleEndian.Uint64(trailer[56:]) != xxh3.Hash(trailer[:56]) ||
		parseSpec(trailer) != loc.Spec || int(binary.LittleEndian.Uint32(trailer[28:])) != n ||
		int(binary.LittleEndian.Uint32(trailer[40:])) != size || binary.LittleEndian.Uint64(trailer[48:]) != xxh3.Hash(block) {
		return nil, fmt.Errorf("block %d of shard %d of %s is corrupt", n, loc.Index, loc.Data)
	}
	return block, nil
}
