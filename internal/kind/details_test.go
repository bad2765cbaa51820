package kind

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
)

func TestDetailsStopAtOutermostKind(t *testing.T) {
	inner := WithDetails(New(InvalidPart, "part %d", 2), "PartNumber", "2")
	for _, row := range []struct {
		err  error
		want []string
	}{
		{nil, nil},
		{io.EOF, nil},
		{New(NoSuchKey, "no key"), nil},
		{inner, []string{"PartNumber", "2"}},
		{fmt.Errorf("complete: %w", inner), []string{"PartNumber", "2"}},
		{WithDetails(inner, "ETag", "x"), []string{"ETag", "x", "PartNumber", "2"}},
		{Wrap(AccessDenied, inner, "Access Denied"), nil}, // the inner details must not leak
		{WithDetails(nil, "Key", "k"), nil},
	} {
		if got := Details(row.err); !slices.Equal(got, row.want) {
			t.Errorf("%v has %q, want %q", row.err, got, row.want)
		}
	}
	if !Is(inner, InvalidPart) || inner.Error() != "part 2" || !errors.Is(WithDetails(io.EOF, "a", "b"), io.EOF) {
		t.Error("details change the error")
	}
}
