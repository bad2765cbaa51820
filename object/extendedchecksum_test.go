package object

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// extendedDigests holds the digests of "abc", as computed by hashlib and the xxHash library.
var extendedDigests = map[string]string{
	"MD5":       "900150983cd24fb0d6963f7d28e17f72",
	"SHA512":    "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f",
	"XXHASH64":  "44bc2cf5ad770999",
	"XXHASH3":   "78af5f94892f3950",
	"XXHASH128": "06b05ab6733a618578af5f94892f3950",
}

func forExtendedAlgorithms(t *testing.T, f func(t *testing.T, a metapb.Checksum_Algorithm, digest []byte)) {
	t.Helper()
	for name, text := range extendedDigests {
		t.Run(name, func(t *testing.T) {
			a, ok := metapb.Checksum_Algorithm_value[name]
			if !ok {
				t.Fatal("unknown algorithm")
			}
			digest, err := hex.DecodeString(text)
			must(t, err)
			f(t, metapb.Checksum_Algorithm(a), digest)
		})
	}
}

func TestExtendedChecksumsAreSealedUnderSSEC(t *testing.T) {
	s, key := newStore(t), newCustomerKey(t, 1)
	forExtendedAlgorithms(t, func(t *testing.T, a metapb.Checksum_Algorithm, digest []byte) {
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader([]byte("abc")), Size: 3, Customer: key, Checksum: newChecksumRequest(a)})
		must(t, err)
		_, r, err := s.get(GetRequest{Key: "k", Customer: key})
		must(t, err)
		if want := base64.StdEncoding.EncodeToString(digest); r.Checksum.Algorithm != a || r.Checksum.Value != want {
			t.Errorf("checksum is %+v, want %s", r.Checksum, want)
		}
		m := s.manifest("k")
		if len(m.Checksum.Value) > 0 || len(m.Parts[0].Checksum.GetValue()) > 0 || m.Etag == extendedDigests["MD5"] {
			t.Errorf("the manifest reveals a digest of the plaintext: %v", m)
		}
	})
}

// holdAtLevel makes the engine see the given protocol level, and skips its waits for a higher one.
func (s *testStore) holdAtLevel(level release.Level) {
	now := time.Now()
	s.cfg.Level = func() release.Level { return level }
	s.cfg.Now = func() time.Time { now = now.Add(time.Minute); return now }
}

func TestExtendedChecksumsRequireFinishedUpgrade(t *testing.T) {
	s := newStore(t)
	s.put("source", []byte("abc"), nil)
	upload := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	s.holdAtLevel(release.ExtendedChecksums - 1)
	forExtendedAlgorithms(t, func(t *testing.T, a metapb.Checksum_Algorithm, _ []byte) {
		ctx, errs := t.Context(), map[string]error{}
		put := PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(nil), Checksum: newChecksumRequest(a)}
		_, errs["Put"] = s.Put(ctx, put)
		_, errs["PutWithTail"] = s.PutWithTail(ctx, put, func() ([]byte, error) { return nil, nil })
		_, errs["Copy"] = s.Copy(ctx, CopyRequest{Source: CopySource{Bucket: "b", Key: "source"}, Bucket: "b", Key: "k", ChecksumAlgorithm: a})
		_, errs["CreateUpload"] = s.CreateUpload(ctx, CreateUploadRequest{Bucket: "b", Key: "k", ChecksumAlgorithm: a, ChecksumType: metapb.Checksum_COMPOSITE})
		_, errs["PutPart"] = s.PutPart(ctx, PartRequest{Bucket: "b", Key: "k", UploadID: upload, Number: 1, Body: put.Body, Checksum: put.Checksum})
		for op, err := range errs {
			if !kind.Is(err, kind.NotImplemented) {
				t.Errorf("%s: %v", op, err)
			}
		}
	})
}

func TestAdoptKeepsExtendedChecksumOnlyIfUsable(t *testing.T) {
	sha512 := metapb.Checksum_Algorithm(metapb.Checksum_Algorithm_value["SHA512"])
	digest, err := hex.DecodeString(extendedDigests["SHA512"])
	must(t, err)
	for _, c := range []struct {
		name      string
		level     release.Level
		multipart bool
		want      metapb.Checksum_Algorithm
	}{
		{"upgrade finished", release.ExtendedChecksums, false, sha512},
		{"upgrade in progress", release.ExtendedChecksums - 1, false, metapb.Checksum_CRC64NVME},
		{"full-object hash of a multipart object", release.ExtendedChecksums, true, metapb.Checksum_CRC64NVME},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStore(t)
			s.enableVersioning()
			s.cfg.Level = func() release.Level { return c.level }
			a := newTestAdoption(1, []byte("abc"))
			a.Multipart, a.VerifyETag = c.multipart, false
			a.Checksum = &ChecksumValue{Algorithm: sha512, Type: metapb.Checksum_FULL_OBJECT, Value: base64.StdEncoding.EncodeToString(digest)}
			must(t, s.Adopt(t.Context(), a))
			if got := s.manifest("k").Checksum.GetAlgorithm(); got != c.want {
				t.Errorf("stored algorithm is %s, want %s", got, c.want)
			}
		})
	}
}
