package cluster

import (
	"strings"
	"testing"

	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

func TestMetadataDriveJoinsAtItsLevelAndKeepsItsRole(t *testing.T) {
	g := newFakeGroup()
	m := newMembership(g, newStorageNode("a", "z"), newLocalDrive("disk"), newLocalDrive("ssd"))
	m.MetadataPaths, m.Node.Levels = []string{"/ssd"}, release.Levels()
	mustJoin(t, m)
	a, err := g.Query(t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil || len(a.GetLayout().GetDrives()) != 1 {
		t.Fatalf("layout before the upgrade: %v, %v", a, err)
	}
	if _, err := g.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: uint32(release.Base), Level: uint32(release.MetadataDrives)}}}); err != nil {
		t.Fatal(err)
	}
	mustJoin(t, m)
	if !g.drive(t, driveID("ssd")).Metadata || g.drive(t, driveID("disk")).Metadata {
		t.Error("the drives have the wrong roles")
	}
	for want, paths := range map[string][]string{"/ssd, which is a metadata drive": nil, "/disk, which is a data drive": {"/ssd", "/disk"}} {
		m.MetadataPaths = paths
		if _, err := m.Join(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with --metadata %v: %v", paths, err)
		}
	}
}
