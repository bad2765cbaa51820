package seal_test

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"io"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/seal"
)

// seededRand is a deterministic random source. It produces successive blocks of SHA-256(seed |
// counter).
type seededRand struct {
	seed  string
	block uint64
	rest  []byte
}

func newSeededRand(seed string) *seededRand { return &seededRand{seed: seed} }

func (r *seededRand) Read(p []byte) (int, error) {
	for n := range p {
		if len(r.rest) == 0 {
			sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(r.seed), r.block))
			r.rest, r.block = sum[:], r.block+1
		}
		p[n], r.rest = r.rest[0], r.rest[1:]
	}
	return len(p), nil
}

// constantRand is a faulty random source that always returns the same byte.
type constantRand byte

func (r constantRand) Read(p []byte) (int, error) {
	for n := range p {
		p[n] = byte(r)
	}
	return len(p), nil
}

func seededBytes(seed string, n int) []byte {
	b := make([]byte, n)
	_, _ = newSeededRand(seed).Read(b)
	return b
}

func seededID(seed string) [16]byte { return [16]byte(seededBytes(seed, 16)) }

func newCustomerKey(t testing.TB, key []byte) *seal.CustomerKey {
	t.Helper()
	sum := md5.Sum(key)
	c, err := seal.ParseCustomerKey("AES256", base64.StdEncoding.EncodeToString(key), base64.StdEncoding.EncodeToString(sum[:]))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func testBinding(name string) seal.Binding {
	return seal.Binding{Bucket: id.Bucket(seededID("bucket " + name)), Key: "key of " + name, Version: id.Version(seededID("version " + name))}
}

func newObjectKey(t testing.TB, seed string) *seal.ObjectKey {
	t.Helper()
	k, err := seal.NewObjectKey(newSeededRand(seed))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// sealedStream holds a stream and the values needed to open it.
type sealedStream struct {
	key        *seal.DataKey // for opening the stream
	stream     [16]byte
	plain      []byte
	ciphertext []byte
}

// sealStream uses NewSealReader to seal size bytes under a key derived from name.
func sealStream(t testing.TB, name string, size int) sealedStream {
	t.Helper()
	s := sealedStream{stream: seededID("stream " + name), plain: seededBytes("plain "+name, size)}
	raw := seededBytes("data key "+name, seal.KeySize)
	r := seal.NewSealReader(seal.DataKeyFromBytes(raw, s.stream), s.stream, bytes.NewReader(s.plain), int64(size))
	var err error
	if s.ciphertext, err = io.ReadAll(r); err != nil {
		t.Fatal(err)
	}
	s.key = seal.DataKeyFromBytes(raw, s.stream)
	return s
}

// openRange opens a range of a stream, writing step bytes at a time. It does not modify ciphertext.
func openRange(k *seal.DataKey, stream [16]byte, ciphertext []byte, size, off, n int64, step int) ([]byte, error) {
	var out bytes.Buffer
	o := seal.NewOpener(k, stream, size, off, n, &out)
	ciphertext = bytes.Clone(ciphertext)
	for len(ciphertext) > 0 {
		m := min(step, len(ciphertext))
		if err := o.Write(ciphertext[:m]); err != nil {
			return out.Bytes(), err
		}
		ciphertext = ciphertext[m:]
	}
	return out.Bytes(), o.Close()
}

func wantKind(t testing.TB, err error, want kind.Kind) {
	t.Helper()
	if err == nil || kind.Of(err) != want {
		t.Fatalf("error %v (kind %d), want kind %d", err, kind.Of(err), want)
	}
}
