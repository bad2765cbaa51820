package fsm

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// Release 0.2.0 could garbage-collect data that a replicated version still referenced. Deleting
// such a version must succeed without stopping the group.
func TestMissingDataRecordDoesNotStopGroup(t *testing.T) {
	s, index := newGuardStore(t), uint64(0)
	apply := func(cmd *metapb.Command) {
		t.Helper()
		index++
		cmd.NowMs, cmd.Bucket, cmd.Key = 1000, testBucket, "k"
		if r := s.apply(releaseBatch, index, cmd); r.Kind != 0 {
			t.Fatal(r)
		}
	}
	data := dataIDFromName(1, "lost")
	apply(&metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: idFromName("one"), Size: 1, Etag: "e",
		Parts: []*metapb.Part{{Number: 1, Size: 1, DataId: data, Etag: "e", Placement: &metapb.Placement{
			Layout: &metapb.Layout{K: 1, BlockLen: 1, Length: 1}, Drives: [][]byte{testDriveID(1)}}}}}}}})
	if err := s.Delete(dataKey(data)); err != nil {
		t.Fatal(err)
	}
	index++
	share := &metapb.Command{NowMs: 1000, Bucket: testBucket, Key: "k", Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
		Manifest: &metapb.Manifest{VersionId: idFromName("two"), Etag: "e"}, ShareFrom: idFromName("one"), Versioning: metapb.Versioning_ENABLED}}}
	if r := s.apply(releaseBatch, index, share); r.Kind != uint32(kind.Conflict) {
		t.Errorf("sharing missing data: got %v, want Conflict", r)
	}
	apply(&metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{VersionId: idFromName("one")}}})
	decodeStore(t, s.MapStore).check(t)
}
