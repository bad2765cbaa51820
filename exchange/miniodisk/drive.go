package miniodisk

import (
	"context"
	"errors"
)

var (
	// ErrUnavailable means that too many drives are offline. A retry can succeed.
	ErrUnavailable = errors.New("too few of MinIO's drives are available")
	// ErrCorrupt means that MinIO's files are damaged, unreadable or inconsistent.
	ErrCorrupt = errors.New("damaged MinIO data")
	// ErrUnsupported means that the data needs a format, a service or a key that is not available.
	ErrUnsupported = errors.New("unsupported MinIO data")
	// ErrUnchecked means that a read with ParityRequired found no spare shard.
	ErrUnchecked = errors.New("no spare shard is available to check MinIO's data")
)

const (
	// SystemBucket holds MinIO's users and settings. Volume.Walk and Volume.Lookup accept it.
	SystemBucket = ".minio.sys"
	// MaxRead is the maximum length of a Drive.ReadAt, which must fit in one message.
	MaxRead = 4 << 20
	// MaxMeta is the maximum length of Entry.Meta. It is enough for about 100,000 versions.
	MaxMeta = 64 << 20
)

// Drive is one of MinIO's drives, on this node or on a peer. Paths are slash-separated and relative
// to the drive, and must be inside a bucket or SystemBucket. Implementations are safe for
// concurrent use. A call to a hung drive can outlast its context.
type Drive interface {
	// Name identifies the drive in messages.
	Name() string
	// Describe returns the drive's format and state.
	Describe(ctx context.Context) (DriveInfo, error)
	// Walk calls fn, in S3 order, for each key that has the prefix and is greater than after. It
	// returns the first error of fn. A bucket that does not exist has no keys.
	Walk(ctx context.Context, bucket, prefix, after string, fn func(Entry) error) error
	// ReadAt returns n bytes of a file, or fewer at its end. It returns fs.ErrNotExist only if the
	// drive is present and has no such file.
	ReadAt(ctx context.Context, path string, off int64, n int) ([]byte, error)
	// Retire atomically and durably changes format.json so that MinIO rejects it. It is idempotent.
	Retire(ctx context.Context) error
	// RemoveKey deletes the part files that a key's xl.meta references, then xl.meta, and then the
	// empty directories below the bucket. The drive must be retired. It is idempotent.
	RemoveKey(ctx context.Context, bucket, key string) error
}

// DriveInfo describes a drive.
type DriveInfo struct {
	Format  []byte   `json:"format"`            // the content of format.json
	Healing bool     `json:"healing,omitempty"` // MinIO had not finished refilling the drive
	Buckets []string `json:"buckets,omitempty"`
	Mark    string   `json:"mark"` // changes when MinIO runs on the drive
}

// Entry is one drive's metadata of a key.
type Entry struct {
	Key string
	// Meta is the content of xl.meta, without the inline shards. The receiver may keep it.
	Meta []byte
	// Problem is the reason why the key cannot be read. If the key ends in a slash, the problem may
	// also hide other keys with that prefix.
	Problem string
}
