package planner

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

const mib = 1 << 20

// world is a model of a cluster and its data.
type world struct {
	policy erasure.Policy
	drives []Drive
	refs   []fanout.Ref
	// rebuildsFail is set if corrupt shards, which the planner cannot see, prevent all rebuilds.
	rebuildsFail bool
}

func (w *world) cluster() *Cluster { return New(w.policy, slices.Clone(w.drives)) }

func (w *world) drive(name id.Drive) *Drive {
	if i := slices.IndexFunc(w.drives, func(d Drive) bool { return d.ID == name }); i >= 0 {
		return &w.drives[i]
	}
	return &Drive{State: Lost}
}

// addNode adds a node with one drive for each amount of free space, in MiB.
func (w *world) addNode(zone string, free ...int64) {
	node := id.Node{byte(len(w.drives) + 1)}
	for _, n := range free {
		w.drives = append(w.drives, Drive{ID: id.Drive{byte(len(w.drives) + 1)}, Node: node, Zone: zone, Weight: 1, Online: true, Unprotected: true, Free: n * mib, Margin: 2 * mib})
	}
}

// addData adds data whose shards are on the drives with the given indexes. -1 stands for no drive.
func (w *world) addData(s erasure.Scheme, length int64, drives ...int) {
	ref := fanout.Ref{Data: id.Data{15: byte(len(w.refs)), 14: byte(len(w.drives)), 13: byte(length >> 12)}, Drives: make([]id.Drive, s.Shards()),
		Layout: erasure.Layout{Scheme: s, BlockLen: erasure.LongBlockLen(s.K), Length: length}}
	for i, d := range drives {
		if d >= 0 {
			ref.Drives[i] = w.drives[d].ID
		}
	}
	w.refs = append(w.refs, ref)
}

func randomScheme(rng *rand.Rand, drives int) erasure.Scheme {
	n := 1 + rng.IntN(min(drives, 8))
	m := rng.IntN(n/2 + 1)
	return erasure.Scheme{K: n - m, M: m}
}

// randomWorld returns a cluster with unequal nodes, and data of several schemes on arbitrary drives.
// Unless healthy is set, drives are also full, offline, draining and lost.
func randomWorld(rng *rand.Rand, maxDrives int, healthy bool) *world {
	w, zones := &world{}, 1+rng.IntN(3)
	for total := 2 + rng.IntN(maxDrives-1); len(w.drives) < total; {
		w.addNode(fmt.Sprint(rng.IntN(zones)), slices.Repeat([]int64{1 << 20}, min(total-len(w.drives), 1+rng.IntN(4)))...)
	}
	for i := range w.drives {
		d := &w.drives[i]
		if d.Weight = float64(1 + rng.IntN(4)); healthy {
			continue
		}
		d.Free = []int64{-mib, mib, 3 * mib, 8 * mib, 30 * mib, 1 << 40}[rng.IntN(6)]
		switch rng.IntN(14) {
		case 0:
			d.Online = false
		case 1:
			d.State, d.Online = Leaving, rng.IntN(4) > 0
		case 2:
			d.State, d.Online = Lost, rng.IntN(4) == 0
		}
	}
	w.policy = erasure.Policy{Scheme: randomScheme(rng, len(w.drives)), FullWidth: rng.IntN(4) == 0}
	schemes := []erasure.Scheme{w.policy.Scheme, randomScheme(rng, len(w.drives)), randomScheme(rng, len(w.drives))}
	for range 1 + rng.IntN(12) {
		s := schemes[rng.IntN(len(schemes))]
		drives := rng.Perm(len(w.drives))[:s.Shards()]
		if s.M > 0 && rng.IntN(6) == 0 {
			drives[rng.IntN(len(drives))] = -1
		}
		w.addData(s, 20_000+rng.Int64N(6*mib), drives...)
	}
	return w
}

// tolerates computes a tolerance by trying every set of failures.
func (w *world) tolerates(ref fanout.Ref) (t tolerance) {
	for kind, domainOf := range []func(*Drive) any{
		func(d *Drive) any { return d.ID }, func(d *Drive) any { return d.Node }, func(d *Drive) any { return d.Zone },
	} {
		var domains []any
		var shards []int // the domain of each shard
		for _, name := range ref.Drives {
			if d := w.drive(name); d.State != Lost {
				if !slices.Contains(domains, domainOf(d)) {
					domains = append(domains, domainOf(d))
				}
				shards = append(shards, slices.Index(domains, domainOf(d)))
			}
		}
		t[kind] = len(domains)
		for failed := range uint(1) << len(domains) {
			left := 0
			for _, d := range shards {
				left += int(^failed >> d & 1)
			}
			if left < ref.Layout.K {
				t[kind] = min(t[kind], bits.OnesCount(failed)-1)
			}
		}
	}
	return t
}

