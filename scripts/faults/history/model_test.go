package history

import (
	"path/filepath"
	"testing"
)

// TestCheckRejectsNonLinearizableHistories uses histories that are linearizable only without their
// last operation.
func TestCheckRejectsNonLinearizableHistories(t *testing.T) {
	type op struct {
		in        input
		out       output
		from, end int64
	}
	in := func(k opKind, value, want uint32) input { return input{key: "k", kind: k, value: value, want: want} }
	one, two := op{in(put, 1, 0), output{}, 1, 2}, op{in(put, 2, 0), output{}, 3, 4}
	for name, ops := range map[string][]op{
		"stale read":                     {one, two, {in(get, 0, 0), output{value: 1}, 5, 6}},
		"lost write":                     {one, {in(get, 0, 0), output{failed: true}, 5, 6}},
		"non-monotonic read":             {one, {in(put, 2, 0), output{unknown: true}, 3, never}, {in(get, 0, 0), output{value: 2}, 5, 6}, {in(get, 0, 0), output{value: 1}, 7, 8}},
		"two successful creates":         {{in(putIfAbsent, 1, 0), output{}, 1, 4}, {in(putIfAbsent, 2, 0), output{}, 1, 4}},
		"match with an outdated ETag":    {one, two, {in(putIfMatch, 3, 1), output{}, 5, 6}},
		"spurious precondition failure":  {one, {in(putIfMatch, 3, 1), output{failed: true}, 5, 6}},
		"deletion undone":                {one, {in(remove, 0, 0), output{}, 3, 4}, {in(get, 0, 0), output{value: 1}, 5, 6}},
		"deleted version reappears":      {one, two, {in(removeVersion, 0, 1), output{}, 5, 6}, {in(getVersion, 0, 1), output{}, 7, 8}},
		"versions listed out of order":   {one, two, {in(listVersions, 0, 0), output{stack: push(push("", 2), 1)}, 9, 10}},
		"version that was never written": {one, {in(listVersions, 0, 0), output{stack: push(push("", 1), 9)}, 9, 10}},
	} {
		for cut := range 2 {
			h := newHistory()
			for _, o := range ops[:len(ops)-cut] {
				h.add(0, o.in, o.out, o.from)
				h.ops[len(h.ops)-1].Return = o.end
			}
			_, err := h.check(filepath.Join(t.TempDir(), "page.html"))
			if (err != nil) != (cut == 0) {
				t.Errorf("%s, with %d operations omitted: %v", name, cut, err)
			}
		}
	}
}

// TestCheckPrunesUnappliedWrites checks that writes with an unknown outcome are kept only if they
// appear in the final listing.
func TestCheckPrunesUnappliedWrites(t *testing.T) {
	h := newHistory()
	for v := range uint32(50) {
		h.add(0, input{key: "k", kind: put, value: v + 1}, output{unknown: true}, h.now())
	}
	h.add(0, input{key: "k", kind: listVersions}, output{stack: push(push("", 7), 30)}, h.now())
	v, err := h.check("")
	if err != nil || v.Operations != 3 || v.Unknown != 2 {
		t.Errorf("%+v %v", v, err)
	}
}
