package miniodisk

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"io"

	"golang.org/x/crypto/chacha20poly1305"
)

// A DARE 2.0 stream consists of packages, each with a header, a payload and a tag. The header has
// the version, the cipher, the payload's length minus 1, and a nonce whose first bit marks the last
// package.
const (
	dareVersion  = 0x20
	dareHeader   = 16
	dareOverhead = dareHeader + 16
	darePayload  = 64 << 10
	darePackage  = darePayload + dareOverhead
	dareFinal    = 0x80

	cipherAES, cipherChaCha = 0, 1
)

var errNotDARE = fmt.Errorf("%w: invalid DARE 2.0 package header", ErrCorrupt)

func darePlainSize(stored int64) int64 { return stored - dareOverhead*ceilDiv(stored, darePackage) }

func newAEAD(cipherID byte, key []byte) (cipher.AEAD, error) {
	if cipherID == cipherChaCha {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// dareStream checks and decrypts consecutive packages.
type dareStream struct {
	key    []byte // nil to check only the headers; cleared after the first package
	aead   cipher.AEAD
	first  []byte // the first header that was read
	number int64  // of the next package
}

// open decrypts a package in place. Without a key, it returns the whole package.
func (s *dareStream) open(pkg []byte, final bool) (plain []byte, err error) {
	defer clear(s.key)
	if len(pkg) <= dareOverhead || len(pkg) > darePackage {
		return nil, errNotDARE
	}
	if s.first == nil {
		s.first = bytes.Clone(pkg[:dareHeader])
	}
	header := [dareHeader]byte(s.first)
	header[0], header[4] = dareVersion, header[4]&^dareFinal
	binary.LittleEndian.PutUint16(header[2:], uint16(len(pkg)-dareOverhead-1))
	if final {
		header[4] |= dareFinal
	}
	if header != [dareHeader]byte(pkg) || header[1] > cipherChaCha {
		return nil, errNotDARE
	}
	binary.LittleEndian.PutUint32(header[12:], binary.LittleEndian.Uint32(header[12:])^uint32(s.number))
	if s.number++; s.key == nil {
		return pkg, nil
	}
	if s.aead == nil {
		if s.aead, err = newAEAD(header[1], s.key); err != nil {
			return nil, err
		}
	}
	if plain, err = s.aead.Open(pkg[dareHeader:dareHeader], header[4:], pkg[dareHeader:], header[:4]); err != nil {
		return nil, fmt.Errorf("%w: cannot authenticate DARE package %d", ErrCorrupt, s.number-1)
	}
	return plain, nil
}

// openDARE returns the plaintext of a stream with the given stored size, or the stream itself if
// key is nil. The offset refers to the result.
func openDARE(stored func(offset int64) io.Reader, size, offset int64, key []byte) io.Reader {
	unit := int64(darePayload)
	if key == nil {
		unit = darePackage
	}
	s := &dareStream{key: key, number: offset / unit}
	r, buf := stored(s.number*darePackage), make([]byte, min(size, darePackage))
	return &chunkReader{skip: offset % unit, next: func() ([]byte, error) {
		remaining := size - s.number*darePackage
		if remaining <= 0 {
			return nil, io.EOF
		}
		pkg := buf[:min(remaining, darePackage)]
		if _, err := io.ReadFull(r, pkg); err != nil {
			return nil, err
		}
		return s.open(pkg, remaining <= darePackage)
	}}
}

// decryptDARE returns the plaintext of a short stream, or nil if the stream is invalid.
func decryptDARE(key, stream []byte) []byte {
	plain, err := io.ReadAll(openDARE(func(int64) io.Reader { return bytes.NewReader(stream) }, int64(len(stream)), 0, key))
	if err != nil {
		return nil
	}
	return plain
}
