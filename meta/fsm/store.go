package fsm

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
)

// ErrCorrupt indicates that a stored record differs from the record that Apply wrote. A replica
// that gets this error must stop and be rebuilt from its peers.
var ErrCorrupt = errors.New("fsm: corrupt record")

// Reader is a point-in-time view of an ordered key-value store. Keys are relative to the group.
type Reader interface {
	// Get returns the value of key, or nil if it does not exist. Stored values are never empty. The
	// value is valid until the next call on the store and must not be modified.
	Get(key []byte) ([]byte, error)
	// Iterate returns an iterator over the keys with the given prefix, in ascending byte order. The
	// iterator sees all earlier writes. The caller must position it with Seek before use. Only one
	// iterator may be open at a time, and no writes are allowed while it is open.
	Iterate(prefix []byte) Iterator
}

// Iterator iterates over keys with a common prefix.
type Iterator interface {
	// Seek moves forward to the first key at or after key. key must either have the iterator's
	// prefix or be greater than all keys with that prefix. Seek never moves backward.
	Seek(key []byte)
	Next()
	Valid() bool
	// Key and Value return slices that are valid until the iterator moves and must not be modified.
	Key() []byte
	Value() ([]byte, error)
	Close()
}

// Store is a writable Reader that sees its own writes. It may retain the slices passed to Set and
// Delete until it is committed. Apply never modifies a slice after passing it to the Store.
type Store interface {
	Reader
	Set(key, value []byte) error
	Delete(key []byte) error
}

// rejection is an unsuccessful outcome of a command or query. It is used as an error only inside
// this package. Apply and Answer convert a rejection to a response, whereas any other error stops
// the replica. Store errors can also have a kind, so a separate type is needed to keep them from
// being mistaken for rejections.
type rejection struct {
	kind    kind.Kind
	message string
}

func (r *rejection) Error() string { return r.message }

func reject(errKind kind.Kind, format string, args ...any) error {
	return &rejection{errKind, fmt.Sprintf(format, args...)}
}

func corruptionError(detail string, err error) error {
	if err == nil {
		return fmt.Errorf("%w: %s", ErrCorrupt, detail)
	}
	return fmt.Errorf("%w: %s: %w", ErrCorrupt, detail, err)
}

// loadRecord reads a record into m and reports whether it exists.
func loadRecord(r Reader, key []byte, recordName string, m proto.Message) (bool, error) {
	b, err := r.Get(key)
	if err != nil {
		return false, fmt.Errorf("fsm: read %s: %w", recordName, err)
	}
	if b == nil {
		return false, nil
	}
	if err := proto.Unmarshal(b, m); err != nil {
		return false, corruptionError(recordName, err)
	}
	return true, nil
}

// hasRecord reports whether a record exists.
func hasRecord(r Reader, key []byte, recordName string) (bool, error) {
	b, err := r.Get(key)
	if err != nil {
		return false, fmt.Errorf("fsm: read %s: %w", recordName, err)
	}
	return b != nil, nil
}

// encode marshals m deterministically, so that every replica stores the same bytes.
func encode(m proto.Message) ([]byte, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("fsm: encode %T: %w", m, err)
	}
	return b, nil
}

// saveRecord encodes m and stores it under key.
func saveRecord(s Store, key []byte, m proto.Message) error {
	b, err := encode(m)
	if err != nil {
		return err
	}
	return s.Set(key, b)
}
