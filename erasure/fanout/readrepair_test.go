package fanout

import (
	"bytes"
	"slices"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
)

// Two shards of 2+2 are silently corrupted. One is offline while a reader identifies the other, and
// is back during the repair. Using it as a source would produce consistent corrupt shards that
// outvote an intact one.
func TestReadRepairUsesOnlyVerifiedShards(t *testing.T) {
	for what, gone := range map[string][]int{"all intact shards are readable": nil, "an intact shard is offline": {3}} {
		r := newTestEnv(t, 4, nil)
		data := randomBytes(2*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(erasure.Scheme{K: 2, M: 2}, len(data)), data)
		r.drives[0].ForgeBlock(shardOf(ref, 0), 0)
		r.drives[1].ForgeBlock(shardOf(ref, 1), 0)

		r.drives[0].Fail(nodetest.Read, kind.New(kind.Unavailable, "away"), 0)
		verdict := r.firstStripeVerdict(ref, data)
		r.drives[0].Fail(nodetest.Read, nil, 0)
		for _, i := range gone {
			r.drives[i].Fail(nodetest.Read, kind.New(kind.Unavailable, "away"), 0)
		}
		r.f.StartReadRepair(ref, map[int]Verdict{0: verdict})
		if err := r.f.WaitForReadRepair(t.Context(), ref.Data); err != nil {
			t.Fatal(err)
		}
		for _, i := range gone {
			r.drives[i].Fail(nodetest.Read, nil, 0)
		}

		bad, err := r.f.Check(t.Context(), ref, true)
		if want := []int{0}; len(gone) == 0 && !slices.Equal(bad, want) {
			t.Errorf("%s: Check reported %v, error %v, want %v", what, bad, err, want)
		}
		if len(bad) > 0 { // as the repair worker would
			if err := r.f.Rebuild(t.Context(), ref, bad, ref.Drives[bad[0]:bad[0]+1]); err != nil {
				t.Fatal(err)
			}
		}
		r.firstStripeVerdict(ref, data)
	}
}

// firstStripeVerdict returns the verdict for the decoding of the first stripe that matches data.
func (e *testEnv) firstStripeVerdict(ref Ref, data []byte) Verdict {
	e.t.Helper()
	s, err := e.f.ReadStripe(e.t.Context(), ref, 0)
	if err != nil {
		e.t.Fatal(err)
	}
	defer s.Close()
	for version, v := range s.Candidates() {
		if bytes.Equal(version, data) { // stands in for checking authentication tags or the MD5
			return v
		}
	}
	e.t.Fatal("no combination of shards decodes to the original data")
	return Verdict{}
}
