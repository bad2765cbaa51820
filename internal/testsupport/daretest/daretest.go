// Package daretest provides the SSE-C objects in seal/testdata, which are in MinIO's format.
package daretest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// All objects were stored in Bucket, with a customer key in which every byte is KeyByte.
const (
	Bucket  = "bucket"
	KeyByte = 'm'
)

// Object is an SSE-C object as MinIO stores it.
type Object struct {
	Key       string
	IV        []byte
	SealedKey []byte `json:"sealed_key"`
	Multipart bool
	Parts     []*Part
	Plaintext []byte
}

// Part is one part of an Object. Stream is its DARE stream.
type Part struct {
	Number, Size, Off, Len int
	Stream, Plaintext      []byte
}

// Open returns a reader for the part's stream, and its length.
func (p *Part) Open(context.Context) (io.ReadCloser, int64, error) {
	return io.NopCloser(bytes.NewReader(p.Stream)), int64(len(p.Stream)), nil
}

// Objects returns new copies of all objects, by key.
func Objects(t testing.TB) map[string]*Object {
	t.Helper()
	dir := "seal/testdata"
	for range 4 { // the maximum depth of a package
		if _, err := os.Stat(dir); err != nil {
			dir = filepath.Join("..", dir)
		}
	}
	var list []*Object
	text, textErr := os.ReadFile(filepath.Join(dir, "minio.json"))
	streams, err := os.ReadFile(filepath.Join(dir, "minio.bin"))
	if err := errors.Join(textErr, err, json.Unmarshal(text, &list)); err != nil {
		t.Fatal(err)
	}
	objects := map[string]*Object{}
	for _, o := range list {
		for _, p := range o.Parts {
			p.Stream = bytes.Clone(streams[p.Off : p.Off+p.Len])
			for i := range p.Size {
				p.Plaintext = append(p.Plaintext, byte((i+p.Number)%251))
			}
			o.Plaintext = append(o.Plaintext, p.Plaintext...)
		}
		objects[o.Key] = o
	}
	return objects
}
