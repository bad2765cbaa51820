package rescue

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
	"holdfast/rescue/history"
	"holdfast/seal"
)

// maxModifiedMs is the latest time that the version list can encode: the end of the year 9999, in
// Unix milliseconds. Stored timestamps can exceed it, because if a replicated version has this
// timestamp, the next version of the same key gets a later one.
const maxModifiedMs = 253_402_300_799_999

// State is the outcome of rescuing a version. The package comment describes each state.
type State string

// Possible values of State.
const (
	Recovered   State = "came"
	Sealed      State = "sealed"
	Damaged     State = "damaged"
	Lost        State = "lost"
	NotImported State = "elsewhere"
	Deleted     State = "deleted"
	Refused     State = "refused"
)

// Entry describes one version in the version list. Its JSON form is documented in docs/recover/rescue.md.
type Entry struct {
	State  State  `json:"state"`
	Reason string `json:"reason,omitempty"`
	File   string `json:"file,omitempty"` // relative to the target directory

	Bucket       string            `json:"bucket"`
	Key          string            `json:"key"`
	Version      string            `json:"version"` // "null" for the null version
	Newest       bool              `json:"newest,omitempty"`
	Newer        int               `json:"newer_versions,omitempty"` // number of newer versions of the key
	DeleteMarker bool              `json:"delete_marker,omitempty"`
	Modified     time.Time         `json:"modified"`
	Size         uint64            `json:"size"`
	ETag         string            `json:"etag,omitempty"`
	Parts        []uint64          `json:"parts,omitempty"` // part sizes of a multipart upload, in bytes
	Headers      map[string]string `json:"headers,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	Tags         string            `json:"tags,omitempty"` // in x-amz-tagging format
	LockMode     string            `json:"lock_mode,omitempty"`
	LockUntil    time.Time         `json:"lock_until,omitzero"`
	LegalHold    bool              `json:"legal_hold,omitempty"`
	StorageClass string            `json:"storage_class,omitempty"`
	Encryption   string            `json:"encryption,omitempty"`   // SSE-C, SSE-S3 or SSE-KMS
	KeyID        string            `json:"key_id,omitempty"`       // SSE-KMS only
	RewrappedMs  int64             `json:"rewrapped_ms,omitempty"` // SSE-C only: time of the last key rotation
	Checksum     string            `json:"checksum,omitempty"`     // algorithm, type and value
	// Record is the encoded metapb.Manifest if the version is in the Sealed state. Decrypting the
	// file later requires both the manifest and the encryption key.
	Record   []byte `json:"record,omitempty"`
	BucketID string `json:"bucket_id,omitempty"` // set only together with Record

	movedOlderFile bool // saving this version renamed an older version's file
}

// nullVersion is the ID of a version that was written while versioning was not enabled.
const nullVersion = "null"

// version is an object version to be rescued.
type version struct {
	bucketID       id.Bucket
	bucket         *metapb.Bucket // a placeholder if the bucket's metadata is lost
	originalBucket string         // the name of the bucket in the cluster, if it differs
	key            string
	manifest       *metapb.Manifest
	group          *history.Group // the state in which the version was found
	newest         bool
	newerVersions  int               // number of newer versions of the key
	customerKey    *seal.CustomerKey // the SSE-C key that unwrapped objectKey
	objectKey      *seal.ObjectKey
}

func (v *version) id() string {
	if v.manifest.NullVersion {
		return nullVersion
	}
	return fmt.Sprintf("%x", v.manifest.VersionId)
}

func (v *version) toEntry() Entry {
	m := v.manifest
	e := Entry{
		Bucket: v.bucket.Name, Key: v.key, Version: v.id(), Newest: v.newest, Newer: v.newerVersions, DeleteMarker: m.DeleteMarker, Modified: time.UnixMilli(min(m.ModifiedMs, maxModifiedMs)).UTC(),
		Size: m.Size, ETag: m.Etag, Headers: m.Headers, Metadata: m.Metadata, Tags: m.Tags, LegalHold: m.LegalHold, StorageClass: m.StorageClass,
	}
	if m.Multipart {
		for _, p := range m.Parts {
			e.Parts = append(e.Parts, p.Size)
		}
	}
	if r := m.Retention; r.GetMode() != metapb.Retention_NONE {
		e.LockMode, e.LockUntil = r.Mode.String(), time.UnixMilli(r.UntilMs).UTC()
	}
	if env := m.Envelope; env != nil {
		switch seal.Method(env.Method) {
		case seal.SSES3:
			e.Encryption = "SSE-S3"
		case seal.SSEKMS:
			e.Encryption, e.KeyID = "SSE-KMS", env.KmsKeyId
		default:
			e.Encryption, e.RewrappedMs = "SSE-C", env.RewrappedMs
		}
	}
	if sum := v.checksum(); len(sum) > 0 {
		e.Checksum = fmt.Sprintf("%s %s %s", m.Checksum.Algorithm, cmp.Or(m.Checksum.Type, metapb.Checksum_FULL_OBJECT), base64.StdEncoding.EncodeToString(sum))
	}
	return e
}

// checksumLabel is the label used to encrypt the checksum of an encrypted object.
const checksumLabel = "checksum"

// checksum returns the version's checksum, or nil if the checksum is missing or cannot be
// decrypted.
func (v *version) checksum() []byte {
	c := v.manifest.Checksum
	if c == nil || len(c.Sealed) == 0 {
		return c.GetValue()
	}
	if v.objectKey == nil {
		return nil
	}
	sum, err := v.objectKey.OpenSmall(checksumLabel, c.Sealed)
	if err != nil {
		return nil
	}
	return sum
}
