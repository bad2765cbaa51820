package burst

import (
	"io"
	"strings"
	"testing"

	"holdfast/scripts/faults/load"
)

func testGenerator(t *testing.T) generator {
	t.Helper()
	g, err := newGenerator(7)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func readContent(t *testing.T, g generator, c content) []byte {
	t.Helper()
	b, err := io.ReadAll(g.newReader(c))
	if err != nil || int64(len(b)) != c.size() {
		t.Fatalf("read %d of %d bytes: %v", len(b), c.size(), err)
	}
	return b
}

// TestMismatchIdentifiesSourceWrite copies bytes from one write into another at every alignment.
func TestMismatchIdentifiesSourceWrite(t *testing.T) {
	g := testGenerator(t)
	mine, other := content{{write: 1, len: 1000}}, content{{write: 2, len: 5000}}
	owner := func(write uint64) string { return map[uint64]string{1: "mine", 2: "other"}[write] }
	for shift := range 2 * cellLen {
		b := readContent(t, g, mine)
		if !g.equal(b, mine, true) {
			t.Fatal("the content differs from itself")
		}
		copy(b[300+shift:600], readContent(t, g, other)[2000:])
		if g.equal(b, mine, true) {
			t.Fatal("corrupt bytes were not detected")
		}
		if got := g.describeMismatch(b, mine, owner); !strings.Contains(got, "write 2 of key other, at offset 2000") && !strings.Contains(got, "write 2 of key other, at offset 2001") {
			t.Errorf("shift %d: %s", shift, got)
		}
	}
}

func TestContentSlice(t *testing.T) {
	g := testGenerator(t)
	c := content{{write: 1, from: 5, len: 40}, {write: 2, len: 1}, {write: 3, from: 17, len: 100}}
	all := readContent(t, g, c)
	for from := range len(all) {
		for _, to := range []int{from, min(from+1, len(all)), min(from+50, len(all)), len(all)} {
			if got := readContent(t, g, c.slice(int64(from), int64(to))); string(got) != string(all[from:to]) {
				t.Fatalf("[%d, %d) differs", from, to)
			}
		}
	}
}

// TestKeyTracksPossibleStates follows a key through a successful write and a write with an unknown
// outcome.
func TestKeyTracksPossibleStates(t *testing.T) {
	k := newKey("k", encryptionType{})
	a, b := &object{content: content{{write: 1, len: 1}}}, &object{content: content{{write: 2, len: 1}}}
	before := k.firstPossibleState()
	k.beginWrite(a)
	if k.definiteObject() != nil || len(k.statesSince(before)) != 2 {
		t.Error("during a write, both the old and the new state must be possible")
	}
	k.endWrite(nil)
	if k.definiteObject() != a || len(k.statesSince(before)) != 2 {
		t.Error("after a write, the new state must be definite, but earlier reads may return the old state")
	}
	k.beginWrite(b)
	k.endWrite(io.ErrUnexpectedEOF)
	if retired, _ := k.status(); !retired || k.definiteObject() != nil || len(k.statesSince(k.firstPossibleState())) != 2 {
		t.Error("after an unknown outcome, both states must be possible and the key must be retired")
	}
	if load.IsRejected(io.ErrUnexpectedEOF) {
		t.Error("a broken connection must not count as a rejection")
	}
}
