package object

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// replicaJSON describes a replicated version. It is sent to the other cluster along with the
// version's data.
type replicaJSON struct {
	ID         string `json:"id"`
	Null       bool   `json:"null,omitempty"`
	Marker     bool   `json:"delete_marker,omitempty"`
	ModifiedMs int64  `json:"modified_ms"`
	ChangedMs  int64  `json:"changed_ms,omitempty"`
	ETag       string `json:"etag,omitempty"`
	Size       int64  `json:"size,omitempty"`
	Count      int    `json:"parts,omitempty"` // total number of parts; 0 if not multipart
	First      int    `json:"first_part,omitempty"`
	// Sizes holds the sizes of the parts in this request, starting with part First.
	Sizes        []int64           `json:"part_sizes,omitempty"`
	Encryption   bool              `json:"encryption,omitempty"`
	Algorithm    string            `json:"checksum_algorithm,omitempty"`
	Type         string            `json:"checksum_type,omitempty"`
	Checksum     string            `json:"checksum,omitempty"`
	Headers      map[string]string `json:"headers,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	StorageClass string            `json:"storage_class,omitempty"`
	Tags         string            `json:"tags,omitempty"`
	Mode         string            `json:"retention_mode,omitempty"`
	UntilMs      int64             `json:"retain_until_ms,omitempty"`
	Hold         bool              `json:"legal_hold,omitempty"`
	HoldReleased bool              `json:"legal_hold_released,omitempty"`
	// Ciphertext is set for an SSE-C version. The body then consists of frames.
	Ciphertext *ciphertext.Descriptor `json:"ciphertext,omitempty"`
}

// sealedPrefix starts the description of an SSE-C version. It is not valid base64, so that releases
// up to 0.3.0 reject the version instead of storing its ciphertext as an unencrypted object.
const sealedPrefix = "sse-c:"

// maxTimestampMs is the end of the year 9999 in Unix milliseconds, the latest time that HTTP and
// XML dates can represent.
const maxTimestampMs = 253_402_300_799_999

// EncodeReplica encodes the description of a version for another cluster. totalParts is the
// version's number of parts, or 0 if it is not multipart. The parts slice lists the parts that are
// sent in the same request.
func EncodeReplica(info *Info, totalParts int, parts []PartInfo) (string, error) {
	t := newReplicaJSON(info)
	t.Count = totalParts
	for _, p := range parts {
		t.Sizes = append(t.Sizes, p.Size)
	}
	if len(parts) > 0 {
		t.First = parts[0].Number
	}
	return t.encode()
}

// EncodeSealedReplica is like EncodeReplica, for an SSE-C version that is sent as ciphertext.
func EncodeSealedReplica(info *Info, d *ciphertext.Descriptor) (string, error) {
	t := newReplicaJSON(info)
	t.Ciphertext = d
	text, err := t.encode()
	return sealedPrefix + text, err
}

func newReplicaJSON(info *Info) *replicaJSON {
	t := &replicaJSON{
		ID: info.Identity.String(), Null: info.VersionID == nullVersion || info.VersionID == "", Marker: info.DeleteMarker, ModifiedMs: info.ExactModified.UnixMilli(), ETag: info.ETag, Size: info.Size,
		Encryption: info.SSE.Method != 0, Headers: info.Headers, Metadata: info.Metadata, StorageClass: info.StorageClass, Tags: info.Tags, Hold: info.LegalHold, HoldReleased: info.HoldReleased,
	}
	if !info.Changed.IsZero() {
		t.ChangedMs = info.Changed.UnixMilli()
	}
	if r := info.Retention; r != nil {
		t.Mode, t.UntilMs = r.Mode.String(), r.Until.UnixMilli()
	}
	if c := info.Checksum; c != nil {
		t.Algorithm, t.Type, t.Checksum = c.Algorithm.String(), c.Type.String(), c.Value
	}
	return t
}

func (r *replicaJSON) encode() (string, error) {
	b, err := json.Marshal(r)
	return base64.StdEncoding.EncodeToString(b), err
}

// ParseReplica decodes a description created by EncodeReplica. The body holds the version's data,
// and is nil if none was sent.
func ParseReplica(bucket, key, encoded string, body io.Reader) (*Replica, error) {
	invalid := func(reason string) error {
		return kind.New(kind.InvalidArgument, "invalid replica metadata: %s; check that both clusters run the same release", reason)
	}
	encoded, sealed := strings.CutPrefix(encoded, sealedPrefix)
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, invalid("malformed base64")
	}
	var t replicaJSON
	if err := json.Unmarshal(b, &t); err != nil || sealed != (t.Ciphertext != nil) || sealed && t.Marker {
		return nil, invalid("malformed JSON")
	}
	version, err := id.Parse[id.Version](t.ID)
	if max(t.ModifiedMs, t.ChangedMs, t.UntilMs) > maxTimestampMs || min(t.ChangedMs, t.UntilMs) < 0 || strings.ContainsFunc(t.ETag, func(c rune) bool { return c <= ' ' || c > '~' || c == '"' }) {
		return nil, invalid("timestamp out of range or malformed ETag")
	}
	if err != nil || t.ModifiedMs <= 0 || t.Size < 0 || t.Count < 0 || t.Count > MaxParts {
		return nil, invalid("ID, modification time, size or part count is missing or out of range")
	}
	if n := len(t.Sizes); n > 0 && (t.First < 1 || t.First > t.Count || n > t.Count-t.First+1 || slices.Min(t.Sizes) < 0) {
		return nil, invalid("part numbers or sizes are out of range")
	}
	r := &Replica{First: t.First, Count: t.Count, Adoption: Adoption{
		Bucket: bucket, Key: key, ID: version, Null: t.Null, DeleteMarker: t.Marker, Modified: time.UnixMilli(t.ModifiedMs).UTC(), ETag: t.ETag, Size: t.Size, Multipart: t.Count > 0,
		Attributes: Attributes{Headers: t.Headers, Metadata: t.Metadata, StorageClass: t.StorageClass, Tags: t.Tags, Protection: Protection{LegalHold: t.Hold, HoldReleased: t.HoldReleased}},
	}}
	if t.ChangedMs > 0 {
		r.Changed = time.UnixMilli(t.ChangedMs).UTC()
	}
	if t.Encryption {
		r.SSE = seal.SSE{Method: seal.SSES3}
	}
	if mode := metapb.Retention_Mode(metapb.Retention_Mode_value[t.Mode]); mode != metapb.Retention_NONE {
		r.Retention = &Retention{Mode: mode, Until: time.UnixMilli(t.UntilMs).UTC()}
	}
	if a := metapb.Checksum_Algorithm(metapb.Checksum_Algorithm_value[t.Algorithm]); a != metapb.Checksum_NONE {
		r.Checksum = &ChecksumValue{Algorithm: a, Type: metapb.Checksum_Type(metapb.Checksum_Type_value[t.Type]), Value: t.Checksum}
	}
	if sealed {
		r.Sealed, r.Multipart, r.Checksum = &SealedData{Descriptor: t.Ciphertext, Body: body}, t.Ciphertext.Multipart, nil
		return r, nil
	}
	first, sizes := t.First, t.Sizes
	if !r.Multipart && !t.Marker && (body != nil || t.Size == 0) {
		first, sizes = 1, []int64{t.Size}
	}
	if body == nil {
		body = strings.NewReader("")
	}
	r.Parts = splitIntoParts(body, first, sizes)
	return r, nil
}

// splitIntoParts divides body into parts of the given sizes, numbered from firstNumber. The
// returned parts must be read in order.
func splitIntoParts(body io.Reader, firstNumber int, sizes []int64) []AdoptedPart {
	parts := make([]AdoptedPart, len(sizes))
	for i, n := range sizes {
		parts[i] = AdoptedPart{Number: firstNumber + i, Open: func(context.Context) (io.ReadCloser, int64, error) {
			return io.NopCloser(io.LimitReader(body, n)), n, nil
		}}
	}
	return parts
}