// goal returns the scheme and drives that the data should end up with.
func (w *world) goal(ref fanout.Ref) fanout.Ref {
	if l := ref.Layout; !w.policy.Accepts(l.Scheme, l.Length) {
		ref.Layout.Scheme = w.policy.SchemeFor(l.Length)
		ref.Layout.BlockLen = erasure.LongBlockLen(ref.Layout.K)
	}
	ref.Drives = w.cluster().goal(ref.Data, ref.Layout.Scheme)
	return ref
}

// apply carries out a step, and checks that it is safe.
func (w *world) apply(t rapid.TB, ref fanout.Ref, step Step) fanout.Ref {
	t.Helper()
	after := step.To
	if step.Action != Reencode {
		after = ref
		for _, m := range step.Moves {
			after.Drives = withDrive(after.Drives, m.Index, m.To)
		}
	}
	for i, d := range after.Drives {
		if !d.IsZero() && slices.Index(after.Drives, d) != i {
			t.Fatalf("%+v puts two shards on drive %s", step, d)
		}
	}
	written, freed := step.Space(ref)
	for name, n := range written {
		d := w.drive(name)
		if d.Free -= n; d.State != Staying || !d.Online || d.Free < 0 || d.Free < d.Margin && step.Action != Rebuild {
			t.Fatalf("%+v writes to %+v", step, d)
		}
	}
	for name, n := range freed {
		w.drive(name).Freeing += n
	}
	if start, target, now := w.tolerates(ref), w.tolerates(w.goal(ref)), w.tolerates(after); !now.covers(lowest(start, target)) {
		t.Fatalf("%+v lowers the tolerance from %v to %v, but the target is %v", step, start, now, target)
	}
	return after
}

// succeeds reports whether a step can be carried out. A move from an offline drive is a rebuild
// that needs an extra shard for verification.
func (w *world) succeeds(ref fanout.Ref, step Step) bool {
	if step.Action == Move {
		return w.drive(ref.Drives[step.Moves[0].Index]).Online || !w.rebuildsFail && w.countDrives(ref.Drives, isOnline) > ref.Layout.K
	}
	return step.Action == Reencode || step.Action == Rebuild && !w.rebuildsFail
}

// settle runs the planner to a fixed point, and returns the number of steps of each kind. Replaced
// shards are deleted only when nothing else can happen.
func (w *world) settle(t rapid.TB) map[Action]int {
	t.Helper()
	steps := map[Action]int{}
	for range 500 {
		changed := false
		for i, ref := range w.refs {
			step := w.cluster().Next(ref)
			if w.rebuildsFail {
				step = step.SkipRebuild()
			}
			if w.succeeds(ref, step) {
				w.refs[i], changed = w.apply(t, ref, step), true
				steps[step.Action]++
			}
		}
		if changed {
			continue
		}
		for i := range w.drives {
			d := &w.drives[i]
			changed = changed || d.Freeing > 0
			d.Free, d.Freeing = d.Free+d.Freeing, 0
		}
		if !changed {
			return steps
		}
	}
	t.Fatalf("the planner does not terminate: %+v", w)
	return nil
}

func forEachSeed(t *testing.T, seeds uint64, test func(*testing.T, *rand.Rand)) {
	for seed := range seeds {
		func() {
			defer func() {
				if t.Failed() {
					t.Log("seed", seed)
				}
			}()
			test(t, rand.New(rand.NewPCG(seed, 68)))
		}()
	}
}

func TestPlannerTerminatesAndNeverWeakensData(t *testing.T) {
	total := map[Action]int{}
	forEachSeed(t, 3000, func(t *testing.T, rng *rand.Rand) {
		for action, n := range randomWorld(rng, 20, false).settle(t) {
			total[action] += n
		}
	})
	if total[Rebuild] < 1000 || total[Move] < 1000 || total[Reencode] < 1000 {
		t.Errorf("steps taken: %v; want at least 1000 of each kind", total)
	}
}

