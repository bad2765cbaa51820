package store

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
)

// Badger stores values larger than 1 MiB outside its tables, where they are not made durable. The
// manifest of an object with 10,000 parts exceeds that size. A large value is therefore split into
// pieces with separate keys, and a stub is stored under the original key.

const (
	// pieceBytes is the maximum size of one piece of a split value. Values up to this size are not
	// split.
	pieceBytes = 768 << 10
	// stubUserMeta is the Badger user metadata byte that marks an entry as the stub of a split value.
	// The stub holds the total length of the pieces in bytes (u32).
	stubUserMeta byte = 1
)

var errCorruptPieces = errors.New("store: split value is corrupt")

func pieceKey(key []byte, index int) []byte {
	k := append(make([]byte, 0, len(keyPiece)+len(key)+2+8), keyPiece...)
	return binary.BigEndian.AppendUint16(append(k, key...), uint16(index))
}

func pieceCount(length int) int { return (length + pieceBytes - 1) / pieceBytes }

func (t *transaction) setPieces(key, value []byte) error {
	t.kv.hasSplitValues.Store(true)
	for n := range pieceCount(len(value)) {
		piece := value[n*pieceBytes : min((n+1)*pieceBytes, len(value))]
		if err := translateError(t.txn.Set(pieceKey(key, n), piece)); err != nil {
			return err
		}
	}
	stub := binary.LittleEndian.AppendUint32(nil, uint32(len(value)))
	return translateError(t.txn.SetEntry(badger.NewEntry(key, stub).WithMeta(stubUserMeta)))
}

// stubLength returns the total length of a split value, given its stub.
func stubLength(item item) (length int, err error) {
	err = item.Value(func(v []byte) error {
		if len(v) != 4 {
			return errCorruptPieces
		}
		length = int(binary.LittleEndian.Uint32(v))
		return nil
	})
	return length, err
}

func (t *transaction) getPieces(key []byte, item item) ([]byte, error) {
	length, err := stubLength(item)
	if err != nil {
		return nil, err
	}
	value := make([]byte, 0, length)
	for n := range pieceCount(length) {
		piece, err := t.txn.Get(pieceKey(key, n))
		if err == nil && piece == nil {
			err = errors.New("piece is missing")
		}
		if err == nil {
			err = piece.Value(func(v []byte) error { value = append(value, v...); return nil })
		}
		if err != nil {
			return nil, fmt.Errorf("%w: piece %d: %w", errCorruptPieces, n, err)
		}
	}
	if len(value) != length {
		return nil, errCorruptPieces
	}
	return value, nil
}

// deletePieces deletes the pieces of the value stored under key, if that value was split. If the
// database has no split values, it returns without looking up the key.
func (t *transaction) deletePieces(key []byte) error {
	if !t.kv.hasSplitValues.Load() {
		return nil
	}
	item, err := t.txn.Get(key)
	if err != nil || item == nil || item.UserMeta() != stubUserMeta {
		return err
	}
	length, err := stubLength(item)
	if err != nil {
		return err
	}
	for n := range pieceCount(length) {
		if err := translateError(t.txn.Delete(pieceKey(key, n))); err != nil {
			return err
		}
	}
	return nil
}
