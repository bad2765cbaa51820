package history

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// modelCopy is a copy of a group together with all of its entries.
type modelCopy struct {
	History
	entries []EntryID
}

// drawCopies returns the states of a group that is copied, elects leaders and is recovered at random.
func drawCopies(t *rapid.T) []modelCopy {
	copies := []modelCopy{{History{Last: EntryID{1, 1}}, []EntryID{{1, 1}}}}
	rng := rand.New(rand.NewPCG(1, 2))
	for step := range rapid.IntRange(1, 12).Draw(t, "terms") {
		c := copies[rapid.IntRange(0, len(copies)-1).Draw(t, "parent")]
		next := EntryID{c.Last.Index + 1, NextTerm(c.Last.Term, 1, rng.Uint64())}
		if rapid.IntRange(0, 5).Draw(t, "recovery") == 3 {
			next.Index += 1000
			c.Recover(Recovery{ID: fmt.Sprint(step), Time: time.Unix(rng.Int64N(5), 0).UTC(), Start: next})
		}
		for range rapid.IntRange(1, 3).Draw(t, "entries") {
			c.Advance(next)
			c.entries = append(slices.Clip(c.entries), next)
			copies = append(copies, c)
			next.Index++
		}
	}
	return copies
}

func TestVerdictsAgreeWithEntries(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		copies := drawCopies(t)
		for _, a := range copies {
			for _, b := range copies {
				contains := slices.Contains(a.entries, b.Last)
				related := contains || slices.Contains(b.entries, a.Last)
				if a.Contains(b.Last) != contains || Diverged(&a.History, &b.History) == related {
					t.Fatalf("%v and %v: contains %t, related %t", a, b, contains, related)
				}
				x, y := &Claim{History: a.History, Active: true}, &Claim{History: b.History, Active: true}
				same, verdicts := related && a.LastRecovery().ID == b.LastRecovery().ID, [2]Verdict{Judge(x, y), Judge(y, x)}
				if same != (verdicts == [2]Verdict{}) || !same && (verdicts[0]+verdicts[1] != Ignore+Yield || a.Matches(b.Stamp())) || contains && verdicts[0] == Yield {
					t.Fatalf("%v and %v: verdicts %v", a, b, verdicts)
				}
			}
		}
	})
}

func TestForkIsDecidedByQuorum(t *testing.T) {
	a, b := History{Last: EntryID{5, 2}}, History{Last: EntryID{5, 3}}
	for _, c := range []struct {
		self, peer Claim
		want       Verdict
	}{
		{Claim{}, Claim{}, Ignore},
		{Claim{Active: true}, Claim{NextRaftID: 9}, Ignore},
		{Claim{NextRaftID: 9}, Claim{Active: true}, Yield},
		{Claim{Electing: true}, Claim{Active: true}, Ignore},
		{Claim{Active: true, NextRaftID: 9}, Claim{Active: true}, Ignore},
	} {
		if c.self.History, c.peer.History = a, b; Judge(&c.self, &c.peer) != c.want {
			t.Errorf("%+v: got %d", c, Judge(&c.self, &c.peer))
		}
	}
}

func TestReplicaOlderThanLineageCooperates(t *testing.T) {
	old := History{Last: EntryID{1, 1}}
	h := old
	for range 2 * maxEnds {
		h.Advance(EntryID{h.Last.Index + 1, NextTerm(h.Last.Term, 1, 7)})
	}
	if len(h.Ends) != maxEnds || TermNumber(h.Last.Term) != 1+2*maxEnds || Diverged(&h, &old) || h.Contains(old.Last) {
		t.Errorf("%d ends, last entry %v", len(h.Ends), h.Last)
	}
}

func TestHistoryRoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want, got := lastOf(drawCopies(t)).History, History{}
		want.Partial = rapid.Bool().Draw(t, "partial")
		if text, _ := want.MarshalText(); got.UnmarshalText(text) != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	})
}

func FuzzDecodeLineage(f *testing.F) {
	f.Add((&Lineage{[]EntryID{{1, 1}, {9, NextTerm(1, 1, 1)}}, []Recovery{{ID: "a"}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := DecodeLineage(b); err == nil {
			if again, err := DecodeLineage(l.Append(nil)); err != nil || !slices.Equal(again.Ends, l.Ends) {
				t.Errorf("%+v was encoded as %+v, %v", l, again, err)
			}
		}
	})
}
