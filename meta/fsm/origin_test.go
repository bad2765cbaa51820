package fsm

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// A filled version keeps its change time, so that older replicated updates are ignored, and its
// list of replication targets. Release 0.2.0 drops both, so commands at its protocol level must
// too.
func TestFillPreservesChangeTimeAndStores(t *testing.T) {
	for level, kept := range map[release.Level]bool{release.Sources: false, release.Replication: true} {
		s, index := newGuardStore(t), uint64(0)
		apply := func(cmd *metapb.Command) {
			t.Helper()
			index++
			cmd.NowMs, cmd.Bucket, cmd.Key, cmd.Needs = 1000, testBucket, "k", uint32(level)
			if r := s.apply(releaseBatch, index, cmd); r.Kind != 0 {
				t.Fatal(r)
			}
		}
		put := func(p *metapb.PutVersion) {
			t.Helper()
			p.Versioning = metapb.Versioning_ENABLED
			apply(&metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: p}})
		}
		change := func(u *metapb.UpdateVersion) {
			t.Helper()
			u.VersionId = idFromName("one")
			apply(&metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: u}})
		}
		put(&metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: idFromName("one"), Size: 1, Etag: "e", Replication: "PENDING", Origin: &metapb.Origin{Source: "old", Version: "v"}}})
		change(&metapb.UpdateVersion{Tags: proto.String("new=1"), ChangedMs: 900})
		change(&metapb.UpdateVersion{Replication: proto.String("COMPLETED"), Store: "a", Stores: []string{"a", "b"}})
		put(&metapb.PutVersion{Fill: true, Manifest: &metapb.Manifest{VersionId: idFromName("one"), Size: 1, Etag: "e",
			Parts: []*metapb.Part{{Number: 1, Size: 1, Inline: []byte("x"), StreamId: idFromName("one"), Etag: "e"}}}})
		change(&metapb.UpdateVersion{Tags: proto.String("old=1"), ChangedMs: 800, Replica: true})
		a, err := Answer(s, 1, &metapb.Query{Bucket: testBucket, Key: "k", Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
		if err != nil || a.Manifest.GetOrigin() != nil || len(a.Manifest.GetParts()) != 1 {
			t.Fatal(a, err)
		}
		if (a.Manifest.Tags == "new=1") != kept || slices.Equal(a.Manifest.Stores, []string{"a"}) != kept {
			t.Errorf("level %d: the version has the tags %q, and is in the stores %q", level, a.Manifest.Tags, a.Manifest.Stores)
		}
	}
}
