package fsm

import (
	"bytes"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// fenceGroup applies commands to one key of testBucket.
type fenceGroup struct {
	t     *testing.T
	s     *MapStore
	index uint64
}

func (g *fenceGroup) apply(cmd *metapb.Command, want kind.Kind) *metapb.Result {
	g.t.Helper()
	g.index++
	cmd.Bucket, cmd.Key = testBucket, "k"
	res, err := Apply(g.s, 1, g.index, cmd)
	if err != nil || kind.Kind(res.Kind) != want {
		g.t.Fatalf("%v: got %v and %v, want kind %d", cmd, res, err, want)
	}
	return res
}

func fenceCommand(revision uint64) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_FenceKeys{FenceKeys: &metapb.FenceKeys{Revision: revision}}}
}

// putEnvelopeCommand returns a command that stores an empty replica whose ID and time are n.
func putEnvelopeCommand(n byte, env *metapb.Envelope, revision uint64) *metapb.Command {
	m := &metapb.Manifest{VersionId: bytes.Repeat([]byte{n}, 16), ModifiedMs: int64(n), Envelope: env}
	return &metapb.Command{KeyRevision: revision, Op: &metapb.Command_PutVersion{
		PutVersion: &metapb.PutVersion{Manifest: m, Versioning: metapb.Versioning_ENABLED, Order: metapb.Order_TIME}}}
}

func TestKeyFenceRejectsOnlyOutdatedSSECWrites(t *testing.T) {
	g, customer := &fenceGroup{t: t, s: NewMapStore()}, &metapb.Envelope{Salt: []byte{1}}
	g.apply(putEnvelopeCommand(1, customer, 0), 0)
	g.apply(fenceCommand(7), 0)
	g.apply(fenceCommand(3), 0) // a delayed command must not lower the fence

	// Releases without fences propose revision 0.
	for _, revision := range []uint64{0, 6} {
		if res := g.apply(putEnvelopeCommand(2, customer, revision), kind.Conflict); res.KeyFence != 7 {
			t.Errorf("got fence %d, want 7", res.KeyFence)
		}
	}
	g.apply(putEnvelopeCommand(2, customer, 7), 0)
	g.apply(putEnvelopeCommand(3, nil, 0), 0)
	g.apply(putEnvelopeCommand(4, &metapb.Envelope{Method: 1}, 0), 0)
}

func TestKeyFenceIsDeletedOnlyWithItsBucket(t *testing.T) {
	g := &fenceGroup{t: t, s: NewMapStore()}
	closeBucket := func(keepUploads bool) {
		g.apply(&metapb.Command{Op: &metapb.Command_CloseBucket{CloseBucket: &metapb.CloseBucket{KeepUploads: keepUploads}}}, 0)
	}
	g.apply(fenceCommand(7), 0)
	closeBucket(true)
	g.apply(&metapb.Command{Op: &metapb.Command_OpenBucket{OpenBucket: &metapb.OpenBucket{}}}, 0)
	g.apply(putEnvelopeCommand(1, &metapb.Envelope{}, 6), kind.Conflict)
	closeBucket(false)
	g.apply(fenceCommand(8), kind.NoSuchBucket)
	if b, err := g.s.Get(keyFenceKey(testBucket)); b != nil || err != nil {
		t.Errorf("the fence of a deleted bucket is %x, %v", b, err)
	}
}

func TestEnvelopeScanFindsVersionThatMovedToDeletedMarker(t *testing.T) {
	g := &fenceGroup{t: t, s: NewMapStore()}
	older := g.apply(putEnvelopeCommand(5, &metapb.Envelope{}, 0), 0).Manifest
	marker := g.apply(putEnvelopeCommand(6, &metapb.Envelope{}, 0), 0).Manifest
	g.apply(&metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{VersionId: marker.VersionId}}}, 0)
	g.apply(putEnvelopeCommand(1, nil, 0), 0) // shifts the newer version up
	a, err := Answer(g.s, 1, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{
		KeyAfter: "k", SequenceAfter: marker.Sequence, VersionAfter: marker.VersionId, Envelopes: true, Limit: 10}}})
	if err != nil || len(a.Entries) == 0 || !bytes.Equal(a.Entries[0].Current.VersionId, older.VersionId) {
		t.Errorf("the scan skipped a version: %v, %v", a, err)
	}
}
