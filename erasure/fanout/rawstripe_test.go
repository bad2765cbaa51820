package fanout

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

// The blocks are inconsistent, and then one of them becomes unreadable. The remaining blocks must
// not be assumed to be intact.
func TestInconsistencyPersistsWhenDriveFails(t *testing.T) {
	r := newTestEnv(t, 7, nil)
	data := randomBytes(2*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	r.drives[1].ForgeBlock(shardOf(ref, 1), 1)
	r.drives[5].Fail(nodetest.Read, kind.New(kind.Unavailable, "gone"), 2)
	err := r.f.Rebuild(t.Context(), ref, []int{0}, r.driveIDs[6:])
	if err == nil {
		checkSameShard(t, r.drives[0], r.drives[6], ref.Layout.Spec(ref.Data, 0))
	}
}

// With 1+2 each shard is a full copy, so two shards that contain the same wrong object agree with
// each other.
func TestCorruptCopiesDoNotOutvoteIntactCopy(t *testing.T) {
	r := newTestEnv(t, 3, nil)
	scheme := erasure.Scheme{K: 1, M: 2}
	mine, others := randomBytes(tinyBlock, 1), randomBytes(tinyBlock, 2)
	ref := r.put(r.smallBlockSpec(scheme, tinyBlock), mine)
	for i := 1; i < 3; i++ {
		w, err := r.drives[i].Create(t.Context(), ref.Layout.Spec(ref.Data, i))
		if err != nil {
			t.Fatal(err)
		}
		if err := w.WriteBlock(t.Context(), others, node.Checksum(others)); err != nil {
			t.Fatal(err)
		}
		if err := w.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	bad, _ := r.f.Check(t.Context(), ref, true) // as the scrub and the repair worker would
	if len(bad) > 0 {
		if err := r.f.Rebuild(t.Context(), ref, bad, r.driveIDs[:1]); err != nil {
			t.Fatal(err)
		}
	}
	r.mustGet(ref, mine)
}

// Reads of suspect data wait for memory like other reads, and a slow client must not block the
// rest.
func TestReadStripeUsesReadBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, func(c *Config) { c.maxGetBytes = 1 }) // allows one read at a time
		data := randomBytes(4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		first, err := r.f.ReadStripe(t.Context(), ref, 0)
		if err != nil {
			t.Fatal(err)
		}
		second := make(chan error, 1)
		go func() {
			s, err := r.f.ReadStripe(t.Context(), ref, 0)
			if err == nil {
				s.Close()
			}
			second <- err
		}()
		time.Sleep(time.Hour)
		if len(second) > 0 || r.f.Stats().GetBytes == 0 {
			t.Errorf("two stripes are held although the budget allows one: %+v", r.f.Stats())
		}
		first.ReleaseBlocks()
		if err := <-second; err != nil { // the first client never reads its data
			t.Error(err)
		}
		if r.f.Stats().SlowBytes == 0 {
			t.Error("the memory of the slow client is not counted")
		}
		first.Close()
		if st := r.f.Stats(); st.GetBytes != 0 || st.SlowBytes != 0 {
			t.Errorf("memory is still charged: %+v", st)
		}
	})
}