func TestHealthyClusterReachesItsGoal(t *testing.T) {
	forEachSeed(t, 3000, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(rng, 20, true)
		w.settle(t)
		for _, ref := range w.refs {
			goal, step := w.goal(ref), w.cluster().Next(ref)
			placed := len(ref.Drives) == 1 || !slices.ContainsFunc(ref.Drives, func(d id.Drive) bool { return !slices.Contains(goal.Drives, d) })
			if step.Action != Nothing || ref.Layout.Scheme != goal.Layout.Scheme || !placed {
				t.Fatalf("data ends as %+v with %+v; want %+v\n%+v", ref, step, goal, w.drives)
			}
		}
	})
}

// helpfulAction searches all possible writes for one that makes blocked data safer, empties a draining
// drive or reaches the policy's scheme. It describes the first one that it finds.
func (w *world) helpfulAction(ref fanout.Ref, reason Reason) string {
	goal, start := w.goal(ref), w.tolerates(ref)
	own := ref
	own.Drives = w.cluster().goal(ref.Data, ref.Layout.Scheme)
	var targets []*Drive
	online, offline := 0, 0
	for i := range w.drives {
		d := &w.drives[i]
		if d.State == Staying && d.Online {
			targets = append(targets, d)
		}
		if slices.Contains(ref.Drives, d.ID) {
			online, offline = online+oneIf(d.Online), offline+oneIf(!d.Online && d.State != Lost)
		}
	}
	if online < ref.Layout.K {
		return ""
	}
	floor := lowest(start, highest(w.tolerates(own), w.tolerates(goal)))
	for i, name := range ref.Drives {
		for _, d := range targets {
			from, after := w.drive(name), ref
			after.Drives = withDrive(ref.Drives, i, d.ID)
			now, size := w.tolerates(after), ref.Layout.ShardLen()
			switch {
			case slices.Contains(ref.Drives, d.ID):
			case from.State == Lost && d.Free >= size:
				return fmt.Sprintf("rebuild shard %d on %s", i, d.ID)
			case from.State == Lost || d.room() < size || !now.covers(floor):
			case from.State == Leaving && (from.Online || online > ref.Layout.K), from.Online && now.covers(start) && !start.covers(lowest(now, w.tolerates(own))):
				return fmt.Sprintf("move shard %d to %s", i, d.ID)
			}
		}
	}
	// Re-encoding waits for an offline drive by design.
	if goal.Layout.Scheme == ref.Layout.Scheme || offline > 0 || reason == Offline {
		return ""
	}
	for set := range uint(1) << len(targets) {
		after := goal
		after.Drives = nil
		for i, d := range targets {
			if set>>i&1 == 1 && d.room() >= goal.Layout.ShardLen() {
				after.Drives = append(after.Drives, d.ID)
			}
		}
		if len(after.Drives) == goal.Layout.Shards() && w.tolerates(after).covers(lowest(start, w.tolerates(goal))) {
			return fmt.Sprintf("re-encode on %s", after.Drives)
		}
	}
	return ""
}

func TestBlockedDataHasNoHelpfulStep(t *testing.T) {
	reasons := map[Reason]int{}
	forEachSeed(t, 4000, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(rng, 8, false)
		w.settle(t)
		for _, ref := range w.refs {
			step := w.cluster().Next(ref)
			if step.Action != Blocked {
				continue
			}
			reasons[step.Reason]++
			if action := w.helpfulAction(ref, step.Reason); action != "" {
				t.Fatalf("%+v is blocked for reason %d, but the planner could %s\n%+v %+v", ref, step.Reason, action, w.policy, w.drives)
			}
			involved := slices.Concat(ref.Drives, w.goal(ref).Drives)
			if step.Reason == Offline && !slices.ContainsFunc(involved, func(d id.Drive) bool { return !w.drive(d).Online && w.drive(d).State != Lost }) {
				t.Fatalf("%+v waits for an offline drive, but needs none: %+v", ref, w.drives)
			}
		}
	})
	for _, reason := range []Reason{Unreadable, Offline, TooFewDrives, NoSpace} {
		if reasons[reason] < 100 {
			t.Errorf("reason %d occurred only %d times", reason, reasons[reason])
		}
	}
}
