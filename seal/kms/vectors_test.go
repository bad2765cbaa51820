package kms_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/secret"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// `go test ./seal/kms -update` regenerates testdata. Any difference means that the format has
// changed.
var update = flag.Bool("update", false, "regenerate the files in testdata")

type hexBytes []byte

func (h hexBytes) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString(h)), nil }

func (h *hexBytes) UnmarshalText(b []byte) (err error) {
	*h, err = hex.DecodeString(string(b))
	return err
}

type vector struct {
	Name    string   `json:"name"`
	Secret  hexBytes `json:"cluster_secret"`
	Record  hexBytes `json:"record"` // record of the master key KeyID
	KeyID   string   `json:"key_id"`
	Blob    hexBytes `json:"blob"`
	Context hexBytes `json:"context"` // canonical encoding, as passed to the KMS
	// Proof is HKDF-SHA256(data key, no salt, LP("test"), 32). It stands in for the data key, which
	// package kms never exposes.
	Proof hexBytes `json:"proof,omitempty"`
	Error string   `json:"error,omitempty"`
}

func makeVectors(t *testing.T) []vector {
	raw := seededBytes("cluster", secret.Size)
	makeOne := func(name, key string, rotations int, c seal.Context) vector {
		store := newMemStore()
		k := newTestKMS(t, store, newFakeClock(), "vector "+name)
		noError(t, k.Create(t.Context(), key))
		for range rotations {
			noError(t, k.Rotate(t.Context(), key))
		}
		d := mustGenerate(t, k, key, c)
		proof, err := d.Key.Derive(nil, 32, "test")
		noError(t, err)
		return vector{Name: name, Secret: raw, Record: store.get(key), KeyID: key, Blob: d.Blob, Context: c.Canonical(), Proof: proof}
	}
	a := makeOne("one version", "payroll", 0, contextA)
	b := makeOne("rotated twice", "team-a/photos", 2, seal.Context{"aws:s3:arn": "arn:aws:s3:::photos"})
	out := []vector{a, b, makeOne("no context", kms.KeyS3, 0, nil)}
	bad := func(name, code string, change func(*vector)) {
		v := b
		v.Record, v.Blob, v.Context = bytes.Clone(b.Record), bytes.Clone(b.Blob), bytes.Clone(b.Context)
		change(&v)
		v.Name, v.Error, v.Proof = name, code, nil
		out = append(out, v)
	}
	internal, state := string(kms.Internal), string(kms.InvalidState)
	bad("another cluster secret", state, func(v *vector) { v.Secret = seededBytes("other", secret.Size) })
	bad("another context", internal, func(v *vector) { v.Context = contextA.Canonical() })
	bad("no context where there was one", internal, func(v *vector) { v.Context = seal.Context(nil).Canonical() })
	bad("blob of an older version", internal, func(v *vector) { v.Blob[4] = 2 })
	bad("blob of a version that is not there", internal, func(v *vector) { v.Blob[4] = 9 })
	bad("salt of the blob flipped", internal, func(v *vector) { v.Blob[5] ^= 1 })
	bad("blob's ciphertext flipped", internal, func(v *vector) { v.Blob[37] ^= 1 })
	bad("blob's tag flipped", internal, func(v *vector) { v.Blob[84] ^= 1 })
	bad("blob cut", internal, func(v *vector) { v.Blob = v.Blob[:84] })
	bad("blob of another format", internal, func(v *vector) { v.Blob[0] = 3 })
	bad("blob of another master key", internal, func(v *vector) { v.Blob = a.Blob })
	bad("record of another name", string(kms.NotFound), func(v *vector) { v.Record[3] ^= 1 })
	bad("record disabled", string(kms.Disabled), func(v *vector) { v.Record[1] = 2 })
	bad("record of another format", state, func(v *vector) { v.Record[0] = 2 })
	bad("record with a wrapped key flipped", state, func(v *vector) { v.Record[len(v.Record)-1] ^= 1 })
	bad("record with two versions swapped", state, func(v *vector) {
		at := 13 + len(v.KeyID) // each version takes 92 bytes
		two, three := bytes.Clone(v.Record[at+96:at+184]), bytes.Clone(v.Record[at+188:at+276])
		copy(v.Record[at+96:], three)
		copy(v.Record[at+188:], two)
	})
	bad("record cut", state, func(v *vector) { v.Record = v.Record[:len(v.Record)-1] })
	return out
}

func TestWriterReproducesVectors(t *testing.T) {
	want, err := json.MarshalIndent(makeVectors(t), "", "  ")
	noError(t, err)
	want = append(want, '\n')
	path := filepath.Join("testdata", "builtin.json")
	if *update {
		noError(t, os.WriteFile(path, want, 0o644))
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs from the current writer output: %v", path, err)
	}
}

