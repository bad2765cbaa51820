package seal_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/seal"
)

// The test vectors are described in testdata/README.md. `go test ./seal -update` regenerates them.
// Any difference means that the format has changed.
var update = flag.Bool("update", false, "regenerate the files in testdata")

// hexBytes is a byte slice that is hex-encoded in JSON.
type hexBytes []byte

func (h hexBytes) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString(h)), nil }

func (h *hexBytes) UnmarshalText(b []byte) (err error) {
	*h, err = hex.DecodeString(string(b))
	return err
}

type envelopeVector struct {
	Name        string   `json:"name"`
	CustomerKey hexBytes `json:"customer_key"`
	Bucket      hexBytes `json:"bucket"`
	Key         string   `json:"key"`
	Version     hexBytes `json:"version"`
	Format      uint32   `json:"format"`
	Salt        hexBytes `json:"salt"`
	WrappedKey  hexBytes `json:"wrapped_key"`
	Commitment  hexBytes `json:"commitment"`
	ObjectKey   hexBytes `json:"object_key,omitempty"`
	Error       string   `json:"error,omitempty"`
}

type dataKeyVector struct {
	Name      string   `json:"name"`
	ObjectKey hexBytes `json:"object_key"`
	Part      uint32   `json:"part"`
	Stream    hexBytes `json:"stream"`
	Wrapped   hexBytes `json:"wrapped"`
	DataKey   hexBytes `json:"data_key,omitempty"`
	Error     string   `json:"error,omitempty"`
}

type smallVector struct {
	Name   string   `json:"name"`
	Key    hexBytes `json:"key"`
	Label  string   `json:"label"`
	Sealed hexBytes `json:"sealed"`
	Plain  hexBytes `json:"plaintext"`
	Error  string   `json:"error,omitempty"`
}

type piece struct {
	File string   `json:"file,omitempty"`
	Off  int      `json:"off,omitempty"`
	Len  int      `json:"len,omitempty"`
	Hex  hexBytes `json:"hex,omitempty"`
}

type streamVector struct {
	Name    string   `json:"name"`
	DataKey hexBytes `json:"data_key"`
	Stream  hexBytes `json:"stream"`
	Size    int64    `json:"size"`             // plaintext size according to the metadata
	Text    []piece  `json:"ciphertext"`       // concatenated in order
	Flip    []int    `json:"flip,omitempty"`   // offsets of bytes whose lowest bit is then flipped
	SHA256  hexBytes `json:"sha256,omitempty"` // of the plaintext
	Error   string   `json:"error,omitempty"`
}

func loadVectors[T any](t *testing.T, name string) (vectors []T) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&vectors); err != nil || len(vectors) == 0 {
		t.Fatalf("%s: %d vectors, %v", name, len(vectors), err)
	}
	return vectors
}

// checkVector compares the results of package seal and the independent reader with the vector's
// expected result.
func checkVector(t *testing.T, name, want string, plain, got []byte, err error, ind []byte, indErr error) {
	t.Helper()
	outcome := ""
	switch {
	case errors.Is(err, seal.ErrFormat):
		outcome = "format"
	case kind.Is(err, kind.SSECWrongKey):
		outcome = "wrong key"
	case kind.Is(err, kind.Corrupt):
		outcome = "damaged"
	case err != nil:
		outcome = err.Error()
	}
	if outcome != want || want == "" && !bytes.Equal(got, plain) {
		t.Errorf("%s: %q, want %q; bytes equal: %v", name, outcome, want, bytes.Equal(got, plain))
	}
	if (indErr == nil) != (want == "") || indErr == nil && !bytes.Equal(ind, plain) {
		t.Errorf("%s: independent reader: %v, want %q", name, indErr, want)
	}
}

func TestEnvelopeVectors(t *testing.T) {
	for _, v := range loadVectors[envelopeVector](t, "envelope.json") {
		b := seal.Binding{Bucket: id.Bucket(v.Bucket), Key: v.Key, Version: id.Version(v.Version)}
		e := seal.Envelope{Version: v.Format, Salt: v.Salt, WrappedKey: v.WrappedKey, Commitment: v.Commitment}
		k, err := seal.Unwrap(e, newCustomerKey(t, v.CustomerKey), b)
		var got []byte
		if err == nil {
			got = seal.KeyBytes(k)
		}
		ind, indErr := refOpenEnvelope(v.CustomerKey, v.Salt, v.WrappedKey, v.Commitment, string(v.Bucket), v.Key, string(v.Version))
		if v.Format != 1 {
			indErr = errIndependent // the independent reader supports only version 1
		}
		checkVector(t, v.Name, v.Error, v.ObjectKey, got, err, ind, indErr)
	}
}

func TestDataKeyVectors(t *testing.T) {
	for _, v := range loadVectors[dataKeyVector](t, "datakey.json") {
		k, err := seal.ObjectKeyFromBytes(v.ObjectKey).OpenDataKey(v.Wrapped, v.Part, [16]byte(v.Stream))
		var got []byte
		if err == nil {
			got = seal.KeyBytes(k)
		}
		ind, indErr := refOpenDataKey(v.ObjectKey, v.Wrapped, v.Part, string(v.Stream))
		checkVector(t, v.Name, v.Error, v.DataKey, got, err, ind, indErr)
	}
}

func TestSmallValueVectors(t *testing.T) {
	for _, v := range loadVectors[smallVector](t, "small.json") {
		got, err := seal.ObjectKeyFromBytes(v.Key).OpenSmall(v.Label, v.Sealed)
		ind, indErr := refOpenSmall(v.Key, v.Sealed, v.Label)
		checkVector(t, v.Name, v.Error, v.Plain, got, err, ind, indErr)
	}
}

func TestStreamVectors(t *testing.T) {
	for _, v := range loadVectors[streamVector](t, "stream.json") {
		var text []byte
		for _, p := range v.Text {
			text = append(text, p.Hex...)
			if p.File != "" {
				b, err := os.ReadFile(filepath.Join("testdata", p.File))
				if err != nil {
					t.Fatal(err)
				}
				text = append(text, b[p.Off:p.Off+p.Len]...)
			}
		}
		for _, at := range v.Flip {
			text[at] ^= 1
		}
		k := seal.DataKeyFromBytes(v.DataKey, [16]byte(v.Stream))
		got, err := openRange(k, [16]byte(v.Stream), text, v.Size, 0, v.Size, 100_000)
		ind, indErr := refOpenStream(v.DataKey, text, string(v.Stream), int(v.Size))
		checkVector(t, v.Name, v.Error, v.SHA256, sum256(got), err, sum256(ind), indErr)
	}
}
