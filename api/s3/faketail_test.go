package s3

import (
	"bytes"
	"context"
	"io"

	"holdfast/internal/kind"
	"holdfast/object"
)

// PutWithTail checks that the body has the declared size, appends the tail and stores the result.
func (f *fakeEngine) PutWithTail(ctx context.Context, r object.PutRequest, tail func() ([]byte, error)) (object.PutResult, error) {
	sure, err := io.ReadAll(io.LimitReader(r.Body, r.Size+1))
	if err != nil {
		return object.PutResult{}, err
	}
	rest, err := tail()
	if err != nil {
		return object.PutResult{}, err
	}
	if int64(len(sure)) != r.Size {
		return object.PutResult{}, kind.New(kind.IncompleteBody, "got %d bytes before the tail, want %d", len(sure), r.Size)
	}
	r.Body, r.Size = io.MultiReader(bytes.NewReader(sure), bytes.NewReader(rest)), r.Size+int64(len(rest))
	return f.Put(ctx, r)
}

func (e *drainEngine) PutWithTail(_ context.Context, r object.PutRequest, tail func() ([]byte, error)) (object.PutResult, error) {
	if err := e.drain(r.Body, r.Size, nil); err != nil {
		return object.PutResult{}, err
	}
	_, err := tail()
	return object.PutResult{}, err
}
