package cluster

import (
	"slices"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// uniformView returns a healthy cluster whose drives joined in order.
func uniformView(nodes, drives int, s erasure.Scheme) *View {
	v := &View{Level: release.SchemeChanges, Scheme: s, Settings: &metapb.Settings{}}
	for n := range nodes {
		v.Nodes = append(v.Nodes, NodeView{ID: id.Node{byte(n + 1)}})
		for range drives {
			i := len(v.Drives)
			v.Drives = append(v.Drives, DriveView{ID: id.Drive{byte(i)}, Node: id.Node{byte(n + 1)}, Alive: true, CapacityBytes: 1 << 40, Changed: time.Unix(int64(i), 0)})
		}
	}
	return v
}

func TestWriteScheme(t *testing.T) {
	const large = 10 << 20
	for name, c := range map[string]struct {
		nodes, drives int
		scheme        string
		down, full    []int
		length        int64
		edit          func(*View)
		want          string
	}{
		"healthy":                        {nodes: 3, drives: 2, scheme: "4+2", length: large, want: "4+2"},
		"one drive down leaves a quorum": {nodes: 3, drives: 2, scheme: "4+2", down: []int{0}, length: large, want: "4+2"},
		"one node down":                  {nodes: 3, drives: 2, scheme: "4+2", down: []int{0, 1}, length: large, want: "2+2"},
		"small with one node down":       {nodes: 3, drives: 2, scheme: "4+2", down: []int{0, 1}, length: 150 << 10, want: "2+2"},
		"one larger node down":           {nodes: 3, drives: 4, scheme: "8+4", down: []int{0, 1, 2, 3}, length: large, want: "4+4"},
		"at most m shards per node":      {nodes: 3, drives: 3, scheme: "4+2", down: []int{0, 1, 2, 3, 4}, length: large, want: "1+2"},
		"no room for the parity":         {nodes: 3, drives: 2, scheme: "4+2", down: []int{0, 1, 2, 3}, length: large, want: "4+2"},
		"standalone server":              {nodes: 1, drives: 6, scheme: "4+2", down: []int{0, 1}, length: large, want: "2+2"},
		"no parity":                      {nodes: 3, drives: 1, scheme: "3+0", down: []int{0}, length: large, want: "3+0"},
		"full drives":                    {nodes: 3, drives: 2, scheme: "4+2", full: []int{0, 1}, length: large, want: "4+2"},
		"small":                          {nodes: 8, drives: 2, scheme: "12+4", length: 100 << 10, want: "2+4"},
		"small with full width": {nodes: 8, drives: 2, scheme: "12+4", length: 100 << 10, want: "12+4",
			edit: func(v *View) { v.Settings.FullWidth = true }},
		"older protocol level": {nodes: 3, drives: 2, scheme: "4+2", down: []int{0, 1}, length: 100 << 10, want: "4+2",
			edit: func(v *View) { v.Level-- }},
	} {
		scheme, err := erasure.Parse(c.scheme)
		if err != nil {
			t.Fatal(err)
		}
		v := uniformView(c.nodes, c.drives, scheme)
		for i := range v.Drives {
			v.Drives[i].Alive, v.Drives[i].Status.ReadOnly = !slices.Contains(c.down, i), slices.Contains(c.full, i)
		}
		if c.edit != nil {
			c.edit(v)
		}
		if got := v.writeScheme(v.Candidates(), c.length); got.String() != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestConfineUnprotected(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(d []DriveView)
		want []byte
	}{
		"empty cluster":         {func([]DriveView) {}, []byte{0}},
		"first drive is full":   {func(d []DriveView) { d[0].Status.Shards, d[0].Status.ReadOnly = 5, true }, []byte{0}},
		"first drive is down":   {func(d []DriveView) { d[0].Alive = false }, []byte{0}},
		"first drive drains":    {func(d []DriveView) { d[0].Status.Shards, d[0].State = 5, metapb.Drive_DRAINING }, []byte{1}},
		"a drain was canceled":  {func(d []DriveView) { d[0].Status.Shards, d[0].Changed = 5, time.Unix(9, 0) }, []byte{0}},
		"data is spread anyway": {func(d []DriveView) { d[0].Status.Shards, d[2].Status.Shards = 5, 5 }, []byte{0, 2}},
	} {
		v := uniformView(2, 2, erasure.Scheme{K: 1})
		c.edit(v.Drives)
		var got []byte
		for _, d := range v.UnprotectedCandidates(v.Candidates()) {
			got = append(got, d.ID[0])
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got drives %v, want %v", name, got, c.want)
		}
	}
}
