package server

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/id"
)

func TestPlanDrives(t *testing.T) {
	ours, theirs := id.Cluster{1}, id.Cluster{2}
	empty := func(path string) dirState { return dirState{path: path, empty: true} }
	drive := func(path string, c id.Cluster, n byte) dirState {
		return dirState{path: path, cluster: c, drive: id.Drive{n}}
	}
	for _, c := range []struct {
		name   string
		dirs   []dirState
		format []string
		open   []string
		fresh  bool
		refuse string
	}{
		{name: "first start", dirs: []dirState{empty("a"), empty("b"), empty("c")}, format: []string{"a", "b", "c"}, fresh: true},
		{name: "one drive", dirs: []dirState{empty("a")}, format: []string{"a"}, fresh: true},
		{name: "two drives", dirs: []dirState{empty("a"), empty("b")}, refuse: "two drives are not supported"},
		{name: "second start", dirs: []dirState{drive("a", ours, 1), drive("b", ours, 2)}, open: []string{"a", "b"}},
		{name: "a lost drive was replaced", dirs: []dirState{drive("a", ours, 1), empty("b"), drive("c", ours, 3)}, format: []string{"b"}, open: []string{"a", "c"}},
		{name: "a foreign drive", dirs: []dirState{drive("a", ours, 1), drive("b", theirs, 2)}, refuse: "b belongs to cluster 02"},
		{name: "a copied drive", dirs: []dirState{drive("a", ours, 1), drive("b", ours, 1)}, refuse: "both contain drive"},
		{name: "a drive that fails", dirs: []dirState{drive("a", ours, 1), {path: "b", err: errors.New("I/O error"), deviceFailed: true}}, open: []string{"a"}},
		{name: "all drives fail", dirs: []dirState{{path: "b", err: errors.New("I/O error"), deviceFailed: true}}, refuse: "I/O error"},
		{name: "a different secret", dirs: []dirState{{path: "a", cluster: ours, secretMismatch: true}}, refuse: "different cluster secret"},
		{name: "not a drive", dirs: []dirState{empty("a"), {path: "b", err: errors.New("holds other files")}}, refuse: "b: holds other files"},
	} {
		p, err := planDrives(c.dirs, true)
		if c.refuse != "" {
			if err == nil || !strings.Contains(err.Error(), c.refuse) {
				t.Errorf("%s: got %v, want an error with %q", c.name, err, c.refuse)
			}
			continue
		}
		if err != nil || p.fresh != c.fresh || !slices.Equal(p.format, c.format) || !slices.Equal(p.open, c.open) {
			t.Errorf("%s: got %+v, %v", c.name, p, err)
		}
		if len(c.open) > 0 && p.cluster != ours {
			t.Errorf("%s: cluster %s, want %s", c.name, p.cluster, ours)
		}
	}
}

// With two drives, losing either one would lose the quorum.
func TestTwoDriveClusterIsRejected(t *testing.T) {
	if _, err := chooseClusterParams([]int{1, 1}, erasure.Scheme{K: 1, M: 1}); err == nil {
		t.Error("a cluster with two drives was accepted")
	}
}
