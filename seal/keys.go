package seal

import (
	"crypto/hkdf"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
)

// KeySize is the size in bytes of every key in this package.
const KeySize = 32

// Redacted is the string printed in place of any key.
const Redacted = "REDACTED"

// ErrZeroed is returned by operations on a key that has been zeroed or was never set.
var ErrZeroed = errors.New("seal: key is zeroed or uninitialized")

// keyMaterial holds the bytes and state of one key. Always pass it by pointer, because a stack
// trace could reveal a key that is passed by value.
type keyMaterial struct {
	b      [KeySize]byte
	md5Sum [md5.Size]byte // CustomerKey only; echoed in responses
	live   bool

	stream [16]byte    // DataKey only; the stream it may seal
	unused atomic.Bool // DataKey only; true until it has sealed

	minio *minioOrigin // ObjectKey only; set if MinIO generated the key
	dare  *minioStream // DataKey only; set if MinIO encrypted the stream
}

// redactedKey is embedded in every key type. It holds the key material, and its formatting and
// encoding methods print Redacted instead of the key.
//
// Package fmt cannot call those methods if the key is in an unexported struct field. The key
// material is therefore also hidden behind two pointers. When a verb does not match its operand,
// such as %s with a struct, fmt follows one pointer but never two.
type redactedKey struct{ p **keyMaterial }

// newRedactedKey copies b into a new key and zeroes b.
func newRedactedKey(b []byte) redactedKey {
	s := &keyMaterial{live: true}
	copy(s.b[:], b)
	clear(b)
	return redactedKey{&s}
}

// liveMaterial returns the key material, or ErrZeroed if the key has been zeroed or was never set.
func (k redactedKey) liveMaterial() (*keyMaterial, error) {
	if k.p == nil || !(*k.p).live {
		return nil, ErrZeroed
	}
	return *k.p, nil
}

func (k redactedKey) zero() {
	if k.p != nil {
		clear((*k.p).b[:])
		clear((*k.p).md5Sum[:])
		(*k.p).live = false
	}
}

func (redactedKey) String() string   { return Redacted }
func (redactedKey) GoString() string { return Redacted }

// Format implements fmt.Formatter for every verb and flag.
func (redactedKey) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, Redacted) }

// MarshalJSON and MarshalText keep the key out of encoded output.
func (redactedKey) MarshalJSON() ([]byte, error) { return []byte(`"` + Redacted + `"`), nil }
func (redactedKey) MarshalText() ([]byte, error) { return []byte(Redacted), nil }

// LogValue implements slog.LogValuer.
func (redactedKey) LogValue() slog.Value { return slog.StringValue(Redacted) }

// hkdfInfo builds an HKDF info string. Each field is prefixed with its length as four big-endian
// bytes, so different field lists never produce the same string.
func hkdfInfo(domain string, fields ...[]byte) string {
	n := 4 + len(domain)
	for _, f := range fields {
		n += 4 + len(f)
	}
	b := make([]byte, 0, n)
	b = binary.BigEndian.AppendUint32(b, uint32(len(domain)))
	b = append(b, domain...)
	for _, f := range fields {
		b = binary.BigEndian.AppendUint32(b, uint32(len(f)))
		b = append(b, f...)
	}
	return string(b)
}

// hkdfExpand derives n bytes from a key that is already uniformly random (HKDF-Expand, RFC 5869).
func hkdfExpand(key []byte, info string, n int) ([]byte, error) {
	out, err := hkdf.Expand(sha256.New, key, info, n)
	if err != nil {
		return nil, fmt.Errorf("seal: derive key: %w", err)
	}
	return out, nil
}

// deriveHedged derives n bytes from key, info and fresh random bytes. Two calls return the same
// output only if all three inputs are the same. Even with a faulty random source, different keys
// therefore get different salts and nonces, and different parts get different data keys.
func deriveHedged(key []byte, info string, n int, rand io.Reader) ([]byte, error) {
	var random [KeySize]byte
	if _, err := io.ReadFull(rand, random[:]); err != nil {
		return nil, fmt.Errorf("seal: read random bytes: %w", err)
	}
	defer clear(random[:])
	out, err := hkdf.Key(sha256.New, key, random[:], info, n)
	if err != nil {
		return nil, fmt.Errorf("seal: derive key: %w", err)
	}
	return out, nil
}
