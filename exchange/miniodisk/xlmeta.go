package miniodisk

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/tinylib/msgp/msgp"
)

const (
	// metaSignature starts an xl.meta of version 1.3.
	metaSignature = "XL2 \x01\x00\x03\x00"
	// metaChecksumSize is the length of the checksum after the records, which has a fixed width.
	metaChecksumSize = 5
	// maxVersions limits the memory for one key.
	maxVersions = 200_000
	// maxParts and maxPartSize are MinIO's limits, with a margin for encryption. They prevent
	// overflows.
	maxParts    = 10_000
	maxPartSize = 8 << 40
	stripeSize  = 1 << 20

	typeObject, typeMarker = 1, 2
)

type uuid [16]byte

func (u uuid) String() string {
	h := hex.EncodeToString(u[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// writeID identifies the write that created a record. Shards of different writes are never
// combined.
type writeID struct {
	id, dataDir              uuid
	modified                 int64 // in nanoseconds since 1970
	marker                   bool
	dataShards, parityShards int64
}

// record is one drive's description of a version. It omits EcIndex, which is wrong after an object
// has been copied onto itself.
type record struct {
	writeID
	coding, hashing, stripeSize, size     int64
	distribution                          []int64 // the shard number, from 1, of each drive
	partNumbers, storedSizes, actualSizes []int64
	userMeta, systemMeta                  []byte // MessagePack maps
	metaDigest                            uint64 // see decodeMetadata
}

func (w *writeID) versionID() string {
	if w.id == (uuid{}) {
		return "null"
	}
	return w.id.String()
}

func (r *record) partPath(keyDir string, index int) string {
	return keyDir + "/" + r.dataDir.String() + "/part." + strconv.FormatInt(r.partNumbers[index], 10)
}

// metaLength returns the length of an xl.meta without its inline shards, given its first bytes.
func metaLength(head []byte) (int, error) {
	rest, ok := bytes.CutPrefix(head, []byte(metaSignature))
	switch {
	case ok:
	case bytes.HasPrefix(head, []byte("{")):
		return 0, fmt.Errorf("%w: the xl.json format of releases before mid-2020", ErrUnsupported)
	case bytes.HasPrefix(head, []byte("XL2 1   ")):
		return 0, fmt.Errorf("%w: xl.meta version 1.0", ErrUnsupported)
	case bytes.HasPrefix(head, []byte("XL2 ")) && len(head) >= len(metaSignature):
		return 0, fmt.Errorf("%w: xl.meta version %d.%d", ErrUnsupported, binary.LittleEndian.Uint16(head[4:]), binary.LittleEndian.Uint16(head[6:]))
	default:
		return 0, fmt.Errorf("%w: xl.meta has no valid signature", ErrCorrupt)
	}
	size, rest, err := msgp.ReadBytesHeader(rest)
	if err != nil {
		return 0, fmt.Errorf("%w: xl.meta: %w", ErrCorrupt, err)
	}
	n := int64(len(head)-len(rest)) + int64(size) + metaChecksumSize
	if n > MaxMeta {
		return 0, fmt.Errorf("%w: xl.meta has %d bytes of records, and the limit is %d", ErrUnsupported, n, MaxMeta)
	}
	return int(n), nil
}

// readMeta reads the first n bytes of an xl.meta, and more if the records are longer. It reports
// whether it reached the end of the file. Invalid content is left for parseMeta to reject.
func readMeta(readAt func(off int64, n int) ([]byte, error), n int) (head []byte, whole bool, err error) {
	head, err = readAt(0, n)
	length, _ := metaLength(head)
	for whole = len(head) < n; err == nil && !whole && len(head) < length; {
		var more []byte
		n = min(length-len(head), MaxRead)
		more, err = readAt(int64(len(head)), n)
		head, whole = append(head, more...), len(more) < n
	}
	return head, whole, err
}

// parseMeta returns the records of an xl.meta, newest first. They refer to the memory of meta.
func parseMeta(meta []byte) ([]*record, error) {
	if _, err := metaLength(meta); err != nil {
		return nil, err
	}
	d := decoder{rest: meta[len(metaSignature):]}
	body := d.bytes()
	if checksum := d.int(); d.err != nil || checksum != int64(uint32(xxhash.Sum64(body))) {
		return nil, fmt.Errorf("%w: xl.meta is truncated or has a wrong checksum", ErrCorrupt)
	}
	d = decoder{rest: body}
	summaryFormat, recordFormat, count := d.int(), d.int(), d.int()
	if summaryFormat < 2 || summaryFormat > 3 || recordFormat < 2 || recordFormat > 3 {
		return nil, fmt.Errorf("%w: xl.meta 1.3 with summary format %d and record format %d", ErrUnsupported, summaryFormat, recordFormat)
	}
	if count < 0 || count > maxVersions {
		return nil, fmt.Errorf("%w: xl.meta has %d versions, and the limit is %d", ErrUnsupported, count, maxVersions)
	}
	var records []*record
	for range count {
		d.bytes() // the summary
		r, err := parseRecord(d.bytes())
		if err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	if d.err != nil || len(d.rest) > 0 {
		return nil, fmt.Errorf("%w: xl.meta has a wrong number of records", ErrCorrupt)
	}
	return records, nil
}

func parseRecord(encoded []byte) (*record, error) {
	d, r := &decoder{rest: encoded}, &record{}
	var recordType int64
	for name := range d.fields() {
		switch string(name) {
		case "Type":
			recordType = d.int()
		case "V2Obj", "DelObj":
			r.decodeFields(d)
		default:
			d.skip()
		}
	}
	r.marker = recordType == typeMarker
	switch {
	case d.err != nil:
		return nil, fmt.Errorf("%w: a record of xl.meta: %w", ErrCorrupt, d.err)
	case recordType != typeObject && !r.marker:
		return nil, fmt.Errorf("%w: xl.meta has a record of type %d (type 3 is the xl.json format)", ErrUnsupported, recordType)
	case !r.marker && !(r.validShards() && r.validParts()):
		return nil, fmt.Errorf("%w: version %s has invalid shard numbers or parts", ErrCorrupt, r.versionID())
	}
	return r, nil
}

func (r *record) decodeFields(d *decoder) {
	for name := range d.fields() {
		switch string(name) {
		case "ID":
			r.id = d.uuid()
		case "DDir":
			r.dataDir = d.uuid()
		case "MTime":
			r.modified = d.int()
		case "EcAlgo":
			r.coding = d.int()
		case "CSumAlgo":
			r.hashing = d.int()
		case "EcM":
			r.dataShards = d.int()
		case "EcN":
			r.parityShards = d.int()
		case "EcBSize":
			r.stripeSize = d.int()
		case "EcDist":
			r.distribution = d.ints(maxSetSize)
		case "PartNums":
			r.partNumbers = d.ints(maxParts)
		case "PartSizes":
			r.storedSizes = d.ints(maxParts)
		case "PartASizes":
			r.actualSizes = d.ints(maxParts)
		case "Size":
			r.size = d.int()
		case "MetaUsr":
			r.userMeta = r.decodeMetadata(d)
		case "MetaSys":
			r.systemMeta = r.decodeMetadata(d)
		default:
			d.skip()
		}
	}
}

func (r *record) validShards() bool {
	for i := range r.distribution {
		if !slices.Contains(r.distribution, int64(i+1)) {
			return false
		}
	}
	return r.dataShards > 0 && r.parityShards >= 0 && r.dataShards+r.parityShards == int64(len(r.distribution))
}

func (r *record) validParts() bool {
	if len(r.storedSizes) != len(r.partNumbers) || len(r.actualSizes) != len(r.partNumbers) {
		return false
	}
	var previous, total int64
	for i, number := range r.partNumbers {
		if number <= previous || number > maxParts || r.storedSizes[i] < 0 || max(r.storedSizes[i], r.actualSizes[i]) > maxPartSize {
			return false
		}
		previous, total = number, total+r.storedSizes[i]
	}
	return total == r.size
}
