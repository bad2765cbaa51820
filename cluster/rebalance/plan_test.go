package rebalance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/proto/metapb"
)

// A planned move must never target a drive that has a shard of the data or does not accept shards.
// After the plan is applied, no possible move may remain.
func TestPlanIsValidForRandomClusters(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 5, 3)
	w.putObjects(20, 20_000)
	refs := w.refs()
	for range 2000 {
		w.layout.update(func(v *cluster.View) {
			for i := range v.Drives {
				d := &v.Drives[i]
				d.State = []metapb.Drive_State{0, 0, 0, 0, metapb.Drive_DRAINING, metapb.Drive_GONE}[rng.IntN(6)]
				d.Alive, d.Status.ReadOnly = rng.IntN(5) > 0, rng.IntN(8) == 0
				d.Zone = fmt.Sprint(rng.IntN(3))
			}
		})
		f := shardmove.NewDriveSet(w.layout.View())
		p := newPlanner(f, f.AcceptsShards)
		ref := refs[rng.IntN(len(refs))]
		ref.Drives = slices.Clone(ref.Drives)
		for i := range ref.Drives { // start from a random placement
			for d := w.driveIDs()[rng.IntN(15)]; ; d = w.driveIDs()[rng.IntN(15)] {
				if !slices.Contains(ref.Drives[:i], d) {
					ref.Drives[i] = d
					break
				}
			}
		}
		plan := p.plan(ref)
		for _, m := range plan.moves {
			if m.to.IsZero() {
				continue
			}
			if ref.Drives[m.index] != m.from || slices.Contains(ref.Drives, m.to) || !f.AcceptsShards(m.to) || f.Disposition(m.from) == shardmove.Lost {
				t.Fatalf("%+v of %v", m, ref.Drives)
			}
			if slices.Contains(plan.wanted, m.from) {
				t.Fatalf("a shard is moved off a wanted drive: %+v", m)
			}
			ref.Drives[m.index] = m.to
		}
		for _, m := range p.plan(ref).moves {
			if !m.to.IsZero() {
				t.Fatalf("%+v is left when all was moved", m)
			}
		}
		if plan.missing == 0 && len(plan.moves) == 0 {
			wanted, _ := placement.Choose(p.staying, ref.Data, len(ref.Drives), ref.Layout.M)
			for _, d := range ref.Drives {
				if !slices.Contains(wanted, d) {
					t.Fatal("the plan is empty, but a shard is misplaced")
				}
			}
		}
	}
}
