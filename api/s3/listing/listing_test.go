package listing

import "testing"

// A listing resumes after the common prefix that contains the marker, even if the marker is not
// itself a common prefix.
func TestPositionAfterMarker(t *testing.T) {
	for _, row := range []struct {
		marker, prefix, delimiter string
		after                     string
		rolled                    bool
	}{
		{"a/", "", "/", "a/", true}, {"a/b/", "a/", "/", "a/b/", true}, {"a/b/c", "a/", "/", "a/b/", true}, {"a/b/", "", "/", "a/", true}, {"a", "", "/", "a", false},
		{"a/", "", "", "a/", false}, {"", "", "/", "", false}, {"/", "", "/", "/", true}, {"a/", "a/", "/", "a/", false}, {"b/", "a", "/", "b/", false}, {"a", "", "ab", "a", false},
		{"xab", "x", "ab", "xab", true},
	} {
		if after, rolled := positionAfterMarker(row.marker, row.prefix, row.delimiter); after != row.after || rolled != row.rolled {
			t.Errorf("%+v: %q, %v", row, after, rolled)
		}
	}
}
