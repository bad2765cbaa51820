// Package id defines Holdfast's random 128-bit identifiers. Each kind has its own type, so that a
// drive ID cannot be passed as a bucket ID. The text form is 32 lower-case hexadecimal digits. The
// zero value means "none".
package id

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"
)

// Size is the length of every identifier in bytes.
const Size = 16

// Identifier types. IDs are generated randomly and never reused.
type (
	// Cluster identifies a Holdfast cluster.
	Cluster [Size]byte
	// Node identifies a server process in a cluster.
	Node [Size]byte
	// Drive identifies a data directory. A wiped drive gets a new ID.
	Drive [Size]byte
	// Bucket identifies a bucket. A bucket that is deleted and recreated gets a new ID.
	Bucket [Size]byte
	// Data identifies a sequence of erasure-coded stripes. A data ID and a shard index together
	// identify a shard. The first four bytes are the number of the owning group (see NewData). They
	// are followed by a timestamp and by random bytes. In the name of a shard, the first two bytes
	// hold a generation instead of zeros (see WithGeneration).
	Data [Size]byte
	// Version identifies an object version.
	Version [Size]byte
	// Upload identifies a multipart upload. It starts with a timestamp (see NewUpload). The rest is
	// random.
	Upload [Size]byte
)

// ErrInvalid is returned for input that is not a valid identifier.
var ErrInvalid = errors.New("id: invalid 16-byte identifier")

// Random generates an identifier from rand, which should be crypto/rand.Reader except in tests.
func Random[T ~[Size]byte](rand io.Reader) (T, error) {
	var t T
	b := [Size]byte(t)
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return t, fmt.Errorf("id: read random bytes: %w", err)
	}
	return T(b), nil
}

// dataTickMs is the unit of the timestamp in a data ID, in milliseconds. The 32-bit timestamp wraps
// around every 199 days, so in the long run it prevents collisions as effectively as random bits.
const dataTickMs = 4

// NewData generates a data ID that embeds the number of its metadata group. This makes it possible
// to find the group that owns a shard without knowing the bucket or key.
//
// The group is followed by a timestamp, so data with adjacent IDs was written at about the same
// time and is close together on disk. This is only a hint: the timestamp wraps around, and releases
// up to 0.3.0 put random bytes there. Do not assume that data IDs are evenly distributed.
func NewData(group uint32, now time.Time, rand io.Reader) (Data, error) {
	d, err := Random[Data](rand)
	if err != nil {
		return d, err
	}
	binary.BigEndian.PutUint32(d[:4], group)
	binary.BigEndian.PutUint32(d[4:8], uint32(now.UnixMilli()/dataTickMs))
	return d, nil
}

// Group returns the number of the metadata group that owns the data.
func (d Data) Group() uint32 { return uint32(binary.BigEndian.Uint16(d[2:4])) }

// MaxGeneration is the highest valid generation. The next value is reserved for Data.Superseded.
const MaxGeneration = 1<<16 - 2

// WithGeneration returns the ID under which drives store one generation of the data's shards.
// Re-encoding writes a new generation, so the old and the new shards can share a drive. For
// generation 0, the result is the data ID itself.
func (d Data) WithGeneration(generation uint16) Data {
	binary.BigEndian.PutUint16(d[:2], generation)
	return d
}

// Generation returns the generation stored in d. See WithGeneration.
func (d Data) Generation() uint16 { return binary.BigEndian.Uint16(d[:2]) }

// Base returns d without its generation, which is the ID used in metadata records. It reverses
// WithGeneration and Superseded.
func (d Data) Base() Data { return d.WithGeneration(0) }

// Superseded returns the ID of the garbage record for a generation that was replaced by
// re-encoding. The result always differs from the base ID, because the base ID identifies the
// garbage record of deleted data.
func (d Data) Superseded(generation uint16) Data { return d.WithGeneration(generation + 1) }

// CompareWriteOrder compares two data IDs regardless of their groups. The result approximates the
// order in which the data was written (see NewData).
func CompareWriteOrder(a, b Data) int { return bytes.Compare(a[4:], b[4:]) }

// uploadTimeLen is the length in bytes of the timestamp in an upload ID. Seven bytes are enough
// until the year 4253.
const uploadTimeLen = 7

// NewUpload generates the ID of an upload that starts at the given time. The ID begins with the
// Unix time in microseconds, so that IDs sort by start time. This matters because uploads are
// stored in ID order, and S3 lists the uploads of a key by start time.
func NewUpload(now time.Time, rand io.Reader) (Upload, error) {
	u, err := Random[Upload](rand)
	if err != nil {
		return u, err
	}
	t := binary.BigEndian.AppendUint64(nil, uint64(max(now.UnixMicro(), 0)))
	copy(u[:uploadTimeLen], t[len(t)-uploadTimeLen:])
	return u, nil
}

// FromBytes converts 16 bytes to an identifier.
func FromBytes[T ~[Size]byte](b []byte) (T, error) {
	var t T
	if len(b) != Size {
		return t, fmt.Errorf("%w (got %d bytes)", ErrInvalid, len(b))
	}
	return T([Size]byte(b)), nil
}

// Parse parses an identifier from 32 hexadecimal digits.
func Parse[T ~[Size]byte](s string) (T, error) {
	var t T
	if len(s) != 2*Size {
		return t, ErrInvalid
	}
	var b [Size]byte
	if _, err := hex.Decode(b[:], []byte(s)); err != nil {
		return t, ErrInvalid
	}
	return T(b), nil
}

func (c Cluster) String() string { return hex.EncodeToString(c[:]) }
func (n Node) String() string    { return hex.EncodeToString(n[:]) }
func (d Drive) String() string   { return hex.EncodeToString(d[:]) }
func (b Bucket) String() string  { return hex.EncodeToString(b[:]) }
func (d Data) String() string    { return hex.EncodeToString(d[:]) }
func (v Version) String() string { return hex.EncodeToString(v[:]) }
func (u Upload) String() string  { return hex.EncodeToString(u[:]) }

// LogValue implements slog.LogValuer, so that the ID is logged in hexadecimal.
func (c Cluster) LogValue() slog.Value { return slog.StringValue(c.String()) }

// LogValue implements slog.LogValuer.
func (n Node) LogValue() slog.Value { return slog.StringValue(n.String()) }

// LogValue implements slog.LogValuer.
func (d Drive) LogValue() slog.Value { return slog.StringValue(d.String()) }

// LogValue implements slog.LogValuer.
func (b Bucket) LogValue() slog.Value { return slog.StringValue(b.String()) }

// LogValue implements slog.LogValuer.
func (d Data) LogValue() slog.Value { return slog.StringValue(d.String()) }

// IsZero reports whether the identifier is unset.
func (c Cluster) IsZero() bool { return c == Cluster{} }

// IsZero reports whether the identifier is unset.
func (d Drive) IsZero() bool { return d == Drive{} }

// IsZero reports whether the identifier is unset.
func (b Bucket) IsZero() bool { return b == Bucket{} }

// IsZero reports whether the identifier is unset.
func (d Data) IsZero() bool { return d == Data{} }

// IsZero reports whether the identifier is unset.
func (v Version) IsZero() bool { return v == Version{} }
