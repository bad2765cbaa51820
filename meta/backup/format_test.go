package backup

import (
	"bytes"
	"io"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func encodeChunks(h Header, chunks [][]byte) []byte {
	var file bytes.Buffer
	Encode(&file, h, func() (chunk []byte, err error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		chunk, chunks = chunks[0], chunks[1:]
		return chunk, nil
	})
	return file.Bytes()
}

// decodeChunks returns io.EOF if the file is intact.
func decodeChunks(file []byte) (h Header, chunks [][]byte, err error) {
	d := decoder{source: bytes.NewReader(file)}
	for h, err = d.readHeader(); err == nil; {
		var chunk []byte
		if chunk, err = d.nextChunk(); err == nil {
			chunks = append(chunks, bytes.Clone(chunk))
		}
	}
	return h, chunks, err
}

func TestDecodeReturnsInputOrDetectsDamage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		data := rapid.SliceOfN(rapid.Byte(), 1, 300)
		want := Header{
			Cluster: [16]byte{7}, Group: rapid.Uint32().Draw(t, "group"), Time: time.UnixMilli(1e12).UTC(),
			Index: rapid.Uint64().Draw(t, "index"), Term: 3, Config: data.Draw(t, "config"),
		}
		chunks := rapid.SliceOfN(data, 0, 5).Draw(t, "chunks")
		file := encodeChunks(want, chunks)
		h, got, err := decodeChunks(file)
		if err != io.EOF || !reflect.DeepEqual(h, want) || !slices.EqualFunc(got, chunks, bytes.Equal) {
			t.Fatalf("decoded %+v, %x, %v", h, got, err)
		}
		at := rapid.IntRange(0, len(file)-1).Draw(t, "offset")
		if _, _, err := decodeChunks(file[:at]); err == io.EOF {
			t.Fatal("a truncated file was accepted")
		}
		file[at] ^= rapid.ByteMin(1).Draw(t, "bits")
		if _, _, err := decodeChunks(file); err == io.EOF {
			t.Fatal("a modified file was accepted")
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(encodeChunks(Header{Group: 1}, [][]byte{[]byte("first"), []byte("second")}))
	f.Fuzz(func(t *testing.T, file []byte) {
		if h, chunks, err := decodeChunks(file); err == io.EOF && !bytes.HasPrefix(file, encodeChunks(h, chunks)) {
			t.Fatal("accepted a file that Encode does not produce")
		}
	})
}
