package seal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/internal/kind"
)

const (
	domainDataKey  = "holdfast/data-key/v1"
	domainDataWrap = "holdfast/data-key-wrap/v1"

	wrappedDataSize = 1 + nonceSize + KeySize + Overhead
)

// ErrKeyUsed is returned on an attempt to seal a second stream with the same data key. Doing so
// would reuse nonces.
var ErrKeyUsed = errors.New("seal: data key cannot be reused for encryption")

// DataKey encrypts one stream of chunks, which is either a part or an object uploaded in a single
// request. To prevent nonce reuse, a key from NewDataKey can encrypt only the stream it was created
// for, and only once. A key from OpenDataKey can only decrypt. A DataKey prints as REDACTED.
type DataKey struct{ redactedKey }

// NewDataKey generates the data key for one attempt to write a part. It returns the key in both
// plain and wrapped form. The wrapped key is encrypted under k and bound to the part number and
// stream ID. Objects without parts use part number 1.
func (k *ObjectKey) NewDataKey(part uint32, streamID [16]byte, rand io.Reader) (*DataKey, []byte, error) {
	object, err := k.keyBytes()
	if err != nil {
		return nil, nil, err
	}
	partBytes := binary.BigEndian.AppendUint32(make([]byte, 0, 4), part)
	okm, err := deriveHedged(object, hkdfInfo(domainDataKey, partBytes, streamID[:]), KeySize+nonceSize, rand)
	if err != nil {
		return nil, nil, err
	}
	wrapper, err := deriveAEAD(object, hkdfInfo(domainDataWrap))
	if err != nil {
		return nil, nil, err
	}
	wrapped := make([]byte, 1+nonceSize, wrappedDataSize)
	wrapped[0] = FormatVersion
	copy(wrapped[1:], okm[KeySize:])
	wrapped = wrapper.Seal(wrapped, okm[KeySize:], okm[:KeySize], dataKeyAAD(part, streamID))
	d := newDataKey(okm[:KeySize], streamID)
	(*d.p).unused.Store(true)
	return d, wrapped, nil
}

// OpenDataKey unwraps the data key of a stored part. It returns kind.Corrupt on failure, because
// the object key has already been verified. A failure means that the wrapped key was modified, or
// that it belongs to another object, part or write attempt.
func (k *ObjectKey) OpenDataKey(wrapped []byte, part uint32, streamID [16]byte) (*DataKey, error) {
	object, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	if origin := (*k.p).minio; origin != nil {
		return origin.openDataKey(object, wrapped, part, streamID)
	}
	if len(wrapped) > 0 && wrapped[0] != FormatVersion {
		return nil, fmt.Errorf("%w: data key version %d", ErrFormat, wrapped[0])
	}
	if len(wrapped) != wrappedDataSize {
		return nil, kind.New(kind.Corrupt, "seal: wrapped data key has invalid length %d", len(wrapped))
	}
	wrapper, err := deriveAEAD(object, hkdfInfo(domainDataWrap))
	if err != nil {
		return nil, err
	}
	key, err := wrapper.Open(nil, wrapped[1:1+nonceSize], wrapped[1+nonceSize:], dataKeyAAD(part, streamID))
	if err != nil {
		return nil, kind.New(kind.Corrupt, "seal: wrapped data key of part %d is corrupt or belongs to another part", part)
	}
	return newDataKey(key, streamID), nil
}

// Zero clears the key. It must not be called concurrently with other methods. Existing readers and
// openers keep working, because they hold their own key schedule.
func (d *DataKey) Zero() {
	if d != nil {
		d.zero()
	}
}

// newDataKey returns a DataKey that holds a copy of the given bytes, and zeroes the original.
func newDataKey(key []byte, streamID [16]byte) *DataKey {
	d := &DataKey{newRedactedKey(key)}
	(*d.p).stream = streamID
	return d
}

func (d *DataKey) keyBytes() ([]byte, error) {
	if d == nil {
		return nil, ErrZeroed
	}
	s, err := d.liveMaterial()
	if err != nil {
		return nil, err
	}
	return s.b[:], nil
}

// markUsed records that the key has been used to seal a stream. It returns ErrKeyUsed if the key
// was already used, is decrypt-only, or was created for a different stream.
func (d *DataKey) markUsed(streamID [16]byte) error {
	if streamID != (*d.p).stream || !(*d.p).unused.Swap(false) {
		return ErrKeyUsed
	}
	return nil
}

// dataKeyAAD returns the additional data that binds a wrapped data key to the format version, part
// number and stream ID.
func dataKeyAAD(part uint32, streamID [16]byte) []byte {
	b := make([]byte, 0, 1+4+16)
	b = append(b, FormatVersion)
	b = binary.BigEndian.AppendUint32(b, part)
	return append(b, streamID[:]...)
}