func TestBuiltinVectors(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("testdata", "builtin.json"))
	noError(t, err)
	var vectors []vector
	noError(t, json.Unmarshal(b, &vectors))
	if len(vectors) < 15 {
		t.Fatalf("%d vectors", len(vectors))
	}
	for _, v := range vectors {
		store := newMemStore()
		store.put(v.KeyID, v.Record)
		k, err := kms.NewBuiltin(kms.Config{Secret: parseSecret(t, v.Secret), Store: store, Rand: newSeededRand("x"), Now: newFakeClock().Now})
		noError(t, err)
		c, err := seal.DecodeContext(v.Context)
		noError(t, err)
		got, err := k.Decrypt(t.Context(), v.KeyID, v.Blob, c)
		if string(kms.CodeOf(err)) != v.Error {
			t.Errorf("%s: %v, want %q", v.Name, err, v.Error)
		}
		if err == nil {
			if proof, err := got.Derive(nil, 32, "test"); err != nil || !bytes.Equal(proof, v.Proof) {
				t.Errorf("%s: wrong data key", v.Name)
			}
		}
		ind, indErr := refOpenBlob(v.Secret, v.Record, v.Blob, v.Context)
		if name, _, _ := refOpenMasterKey(v.Secret, v.Record, v.Blob[1:5]); indErr == nil && name != v.KeyID {
			indErr = errIndependent
		}
		if (indErr == nil) != (v.Error == "") || indErr == nil && !bytes.Equal(refHKDF(ind, nil, 32, refLengthPrefix("test")), v.Proof) {
			t.Errorf("%s: independent reader: %v, want %q", v.Name, indErr, v.Error)
		}
	}
}

// The independent reader alone must be able to get from the cluster secret to an object key.
func TestIndependentReaderUnwrapsObjectKey(t *testing.T) {
	store := newMemStore()
	k := newTestKMS(t, store, newFakeClock(), "chain")
	e := &kms.Envelopes{S3: k, KMS: k, Rand: newSeededRand("e")}
	noError(t, k.Create(t.Context(), "one"))
	for _, s := range sseVariants() {
		o, p := newObjectKey(t, "o"), testLocation("a")
		m, err := e.Wrap(t.Context(), o, s, p)
		noError(t, err)
		c, err := m.Context.WithARN(p.BucketName, p.Key, m.BucketKey)
		noError(t, err)
		data, err := refOpenBlob(seededBytes("cluster", 32), store.get(m.KeyID), m.Blob, c.Canonical())
		noError(t, err)
		domain, flag := "holdfast/sse-s3/v1", "\x00"
		if m.Method == seal.SSEKMS {
			domain = "holdfast/sse-kms/v1"
		}
		if m.BucketKey {
			flag = "\x01"
		}
		got, err := refOpenEnvelope(data, m.Salt, m.WrappedKey, m.Commitment, domain,
			string(p.Bucket[:]), p.Key, string(p.Version[:]), m.KeyID, string(m.Blob), string(m.Context.Canonical()), flag)
		if err != nil || !bytes.Equal(got, seededBytes("o", 32)) {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

// FuzzRecord checks that only canonical records decode, and that an invalid record does not break
// the KMS.
func FuzzRecord(f *testing.F) {
	store := newMemStore()
	k := newTestKMS(f, store, newFakeClock(), "fuzz")
	noError(f, k.Create(f.Context(), "one"))
	f.Add(store.get("one"))
	f.Add([]byte{})
	f.Add([]byte{1, 1, 255})
	f.Add([]byte("\x01\x01\x01a\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if again, err := kms.Reencode(b); err == nil && !bytes.Equal(again, b) {
			t.Fatalf("non-canonical encoding %x was accepted", b)
		}
		s := newMemStore()
		s.put("one", b)
		fresh := newTestKMS(t, s, newFakeClock(), "x")
		if _, err := fresh.List(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, _ = fresh.GenerateDataKey(t.Context(), "one", nil)
	})
}

// FuzzBlob checks that only the original blob decrypts.
func FuzzBlob(f *testing.F) {
	k := newTestKMS(f, newMemStore(), newFakeClock(), "fuzz")
	noError(f, k.Create(f.Context(), "one"))
	d := mustGenerate(f, k, "one", contextA)
	f.Add(d.Blob)
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := k.Decrypt(t.Context(), "one", b, contextA); (err == nil) != bytes.Equal(b, d.Blob) {
			t.Fatalf("%x: %v", b, err)
		}
	})
}

// FuzzKeyID checks that a parsed name is valid, survives a round trip through its ARN, and is never
// the SSE-S3 key.
func FuzzKeyID(f *testing.F) {
	n := kms.Names{Region: "r", Account: "1"}
	for _, s := range []string{"", "a", "alias/a/b", "key/a", "arn:aws:kms:r:1:key/a", "arn:aws:kms:r:1:alias/sse-s3", "a//b", "key/alias/a"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		name, err := n.ParseKeyID(s)
		if err != nil {
			return
		}
		again, err := n.ParseKeyID(n.ARN(name))
		if !kms.IsValidName(name) || name == kms.KeyS3 || err != nil || again != name {
			t.Fatalf("%q: %q, again %q, %v", s, name, again, err)
		}
	})
}
