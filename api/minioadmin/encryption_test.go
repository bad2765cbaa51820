package minioadmin

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"testing"
)

// The test vectors are an empty body and five zero bytes, encrypted by mc's library.
func TestOpenBodySealedByMC(t *testing.T) {
	for text, want := range map[string][]byte{
		"26b2d35bf94c2633f730a5878bee9a355924d52eab8eceef3c38e0b45baa87c000be527416b58b766434dfe1d24a1cd5117b7e08a999f5aa4f":           {},
		"82fa6d3d9ceabcd6c100e6f4e8f81079c17e888caa852630cf2177fd02c3efbe008bda875db1c150c639f6139be95756789cab5b4cdeb998c2e154c1f48a": make([]byte, 5),
	} {
		body, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := openBody("a-secret-key", body); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%x, %v", got, err)
		}
		body[len(body)-1] ^= 1
		if _, err := openBody("a-secret-key", body); err == nil {
			t.Error("tampered body was accepted")
		}
	}
}

// Bodies with lengths around the chunk size must round-trip, and truncated bodies must be rejected.
func TestSealOpenRoundTrip(t *testing.T) {
	kind := byte(argonAES) // Argon2 is slow, so use it only for the first case
	for _, n := range []int{0, 1, chunkLen - 1, chunkLen, chunkLen + 1, 2 * chunkLen, 2*chunkLen + 7} {
		plain := bytes.Repeat([]byte("x"), n)
		body, err := sealBody(kind, "key", plain, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := openBody("key", body); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("sealed %d bytes, opened %d: %v", n, len(got), err)
		}
		if n > chunkLen {
			if _, err := openBody("key", body[:headerLen+chunkLen+tagLen]); err == nil {
				t.Errorf("truncated body of %d bytes was accepted", n)
			}
		}
		kind = pbkdf2AES
	}
}

// FuzzOpen checks that openBody rejects arbitrary input without panicking.
func FuzzOpen(f *testing.F) {
	body, err := sealBody(pbkdf2AES, "another key", []byte("some text"), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(body)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > saltLen && b[saltLen] != pbkdf2AES {
			b[saltLen] = pbkdf2AES
		}
		if plain, err := openBody("key", b); err == nil {
			t.Errorf("%x opens as %x", b, plain)
		}
	})
}
