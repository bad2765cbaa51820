package object

import (
	"encoding/base64"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// TestParseReplicaCompatibility pins the wire format, so that later releases can parse what this
// release sends.
func TestParseReplicaCompatibility(t *testing.T) {
	const text = `{"id":"01020304050607080910111213141516","modified_ms":1797849312210,"changed_ms":1797849312476,"etag":"e-3","size":9,"parts":3,"first_part":2,"part_sizes":[3,4],
		"encryption":true,"checksum_algorithm":"CRC32","checksum_type":"FULL_OBJECT","checksum":"AAAAAA==","headers":{"Content-Type":"text/plain"},"metadata":{"a":"b"},
		"tags":"k=v","retention_mode":"GOVERNANCE","retain_until_ms":1797849400000,"legal_hold":true,"of_a_later_version":1}`
	r, err := ParseReplica("b", "k", base64.StdEncoding.EncodeToString([]byte(text)), strings.NewReader("3334444"))
	must(t, err)
	var sizes []int64
	for _, p := range r.Parts {
		body, size, err := p.Open(t.Context())
		must(t, err)
		data, err := io.ReadAll(body)
		must(t, err)
		if int64(len(data)) != size {
			t.Errorf("part %d has %d bytes of %d", p.Number, len(data), size)
		}
		sizes = append(sizes, int64(p.Number), size)
	}
	if !reflect.DeepEqual(sizes, []int64{2, 3, 3, 4}) {
		t.Errorf("the parts and their sizes are %d", sizes)
	}
	r.Parts = nil
	want := &Replica{First: 2, Count: 3, Changed: time.UnixMilli(1797849312476).UTC(), Adoption: Adoption{
		Bucket: "b", Key: "k", ID: id.Version{1, 2, 3, 4, 5, 6, 7, 8, 9, 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16}, Modified: time.UnixMilli(1797849312210).UTC(), ETag: "e-3", Size: 9, Multipart: true,
		SSE: seal.SSE{Method: seal.SSES3}, Checksum: &ChecksumValue{Algorithm: metapb.Checksum_CRC32, Type: metapb.Checksum_FULL_OBJECT, Value: "AAAAAA=="},
		Attributes: Attributes{Headers: map[string]string{"Content-Type": "text/plain"}, Metadata: map[string]string{"a": "b"}, Tags: "k=v",
			Protection: Protection{LegalHold: true, Retention: &Retention{Mode: metapb.Retention_GOVERNANCE, Until: time.UnixMilli(1797849400000).UTC()}}},
	}}
	if !reflect.DeepEqual(r, want) {
		t.Errorf("parsed as\n%+v, want\n%+v", r, want)
	}
}

// TestMismatchedReplicaPartsAreResent checks that parts that do not add up to the version are
// discarded, so that replication can still succeed.
func TestMismatchedReplicaPartsAreResent(t *testing.T) {
	s := newStore(t)
	_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Versioning: metapb.Versioning_ENABLED.Enum()})
	must(t, err)
	for n, step := range []struct {
		first, size, data string
		want              int
	}{{"1", "4", "xxxx", 2}, {"2", "1", "y", 1}, {"1", "3", "xxx", 2}, {"2", "1", "y", 0}} {
		text := `{"id":"01020304050607080910111213141516","modified_ms":1,"etag":"e-2","size":4,"parts":2,"first_part":` + step.first + `,"part_sizes":[` + step.size + `]}`
		r, err := ParseReplica("b", "k", base64.StdEncoding.EncodeToString([]byte(text)), strings.NewReader(step.data))
		must(t, err)
		if missing, err := s.AcceptReplica(t.Context(), r); err != nil || missing != step.want {
			t.Fatalf("step %d: part %d is missing, want %d; %v", n, missing, step.want, err)
		}
	}
}

// FuzzParseReplica checks that any input is either rejected or yields readable parts.
func FuzzParseReplica(f *testing.F) {
	for _, text := range []string{"{}", `{"id":"01020304050607080910111213141516","modified_ms":1,"size":3}`, `{"id":"01020304050607080910111213141516","modified_ms":1,"size":3,"parts":2,"first_part":1,"part_sizes":[1,-2]}`,
		`{"id":"01020304050607080910111213141516","modified_ms":1,"size":1,"parts":1,"part_sizes":[1]}`} {
		f.Add(base64.StdEncoding.EncodeToString([]byte(text)), "abc")
	}
	f.Fuzz(func(t *testing.T, text, data string) {
		r, err := ParseReplica("b", "k", text, strings.NewReader(data))
		if err != nil {
			return
		}
		if r.Size < 0 || r.Modified.IsZero() || len(r.Parts) > MaxParts {
			t.Fatalf("%+v", r)
		}
		for _, p := range r.Parts {
			body, size, err := p.Open(t.Context())
			if err != nil {
				continue
			}
			if b, err := io.ReadAll(body); err != nil || int64(len(b)) > size || p.Number < 1 {
				t.Fatalf("part %d: %d of %d bytes, %v", p.Number, len(b), size, err)
			}
		}
	})
}
