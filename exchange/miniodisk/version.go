package miniodisk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"

	"holdfast/internal/secret"
	"holdfast/seal"
)

// Encryption is the method by which MinIO encrypted a version.
type Encryption int

// The encryption methods.
const (
	Plain Encryption = iota
	SSEC
	SSES3
	SSEKMS
)

// Version is an object version or a delete marker.
type Version struct {
	ID       string // a UUID, or "null"
	Marker   bool
	Modified time.Time
	ETag     string // as clients see it, without quotes
	Size     int64  // of the plaintext
	// Header holds the standard headers, user metadata, storage class, locks and checksum, as in
	// the response to a HEAD request. The checksum of an SSE-C version is encrypted, and is omitted.
	Header                http.Header
	Tags                  string // a URL query string
	Encryption            Encryption
	Compressed, Multipart bool
	Parts                 []Part
	IV, SealedKey         []byte // the encrypted object key
	PartKeys              bool   // each part has a key that is derived from its number
	// Err is the reason why the data cannot be read. It wraps ErrUnsupported or ErrCorrupt.
	Err error

	bucket, name string
	source       *candidate
	managedKey   secret.Text // the object key for SSE-S3 and SSE-KMS
	// maybePlaintext is set if the sizes suggest that the data is not encrypted despite its label.
	maybePlaintext bool
}

// Part is a part of a version. A version from a single request has one part.
type Part struct {
	Number     int
	Size       int64  // of the plaintext
	StoredSize int64  // after compression and encryption
	Checksum   []byte // with the algorithm of the checksum in Version.Header; nil if unknown
}

// ParityCheck selects whether a read compares each stripe with a spare shard. The comparison
// detects misplaced blocks, whose hashes are valid.
type ParityCheck int

// The parity checks.
const (
	NoParity ParityCheck = iota
	ParityIfAvailable
	// ParityRequired fails with ErrUnchecked without a spare shard, unless there is one data shard.
	ParityRequired
)

// ReadOptions holds the options of Version.OpenPart.
type ReadOptions struct {
	Offset   int64             // in the stream that is returned
	Customer *seal.CustomerKey // required for SSE-C, unless Raw is set
	Raw      bool              // return the stored bytes; DARE headers are still checked
	Parity   ParityCheck
}

// compressionPadding divides the length of each compressed stream that is encrypted.
const compressionPadding = 256

func newVersion(bucket, name string, c *candidate, meta metadata, master *MasterKey) *Version {
	v := &Version{ID: c.versionID(), Marker: c.marker, Modified: time.Unix(0, c.modified).UTC(),
		Header: meta.header(), bucket: bucket, name: name, source: c}
	if v.Marker {
		return v
	}
	v.ETag, v.Tags = meta["etag"], meta["x-amz-tagging"]
	v.Compressed = meta.has(internalPrefix + "compression")
	v.Parts = make([]Part, len(c.winner.partNumbers))
	keyErr := v.setEncryption(meta, master)
	sizeErr := v.setParts(meta)
	v.Multipart = v.PartKeys || len(v.Parts) > 1 || strings.Contains(v.ETag, "-")
	v.Err = cmp.Or(c.checkSupported(meta), keyErr, sizeErr)
	return v
}

func (c *candidate) checkSupported(meta metadata) error {
	r := c.winner
	switch compression, compressed := meta[internalPrefix+"compression"]; {
	case meta[internalPrefix+"transition-status"] == "complete":
		return fmt.Errorf("%w: the version is in the remote tier %.80q", ErrUnsupported, meta[internalPrefix+"transition-tier"])
	case compressed && compression != "klauspost/compress/s2":
		return fmt.Errorf("%w: the compression %.80q", ErrUnsupported, compression)
	case r.coding != 1 || r.hashing != 1 || r.stripeSize != stripeSize:
		return fmt.Errorf("%w: erasure code %d with block hash %d and stripes of %d bytes", ErrUnsupported, r.coding, r.hashing, r.stripeSize)
	case len(r.distribution) != len(c.files):
		return fmt.Errorf("%w: %d shards in an erasure set of %d drives", ErrCorrupt, len(r.distribution), len(c.files))
	}
	return nil
}

