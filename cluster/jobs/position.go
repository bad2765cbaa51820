package jobs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// Position stores the point from which a task resumes after a restart or a change of leader, as a
// JSON document in the system group. It is not safe for concurrent use.
type Position[T any] struct {
	Metadata         documents.Group
	Collection, Name string
	// Exclusive makes Save fail if another node has saved the position since Load. Set it if the
	// task follows leadership.
	Exclusive bool

	stored   []byte // nil if unknown
	revision uint64 // 0 if the document does not exist
}

// Load returns the saved position, or the zero value if it is missing or cannot be decoded.
func (p *Position[T]) Load(ctx context.Context) (zero T, err error) {
	all, _, err := documents.List(ctx, p.Metadata, p.Collection, 0)
	p.stored, p.revision = nil, 0
	for _, d := range all {
		if d.Name == p.Name {
			p.stored, p.revision = d.Value, d.Revision
		}
	}
	if saved := new(T); json.Unmarshal(p.stored, saved) == nil {
		return *saved, nil
	}
	return zero, err
}

// Save stores the position if it has changed. It returns false if the position is Exclusive and
// another node has taken over. Other errors are only logged, since at worst some work is repeated.
func (p *Position[T]) Save(ctx context.Context, position T) (owned bool) {
	value, err := json.Marshal(position)
	if err == nil && !bytes.Equal(value, p.stored) {
		err = p.write(ctx, value)
	}
	if p.Exclusive && (kind.Is(err, kind.Conflict) || kind.Is(err, kind.Exists)) {
		return false
	}
	if err != nil {
		Warn(ctx, fmt.Errorf("save position %s: %w", p.Name, err))
	}
	return true
}

func (p *Position[T]) write(ctx context.Context, value []byte) error {
	change := &metapb.DocumentChange{Collection: p.Collection, Name: p.Name, Value: value}
	if p.Exclusive {
		change.IfRevision, change.IfAbsent = p.revision, p.revision == 0
	}
	revision, err := documents.ApplyChanges(ctx, p.Metadata, change)
	if p.stored = nil; err == nil {
		p.stored, p.revision = value, revision
	}
	return err
}
