// Package documents reads and updates the collections of small documents that are stored in the
// system group.
package documents

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Querier runs queries on a metadata group.
type Querier interface {
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
}

// Applier applies commands to a metadata group.
type Applier interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
}

// Group provides read and write access to the system group.
type Group interface {
	Querier
	Applier
}

// pageSize is the number of documents requested per query. The group also limits the size of a page
// in bytes.
const pageSize = 1000

// List returns the documents of a collection, sorted by name. If knownRevision is nonzero and is
// still the collection's revision, List returns no documents. The returned revision is read with
// the first page, so the next call detects any change made during the listing.
func List(ctx context.Context, querier Querier, collection string, knownRevision uint64) (docs []*metapb.Document, revision uint64, err error) {
	q := &metapb.ListDocuments{Collection: collection, Limit: pageSize, KnownRevision: knownRevision}
	for first := true; ; first = false {
		a, err := querier.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListDocuments{ListDocuments: q}})
		if err != nil {
			return nil, 0, fmt.Errorf("list %s: %w", collection, err)
		}
		if first {
			revision = a.Revision
		}
		docs = append(docs, a.Documents...)
		if !a.Truncated || len(a.Documents) == 0 {
			return docs, revision, nil
		}
		q = &metapb.ListDocuments{Collection: collection, Limit: pageSize, After: a.Documents[len(a.Documents)-1].Name}
	}
}

// Get returns the document with the given non-empty name, or nil if it does not exist.
func Get(ctx context.Context, querier Querier, collection, name string) (*metapb.Document, error) {
	for after := name[:len(name)-1]; ; { // a listing can only start after a name
		q := &metapb.ListDocuments{Collection: collection, Limit: 1, After: after}
		a, err := querier.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListDocuments{ListDocuments: q}})
		if err != nil {
			return nil, fmt.Errorf("get %s from %s: %w", name, collection, err)
		}
		if len(a.Documents) == 0 || a.Documents[0].Name > name {
			return nil, nil
		}
		if after = a.Documents[0].Name; after == name {
			return a.Documents[0], nil
		}
	}
}

// ApplyChanges applies changes atomically and returns the new revision. A change without a value
// deletes its document.
func ApplyChanges(ctx context.Context, applier Applier, changes ...*metapb.DocumentChange) (revision uint64, err error) {
	res, err := applier.Apply(ctx, meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDocuments{PutDocuments: &metapb.PutDocuments{Changes: changes}}})
	return res.GetRevision(), err
}

// Read returns the decoded JSON documents of a collection, sorted by name.
func Read[T any](ctx context.Context, querier Querier, collection string) ([]T, error) {
	stored, _, err := List(ctx, querier, collection, 0)
	if err != nil {
		return nil, err
	}
	all := make([]T, len(stored))
	for i, d := range stored {
		if err := decode(collection, d, &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func decode(collection string, d *metapb.Document, dst any) error {
	if err := json.Unmarshal(d.Value, dst); err != nil {
		return kind.Wrap(kind.Corrupt, err, "cannot decode document %q in collection %s", d.Name, collection)
	}
	return nil
}

// Put stores value as a JSON document, replacing any existing document of that name.
func Put(ctx context.Context, applier Applier, collection, name string, value any) error {
	return encodeAndApply(ctx, applier, value, &metapb.DocumentChange{Collection: collection, Name: name})
}

func encodeAndApply(ctx context.Context, applier Applier, value any, change *metapb.DocumentChange) (err error) {
	if change.Value, err = json.Marshal(value); err != nil {
		return fmt.Errorf("encode %s: %w", change.Collection, err)
	}
	_, err = ApplyChanges(ctx, applier, change)
	return err
}

// maxAttempts is the maximum number of times an update is attempted when it conflicts with other
// writers.
const maxAttempts = 24

// WaitToRetry sleeps after an update conflict, and reports whether the caller should retry the
// update. The delay is random and grows with each attempt, so that slower writers eventually
// succeed.
func WaitToRetry(ctx context.Context, attempt int) bool {
	maxDelay := time.Millisecond << min(attempt, 8)
	return attempt < maxAttempts && wait.Sleep(ctx, rand.N(maxDelay)) == nil //nolint:gosec // jitter does not need a secure random source
}

// Update modifies a JSON document by calling edit. If the document is changed concurrently, Update
// retries, so edit may be called several times. If the document does not exist, edit receives the
// zero value.
func Update[T any](ctx context.Context, group Group, collection, name string, edit func(value *T, exists bool) error) (*T, error) {
	for attempt := 1; ; attempt++ {
		stored, _, err := List(ctx, group, collection, 0)
		if err != nil {
			return nil, err
		}
		value, change := new(T), &metapb.DocumentChange{Collection: collection, Name: name, IfAbsent: true}
		if i := slices.IndexFunc(stored, func(d *metapb.Document) bool { return d.Name == name }); i >= 0 {
			change.IfAbsent, change.IfRevision = false, stored[i].Revision
			if err := decode(collection, stored[i], value); err != nil {
				return nil, err
			}
		}
		if err := edit(value, !change.IfAbsent); err != nil {
			return nil, err
		}
		err = encodeAndApply(ctx, group, value, change)
		if err == nil || !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.Exists) || !WaitToRetry(ctx, attempt) {
			return value, err
		}
	}
}