// setParts derives the sizes from the stored lengths where possible, because the recorded length of
// an upload can be -1.
func (v *Version) setParts(meta metadata) (err error) {
	r := v.source.winner
	for i, stored := range r.storedSizes {
		size := stored
		if v.Encryption != Plain && stored > 0 {
			size = max(0, darePlainSize(stored))
			if stored == r.actualSizes[i] || size == 0 || v.Compressed && size%compressionPadding != 0 {
				v.maybePlaintext = true
			}
		}
		if v.Compressed {
			size = r.actualSizes[i]
			if total, err := strconv.ParseInt(meta[internalPrefix+"actual-size"], 10, 64); err == nil && total >= 0 && len(v.Parts) == 1 {
				size = total
			}
		}
		if size < 0 || size > maxPartSize {
			size, err = 0, fmt.Errorf("%w: part %d has the length %d", ErrCorrupt, r.partNumbers[i], size)
		}
		v.Parts[i].Number, v.Parts[i].Size, v.Parts[i].StoredSize = int(r.partNumbers[i]), size, stored
		v.Size += size
	}
	return err
}

// findPlaintext sets the error of versions that are labeled as encrypted but are not. It reads the
// first package, because the sizes alone are no proof.
func (k *Key) findPlaintext(ctx context.Context) {
	for _, v := range k.Versions {
		if !v.maybePlaintext || v.Err != nil {
			continue
		}
		r, err := v.OpenPart(ctx, 0, ReadOptions{Raw: true})
		if err == nil {
			_, err = r.Read(make([]byte, 1))
			r.Close()
		}
		switch {
		case errors.Is(err, errNotDARE):
			v.Err = fmt.Errorf("%w: the version is labeled as encrypted but holds plaintext, "+
				"which MinIO writes when an SSE-C key is rotated in a versioned bucket", ErrCorrupt)
		case errors.Is(err, ErrCorrupt):
			v.Err = err
		case err != nil && err != io.EOF:
			k.Err = preferRetry(k.Err, err)
		}
	}
}

// OpenPart returns a reader of Parts[index], from the offset to the end of the part. The context
// applies to all reads. A compressed part is decoded from its start.
func (v *Version) OpenPart(ctx context.Context, index int, opts ReadOptions) (io.ReadCloser, error) {
	if v.Err != nil {
		return nil, v.Err
	}
	if index < 0 || index >= len(v.Parts) {
		return nil, fmt.Errorf("miniodisk: the part index must be below %d, got %d", len(v.Parts), index)
	}
	part, decompress := v.Parts[index], v.Compressed && !opts.Raw
	size, offset := part.Size, opts.Offset
	if opts.Raw {
		size = part.StoredSize
	}
	if offset < 0 || offset > size {
		return nil, fmt.Errorf("miniodisk: the offset must be between 0 and %d, got %d", size, offset)
	}
	if decompress {
		offset = 0
	}
	stored := func(offset int64) io.Reader { return v.source.openStripes(ctx, index, offset, opts.Parity) }
	var r io.Reader
	switch {
	case v.Encryption == Plain:
		r = stored(offset)
	case opts.Raw:
		r = openDARE(stored, part.StoredSize, offset, nil)
	default:
		key, err := v.partKey(part.Number, opts.Customer)
		if err != nil {
			return nil, err
		}
		r = openDARE(stored, part.StoredSize, offset, key)
	}
	if decompress {
		r = openS2(r, size, opts.Offset)
	}
	return io.NopCloser(r), nil
}

// chunkReader concatenates the chunks that next returns. A chunk is valid until the following call.
type chunkReader struct {
	next  func() ([]byte, error)
	skip  int64 // the number of bytes to discard at the start
	chunk []byte
	err   error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.chunk) == 0 && r.err == nil {
		r.chunk, r.err = r.next()
		n := min(r.skip, int64(len(r.chunk)))
		r.chunk, r.skip = r.chunk[n:], r.skip-n
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// openS2 decompresses a stream that must hold exactly size bytes.
func openS2(compressed io.Reader, size, offset int64) io.Reader {
	buf := make([]byte, min(size+1, 64<<10))
	r, remaining := s2.NewReader(compressed, s2.ReaderAllocBlock(max(len(buf), 1<<10))), size
	return &chunkReader{skip: offset, next: func() ([]byte, error) {
		n, err := r.Read(buf)
		switch remaining -= int64(n); {
		case remaining < 0 || err == io.EOF && remaining > 0:
			err = fmt.Errorf("%w: the compressed part does not hold %d bytes", ErrCorrupt, size)
		case errors.Is(err, s2.ErrCorrupt) || errors.Is(err, s2.ErrCRC) || errors.Is(err, s2.ErrUnsupported) || errors.Is(err, s2.ErrTooLarge):
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		return buf[:n], err
	}}
}
