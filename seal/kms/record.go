package kms

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// Limits of the built-in KMS. They are needed because every node that serves clients keeps all
// records in memory.
const (
	MaxKeys     = 1024 // master keys
	MaxVersions = 256  // per key; enough for monthly rotation over twenty years
)

const recordFormat = 1

// Master key states. The values are persisted.
const (
	stateEnabled  = 1
	stateDisabled = 2
)

var errCorruptRecord = errors.New("kms: master key record is corrupt")

// record is the stored form of a master key.
type record struct {
	name     string
	state    byte
	created  time.Time // stored with millisecond precision
	versions []wrappedVersion
}

// wrappedVersion is one version of a master key, wrapped under a key derived from the root key.
type wrappedVersion struct {
	number  uint32
	created time.Time
	wrapped [wrappedSize]byte
}

// encode serializes the record in the format described in the package comment.
func (r record) encode() []byte {
	b := []byte{recordFormat, r.state, byte(len(r.name))}
	b = append(b, r.name...)
	b = binary.BigEndian.AppendUint64(b, uint64(r.created.UnixMilli()))
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.versions)))
	for _, v := range r.versions {
		b = binary.BigEndian.AppendUint32(b, v.number)
		b = binary.BigEndian.AppendUint64(b, uint64(v.created.UnixMilli()))
		b = append(b, v.wrapped[:]...)
	}
	return b
}

// decodeRecord decodes a record. It accepts only input that encode would reproduce byte for byte.
func decodeRecord(b []byte) (record, error) {
	if len(b) > 0 && b[0] != recordFormat {
		return record{}, fmt.Errorf("kms: master key record has unsupported format %d, want %d", b[0], recordFormat)
	}
	const versionSize = 4 + 8 + wrappedSize
	if len(b) < 3 || len(b) < 3+int(b[2])+8+2 {
		return record{}, errCorruptRecord
	}
	r := record{state: b[1], name: string(b[3 : 3+int(b[2])])}
	b = b[3+len(r.name):]
	r.created = decodeMillis(b)
	n := int(binary.BigEndian.Uint16(b[8:]))
	b = b[10:]
	if !IsValidName(r.name) || r.state != stateEnabled && r.state != stateDisabled ||
		n == 0 || n > MaxVersions || len(b) != n*versionSize {
		return record{}, errCorruptRecord
	}
	for last := uint32(0); len(b) > 0; b = b[versionSize:] {
		v := wrappedVersion{number: binary.BigEndian.Uint32(b), created: decodeMillis(b[4:]), wrapped: [wrappedSize]byte(b[12:versionSize])}
		if v.number <= last {
			return record{}, errCorruptRecord
		}
		last = v.number
		r.versions = append(r.versions, v)
	}
	return r, nil
}

func decodeMillis(b []byte) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(b))) }
