package fsm

import (
	"fmt"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"

	"google.golang.org/protobuf/proto"
)

// Documents are opaque records, such as users, keys and policies, that other packages store in the
// system group. They are keyed by collection and name, and each collection has a revision that
// advances on every change.

// documentKey returns the key of a document. Collection names cannot contain a zero byte.
func documentKey(collection, name string) []byte {
	return tableKey(tableDocument, []byte(collection), []byte{0}, []byte(name))
}

func collectionKey(collection string) []byte { return tableKey(tableCollection, []byte(collection)) }

func (a *applier) putDocuments(c *metapb.PutDocuments) (*metapb.Result, error) {
	if len(c.Changes) == 0 || len(c.Changes) > maxChanges {
		return nil, reject(kind.InvalidArgument, "a command must change between 1 and %d documents", maxChanges)
	}
	collections, seen, total := map[string]bool{}, map[string]bool{}, 0
	for _, d := range c.Changes {
		if err := a.checkDocument(d); err != nil {
			return nil, err
		}
		key := string(documentKey(d.Collection, d.Name))
		if seen[key] {
			return nil, reject(kind.InvalidArgument, "document %s/%s is changed twice", d.Collection, d.Name)
		}
		seen[key], collections[d.Collection] = true, true
		total += len(d.Value)
	}
	if total > maxChangeBytes {
		return nil, reject(kind.EntityTooLarge, "a command can write at most %d bytes of documents", maxChangeBytes)
	}
	for _, d := range c.Changes {
		key := documentKey(d.Collection, d.Name)
		err := error(nil)
		if len(d.Value) == 0 {
			err = a.s.Delete(key)
		} else {
			err = saveRecord(a.s, key, &metapb.Document{Collection: d.Collection, Name: d.Name, Value: d.Value, Revision: a.index})
		}
		if err != nil {
			return nil, err
		}
	}
	for _, d := range c.Changes { // iterate in command order, not map order, to be deterministic
		if collections[d.Collection] {
			delete(collections, d.Collection)
			if err := a.s.Set(collectionKey(d.Collection), encodeSequence(a.index)); err != nil {
				return nil, err
			}
		}
	}
	return &metapb.Result{Revision: a.index}, nil
}

// checkDocument rejects a change that is malformed or whose condition is not met.
func (a *applier) checkDocument(d *metapb.DocumentChange) error {
	if err := checkCollection(d.Collection); err != nil {
		return err
	}
	if d.Name == "" || len(d.Name) > maxKeyLen || len(d.Value) > maxDocumentBytes {
		return reject(kind.InvalidArgument, "document name must be 1 to %d bytes and its value at most %d bytes", maxKeyLen, maxDocumentBytes)
	}
	old := &metapb.Document{}
	exists, err := loadRecord(a.s, documentKey(d.Collection, d.Name), "document", old)
	switch {
	case err != nil:
		return err
	case d.IfAbsent && exists:
		return reject(kind.Exists, "%s/%s already exists", d.Collection, d.Name)
	case d.IfPresent && !exists:
		return reject(kind.NotFound, "%s/%s does not exist", d.Collection, d.Name)
	case d.IfRevision != 0 && old.Revision != d.IfRevision:
		return reject(kind.Conflict, "%s/%s has changed", d.Collection, d.Name)
	}
	return nil
}

func checkCollection(name string) error {
	if name == "" || len(name) > maxNameLen {
		return reject(kind.InvalidArgument, "collection name must be 1 to %d bytes", maxNameLen)
	}
	for _, c := range []byte(name) {
		if (c < 'a' || c > 'z') && c != '-' {
			return reject(kind.InvalidArgument, "collection name must contain only lowercase letters and hyphens")
		}
	}
	return nil
}

func listDocuments(r Reader, q *metapb.ListDocuments) (*metapb.Answer, error) {
	if err := checkCollection(q.Collection); err != nil {
		return nil, err
	}
	revision, _, err := loadSequence(r, collectionKey(q.Collection), "collection")
	if err != nil {
		return nil, err
	}
	a := &metapb.Answer{Revision: revision}
	if q.KnownRevision != 0 && q.KnownRevision == revision || q.Limit == 0 {
		return a, nil
	}
	prefix := documentKey(q.Collection, "")
	from := prefix
	if q.After != "" {
		from = append(documentKey(q.Collection, q.After), 0)
	}
	it := r.Iterate(prefix)
	defer it.Close()
	size := 0
	for it.Seek(from); it.Valid(); it.Next() {
		b, err := it.Value()
		if err != nil {
			return nil, fmt.Errorf("fsm: read document: %w", err)
		}
		if len(a.Documents) >= int(min(q.Limit, maxPage)) || len(a.Documents) > 0 && size+len(b) > maxDocumentPage {
			a.Truncated = true
			break
		}
		d := &metapb.Document{}
		if err := proto.Unmarshal(b, d); err != nil {
			return nil, corruptionError("document", err)
		}
		size += len(b)
		a.Documents = append(a.Documents, d)
	}
	return a, nil
}
