package history

import (
	"bytes"
	"testing"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// The random commands of TestReplayMatchesStateMachine rarely rotate a noncurrent version.
func TestReplaySkipsRotationOfSupersededVersion(t *testing.T) {
	g, bucket := NewGroup(testGroup, nil), make([]byte, id.Size)
	apply := func(cmd *metapb.Command) {
		cmd.Bucket, cmd.Key = bucket, "k"
		if err := g.Apply(0, cmd); err != nil {
			t.Fatal(err)
		}
	}
	ids := [][]byte{bytes.Repeat([]byte{1}, id.Size), bytes.Repeat([]byte{2}, id.Size)}
	for _, version := range ids {
		m := &metapb.Manifest{VersionId: version, Envelope: &metapb.Envelope{Salt: []byte("old")}}
		apply(&metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, Versioning: metapb.Versioning_ENABLED}}})
	}
	for _, version := range ids {
		u := &metapb.UpdateVersion{VersionId: version, Envelope: &metapb.Envelope{Salt: []byte("new")}, IfSalt: []byte("old"), IfCurrent: true}
		apply(&metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: u}})
	}
	versions := g.loadVersions(encodeObjectKey(bucket, "k"))
	if current, older := versions[0].Envelope.Salt, versions[1].Envelope.Salt; string(current) != "new" || string(older) != "old" {
		t.Errorf("the current version has the %s envelope, and the older version the %s one", current, older)
	}
}
