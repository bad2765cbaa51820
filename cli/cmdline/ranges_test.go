package cmdline

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestExpandRanges(t *testing.T) {
	for _, c := range []struct{ path, want string }{
		{"/mnt/disk{1...4}", "/mnt/disk1 /mnt/disk2 /mnt/disk3 /mnt/disk4"},
		{"/mnt/{a...c}/hf", "/mnt/a/hf /mnt/b/hf /mnt/c/hf"},
		{"/mnt/{08...11}", "/mnt/08 /mnt/09 /mnt/10 /mnt/11"},
		{"/r{1..2}/d{ 1 ... 2 }", "/r1/d1 /r1/d2 /r2/d1 /r2/d2"},
		{"/mnt/plain", "/mnt/plain"},
		{"/mnt/{one}", "/mnt/{one}"},
		{"/mnt/{1...3", "/mnt/{1...3"},
	} {
		if got, err := ExpandRanges(c.path); err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("ExpandRanges(%s) = %q, %v", c.path, got, err)
		}
	}
	for _, bad := range []string{"/d{4...1}", "/d{1...}", "/d{...}", "/d{a...F}", "/d{1...a}", "/d{1...2000}", "/d{1...100}{1...100}", "/d{1...4294967297}", "/d{aa...ab}"} {
		if got, err := ExpandRanges(bad); err == nil {
			t.Errorf("invalid range %s expanded to %d directories", bad, len(got))
		}
	}
}

// TestExpandRangesIsBounded checks that any input is either rejected or expands to a limited number
// of paths that keep its prefix.
func TestExpandRangesIsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		path := rapid.StringMatching(`(/?[a-c0-9]{0,2}(\{[0-9a-c]{0,3}\.{1,4}[0-9a-c]{0,3}\})?){0,3}`).Draw(t, "path")
		got, err := ExpandRanges(path)
		if err != nil {
			return
		}
		begin, _, _ := strings.Cut(path, "{")
		lacksPrefix := func(name string) bool { return !strings.HasPrefix(name, begin) }
		if len(got) == 0 || len(got) > maxExpandedPaths || slices.ContainsFunc(got, lacksPrefix) {
			t.Fatalf("%q became %d names, such as %q", path, len(got), got[:min(len(got), 3)])
		}
	})
}
