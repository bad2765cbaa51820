package planner

import (
	"testing"

	"holdfast/erasure"
)

func newWorld(k, m int) *world {
	return &world{policy: erasure.Policy{Scheme: erasure.Scheme{K: k, M: m}, FullWidth: true}}
}

func (w *world) addObjects(n int, s erasure.Scheme, drives ...int) {
	for range n {
		w.addData(s, mib, drives...)
	}
}

// wantFinished runs the planner, and checks that all data then has the policy's scheme.
func (w *world) wantFinished(t *testing.T) {
	t.Helper()
	w.settle(t)
	for _, ref := range w.refs {
		if step := w.cluster().Next(ref); ref.Layout.Scheme != w.policy.Scheme || step.Action != Nothing {
			t.Fatalf("data ends with scheme %s and the step %+v", ref.Layout.Scheme, step)
		}
	}
}

func TestDataOnFullDriveGetsParityFirst(t *testing.T) {
	w := newWorld(4, 2)
	w.addNode("", -20, 500, 500, 500, 500, 500)
	w.addObjects(100, erasure.Scheme{K: 1}, 0)
	if step := w.cluster().Next(w.refs[0]); !step.Urgent || step.To.Layout.Scheme != (erasure.Scheme{K: 3, M: 2}) {
		t.Errorf("first step = %+v, want scheme 3+2", step)
	}
	w.wantFinished(t)
}

func TestNarrowDataOnFullNodesIsWidened(t *testing.T) {
	w := newWorld(4, 2)
	w.addNode("", -5, -5)
	w.addNode("", -5, -5)
	w.addNode("", 45, 45)
	w.addObjects(100, erasure.Scheme{K: 2, M: 2}, 0, 1, 2, 3)
	w.wantFinished(t)
}

func TestNearlyFullDrivesAreReencodedInStages(t *testing.T) {
	w := newWorld(4, 2)
	w.addNode("", 3, 3, 3, 3, 3, 3)
	for i := range 6 {
		w.addObjects(20, erasure.Scheme{K: 2, M: 2}, i, (i+1)%6, (i+2)%6, (i+3)%6)
	}
	w.wantFinished(t)
}

func TestOldSchemeIsRebuiltBeforeItIsReencoded(t *testing.T) {
	w := newWorld(4, 2)
	w.addNode("", 500, 500, 500, 500, 500, 500)
	w.addObjects(1, erasure.Scheme{K: 2, M: 1}, 0, 1, 2)
	w.drives[0].State, w.drives[0].Online = Lost, false
	if step := w.cluster().Next(w.refs[0]); step.Action != Rebuild {
		t.Errorf("first step = %+v, want a rebuild", step)
	}
	w.settle(t)
	if step := w.cluster().Next(w.refs[0]); step.Reason != TooFewDrives || w.tolerates(w.refs[0])[byDrive] != 2 {
		t.Errorf("data ends as %+v with the step %+v", w.refs[0], step)
	}
}

func TestOnlyRebuildsUseTheMargin(t *testing.T) {
	w := newWorld(2, 1)
	w.addNode("", 1, 1, 1, 1)
	w.addObjects(1, w.policy.Scheme, 0, 1, 2)
	w.drives[0].State = Leaving
	if step := w.cluster().Next(w.refs[0]); step.Reason != NoSpace {
		t.Errorf("drain = %+v, want it to wait for space", step)
	}
	w.drives[0].State = Lost
	if step := w.cluster().Next(w.refs[0]); step.Action != Rebuild {
		t.Errorf("repair = %+v, want a rebuild", step)
	}
}

func TestNothingIsReencodedBeforeTheLayoutIsLoaded(t *testing.T) {
	w := newWorld(0, 0)
	w.addNode("", 9, 9, 9)
	w.addObjects(1, erasure.Scheme{K: 2, M: 1}, 0, 1, 2)
	if step := New(w.policy, nil).Next(w.refs[0]); step.Action != Blocked || step.Pending {
		t.Errorf("step = %+v", step)
	}
}
