package operations

import (
	"fmt"
	"testing"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

func TestReplacementsBeyondToleranceNeedConfirmation(t *testing.T) {
	// Each letter is a drive: online (o), down (d), lost (l), retired (t), removed (r) or abandoned (a).
	// The first directories of the first node were empty.
	for name, c := range map[string]struct {
		nodes       []string
		empty, want int
		newNodeID   bool
	}{
		"as many as the parity":       {nodes: []string{"ddoooo"}, empty: 2},
		"more than the parity":        {nodes: []string{"dddooo"}, empty: 3, want: 3},
		"one disk was mounted":        {nodes: []string{"oddooo"}, empty: 3, want: 3},
		"already rebuilt":             {nodes: []string{"tddooooo"}, empty: 3},
		"removed or abandoned":        {nodes: []string{"raddoo"}, empty: 4},
		"on several nodes":            {nodes: []string{"do", "lo", "do"}, empty: 1, want: 1},
		"one wiped node":              {nodes: []string{"dddd", "oooo", "oooo"}, empty: 4, newNodeID: true},
		"a wiped node and a drive":    {nodes: []string{"dddd", "dooo", "oooo"}, empty: 4, want: 4, newNodeID: true},
		"new drives during an outage": {nodes: []string{"", "dd", "dd", "oo"}, empty: 4},
	} {
		v := &cluster.View{Scheme: erasure.Scheme{K: 4, M: 2}}
		var abandoned []id.Drive
		for n, drives := range c.nodes {
			node := cluster.NodeView{ID: id.Node{byte(n + 1)}, Name: fmt.Sprint(n), PeerAddress: fmt.Sprint(n), Local: n == 0 && !c.newNodeID}
			v.Nodes = append(v.Nodes, node)
			for i, state := range drives {
				d := cluster.DriveView{ID: id.Drive{byte(n + 1), byte(i)}, Node: node.ID, Alive: state == 'o', Removed: state == 'r'}
				d.Status.Path, d.State = fmt.Sprint("/", i), map[rune]metapb.Drive_State{'l': metapb.Drive_GONE, 't': metapb.Drive_RETIRED}[state]
				if c.newNodeID { // an empty node cannot know that its drives were taken over from MinIO
					d.Status.Path += "/.holdfast"
				}
				if v.Drives = append(v.Drives, d); state == 'a' {
					abandoned = append(abandoned, d.ID)
				}
			}
		}
		if c.newNodeID {
			v.Nodes = append(v.Nodes, cluster.NodeView{ID: id.Node{9}, Name: "0", Local: true})
		}
		if got := UnconfirmedReplacements(v, []string{"/0", "/1", "/2", "/3"}[:c.empty], abandoned); len(got) != c.want {
			t.Errorf("%s: %v need confirmation, want %d", name, got, c.want)
		}
	}
}
