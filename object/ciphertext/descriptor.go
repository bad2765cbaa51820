package ciphertext

import (
	"encoding/base64"
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Header is the HTTP header that requests or carries a descriptor outside of replication.
const Header = "X-Holdfast-Ciphertext"

// Values of Header other than a descriptor.
const (
	// Query requests the ciphertext in GetObject and HeadObject. In ListBuckets, it queries whether
	// the caller may upload ciphertext, and the response is Accepted or Refused.
	Query = "?"
	// Accepted means that the caller may upload ciphertext. In the response to an upload, it means
	// that the version is complete. For an incomplete version, the header instead holds the
	// position of the first missing part.
	Accepted = "done"
	// Refused means that the caller may not upload ciphertext.
	Refused = "refused"
)

const (
	// maxParts and maxPartSize are S3's limits for multipart uploads.
	maxParts    = 10_000
	maxPartSize = 5 << 30
	// maxPieces is the maximum number of stored parts in a non-multipart object. An object uploaded
	// with a browser form can have two.
	maxPieces = 2
	// maxChecksumRecord is the maximum size of an encoded checksum. A sealed SHA-512 and a sealed
	// CRC need 140 bytes.
	maxChecksumRecord = 200
)

// Descriptor holds the encryption-dependent metadata of an SSE-C version, excluding the part
// records. See the package documentation for the fields.
type Descriptor struct {
	Version     id.Version
	Bucket      id.Bucket
	Envelope    seal.Envelope
	RewrappedMs int64
	KeyName     string
	Stream      []byte
	ETag        string
	Size        int64
	Checksum    *metapb.Checksum
	Multipart   bool
	Parts       int
	Skipped     int
}

type descriptorJSON struct {
	Format      uint32 `json:"format"`
	Version     string `json:"version"`
	Bucket      string `json:"bucket"`
	Salt        []byte `json:"salt"`
	WrappedKey  []byte `json:"wrapped_key"`
	Commitment  []byte `json:"commitment"`
	MinIOIV     []byte `json:"minio_iv,omitempty"`
	MinIOBucket string `json:"minio_bucket,omitempty"`
	RewrappedMs int64  `json:"rewrapped_ms,omitempty"`
	KeyName     string `json:"key_name,omitempty"`
	Stream      []byte `json:"stream"`
	ETag        string `json:"etag"`
	Size        int64  `json:"size"`
	Checksum    []byte `json:"checksum,omitempty"`
	Multipart   bool   `json:"multipart,omitempty"`
	Parts       int    `json:"parts"`
	Skipped     int    `json:"skipped,omitempty"`
}

// Envelope converts a stored SSE-C envelope to the form that package seal uses.
func Envelope(env *metapb.Envelope) seal.Envelope {
	return seal.Envelope{Version: env.Version, Salt: env.Salt, WrappedKey: env.WrappedKey, Commitment: env.Commitment,
		OriginBucket: env.OriginBucket, BindingTag: env.BindingTag, MinIOIV: env.MinioIv, MinIOBucket: env.MinioBucket}
}

// StoredEnvelope is the inverse of Envelope.
func StoredEnvelope(e seal.Envelope) *metapb.Envelope {
	return &metapb.Envelope{Version: e.Version, Salt: e.Salt, WrappedKey: e.WrappedKey, Commitment: e.Commitment,
		OriginBucket: e.OriginBucket, BindingTag: e.BindingTag, MinioIv: e.MinIOIV, MinioBucket: e.MinIOBucket}
}

// Describe returns the descriptor of the SSE-C version with manifest m and binding b. The manifest
// must include its parts. The caller must verify the binding tag first. Otherwise the receiver
// would accept an envelope that had been moved to this version from elsewhere.
func Describe(m *metapb.Manifest, b seal.Binding) (*Descriptor, error) {
	envelope, origin, err := Envelope(m.Envelope).Original(b)
	if err != nil {
		return nil, err
	}
	if len(m.Parts) == 0 {
		return nil, kind.New(kind.Corrupt, "ciphertext: the manifest has no parts")
	}
	return &Descriptor{
		Version: b.Version, Bucket: origin.Bucket, Envelope: envelope, RewrappedMs: m.Envelope.RewrappedMs, KeyName: m.Envelope.KeyName,
		Stream: m.Parts[0].StreamId, ETag: m.Etag, Size: int64(m.Size), Checksum: m.Checksum, Multipart: m.Multipart, Parts: len(m.Parts),
	}, nil
}

// MarshalJSON implements json.Marshaler.
func (d *Descriptor) MarshalJSON() ([]byte, error) {
	checksum, err := proto.Marshal(d.Checksum)
	if err != nil {
		return nil, err
	}
	return json.Marshal(descriptorJSON{
		Format: d.Envelope.Version, Version: d.Version.String(), Bucket: d.Bucket.String(),
		Salt: d.Envelope.Salt, WrappedKey: d.Envelope.WrappedKey, Commitment: d.Envelope.Commitment,
		MinIOIV: d.Envelope.MinIOIV, MinIOBucket: d.Envelope.MinIOBucket,
		RewrappedMs: d.RewrappedMs, KeyName: d.KeyName, Stream: d.Stream, ETag: d.ETag, Size: d.Size,
		Checksum: checksum, Multipart: d.Multipart, Parts: d.Parts, Skipped: d.Skipped,
	})
}

// UnmarshalJSON implements json.Unmarshaler. It returns kind.InvalidArgument for an invalid
// descriptor.
func (d *Descriptor) UnmarshalJSON(text []byte) error {
	var j descriptorJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return errInvalid("malformed JSON")
	}
	*d = Descriptor{
		Envelope: seal.Envelope{Version: j.Format, Salt: j.Salt, WrappedKey: j.WrappedKey, Commitment: j.Commitment,
			MinIOIV: j.MinIOIV, MinIOBucket: j.MinIOBucket},
		RewrappedMs: j.RewrappedMs, KeyName: j.KeyName, Stream: j.Stream, ETag: j.ETag, Size: j.Size,
		Multipart: j.Multipart, Parts: j.Parts, Skipped: j.Skipped,
	}
	var versionErr, bucketErr error
	d.Version, versionErr = id.Parse[id.Version](j.Version)
	d.Bucket, bucketErr = id.Parse[id.Bucket](j.Bucket)
	switch {
	case j.Format != seal.EnvelopeVersion && !d.Envelope.IsMinIO():
		return errInvalid("unknown format %d", j.Format)
	case versionErr != nil || bucketErr != nil || len(d.Stream) != id.Size:
		return errInvalid("malformed version, bucket or stream ID")
	case d.Envelope.Validate() != nil || d.RewrappedMs < 0,
		j.Format == seal.MinIOVersion && d.RewrappedMs > 0: // no rotation results in MinIO's envelope
		return errInvalid("malformed envelope")
	case d.ETag == "" || strings.ContainsFunc(d.ETag, func(c rune) bool { return c <= ' ' || c > '~' || c == '"' }):
		return errInvalid("malformed ETag")
	case d.Size < 0 || d.Parts < 1 || d.Parts > maxParts || d.Skipped < 0 || d.Skipped >= d.Parts,
		!d.Multipart && (d.Parts > maxPieces || d.Skipped > 0 || d.Size > maxPartSize):
		return errInvalid("size or part count out of range")
	case len(j.Checksum) == 0:
		return nil
	}
	d.Checksum = new(metapb.Checksum)
	if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(j.Checksum, d.Checksum) != nil || !isValidChecksum(d.Checksum) {
		return errInvalid("malformed checksum")
	}
	return nil
}

// isValidChecksum reports whether c is within the size limit and has a known algorithm and type.
func isValidChecksum(c *metapb.Checksum) bool {
	return proto.Size(c) <= maxChecksumRecord && metapb.Checksum_Algorithm_name[int32(c.GetAlgorithm())] != "" &&
		metapb.Checksum_Type_name[int32(c.GetType())] != ""
}

// Encode returns the descriptor as a value of Header.
func (d *Descriptor) Encode() (string, error) {
	text, err := d.MarshalJSON()
	return base64.StdEncoding.EncodeToString(text), err
}

// Parse decodes a descriptor that Encode returned.
func Parse(encoded string) (*Descriptor, error) {
	text, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, errInvalid("malformed base64")
	}
	d := new(Descriptor)
	if err := d.UnmarshalJSON(text); err != nil {
		return nil, err
	}
	return d, nil
}

func errInvalid(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, "invalid SSE-C transfer: "+format, args...)
}
