package object

import (
	"bytes"
	"context"

	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// keyCollection is the document collection that holds the master keys of the built-in KMS.
const keyCollection = "master-keys"

// KeyStore implements kms.Store by storing the records of the built-in KMS as documents in the
// system group.
type KeyStore struct{ Metadata Metadata }

// Load returns all records.
func (s KeyStore) Load(ctx context.Context) ([][]byte, error) {
	docs, _, err := documents.List(ctx, s.Metadata, keyCollection, 0)
	if err != nil {
		return nil, err
	}
	records := make([][]byte, len(docs))
	for i, d := range docs {
		records[i] = d.Value
	}
	return records, nil
}

// Save writes the named record if its current value equals old. A nil old means that the record
// must not exist. If the value differs, Save returns kind.Conflict.
func (s KeyStore) Save(ctx context.Context, name string, old, record []byte) error {
	change := &metapb.DocumentChange{Collection: keyCollection, Name: name, Value: record, IfAbsent: old == nil}
	if old != nil {
		docs, _, err := documents.List(ctx, s.Metadata, keyCollection, 0)
		if err != nil {
			return err
		}
		for _, d := range docs {
			if d.Name == name && bytes.Equal(d.Value, old) {
				change.IfRevision = d.Revision
			}
		}
		if change.IfRevision == 0 {
			return kind.New(kind.Conflict, "master key %q was modified concurrently", name)
		}
	}
	_, err := documents.ApplyChanges(ctx, s.Metadata, change)
	if kind.Is(err, kind.Exists) {
		return kind.Wrap(kind.Conflict, err, "master key %q", name)
	}
	return err
}
