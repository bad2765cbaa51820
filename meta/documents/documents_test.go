package documents_test

import (
	"errors"
	"slices"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/metatest"
	"holdfast/meta/documents"
)

type counter struct {
	Name  string
	Count int
}

// After a conflict, the edit is repeated on the current value, so no update is lost.
func TestUpdateRetriesAfterConflict(t *testing.T) {
	m := metatest.New(1)
	for n, first := range []bool{false, true} {
		calls := 0
		got, err := documents.Update(t.Context(), m, "counters", "a", func(c *counter, there bool) error {
			if calls++; calls == 1 { // simulate a concurrent writer
				if there != first {
					t.Errorf("round %d: unexpected exists = %v", n, there)
				}
				if err := documents.Put(t.Context(), m, "counters", "a", counter{"a", c.Count + 10}); err != nil {
					t.Fatal(err)
				}
			}
			c.Name = "a"
			c.Count++
			return nil
		})
		if err != nil || calls != 2 || got.Count != 11*(n+1) {
			t.Fatalf("%d: %+v after %d calls: %v", n, got, calls, err)
		}
	}
	all, err := documents.Read[counter](t.Context(), m, "counters")
	if err != nil || !slices.Equal(all, []counter{{"a", 22}}) {
		t.Errorf("%+v, %v", all, err)
	}
}

// Nothing is written if edit fails, and a document that cannot be decoded is reported as corrupt.
func TestUpdateWritesNothingOnError(t *testing.T) {
	m, refused := metatest.New(1), errors.New("refused")
	if _, err := documents.Update(t.Context(), m, "counters", "a", func(*counter, bool) error { return refused }); !errors.Is(err, refused) {
		t.Error(err)
	}
	if all, err := documents.Read[counter](t.Context(), m, "counters"); err != nil || len(all) > 0 {
		t.Errorf("%+v, %v", all, err)
	}
	if err := documents.Put(t.Context(), m, "counters", "a", "text"); err != nil {
		t.Fatal(err)
	}
	if _, err := documents.Read[counter](t.Context(), m, "counters"); !kind.Is(err, kind.Corrupt) {
		t.Error(err)
	}
}
