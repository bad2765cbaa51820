package cluster

import (
	"strings"
	"testing"

	"holdfast/cluster/gossip"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

func TestSingleServerRejectsNewerProtocolLevel(t *testing.T) {
	g := newFakeGroup()
	m := newMembership(g, gossip.Node{}, newLocalDrive("one"))
	mustJoin(t, m)
	raise := &metapb.SetLevel{IfLevel: uint32(release.Base), Level: uint32(release.Levels().Max) + 1}
	if _, err := g.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_SetLevel{SetLevel: raise}}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Join(t.Context()); err == nil || !strings.Contains(err.Error(), "protocol level") {
		t.Errorf("Join returned %v", err)
	}
}
