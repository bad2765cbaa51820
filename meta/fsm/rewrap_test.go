package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func TestRewrapReplacesOnlyTheEnvelope(t *testing.T) {
	const now = 1 << 40
	old, fresh := &metapb.Envelope{Salt: []byte("old")}, &metapb.Envelope{Salt: []byte("new"), KeyName: "k", RewrappedMs: now}
	retention := func(mode metapb.Retention_Mode, until int64) *metapb.Retention {
		return &metapb.Retention{Mode: mode, UntilMs: until}
	}
	for name, c := range map[string]struct {
		stored     *metapb.Manifest
		update     *metapb.UpdateVersion // merged into a valid rotation
		want       kind.Kind
		wantStatus string
	}{
		"unlocked":          {stored: &metapb.Manifest{Envelope: old}},
		"retry":             {stored: &metapb.Manifest{Envelope: fresh, LegalHold: true, Replication: "COMPLETED"}, wantStatus: "COMPLETED"},
		"expired retention": {stored: &metapb.Manifest{Envelope: old, Retention: retention(metapb.Retention_COMPLIANCE, now)}},
		"replicated":        {stored: &metapb.Manifest{Envelope: old, Replication: "COMPLETED"}, wantStatus: "PENDING"},
		"replica":           {stored: &metapb.Manifest{Envelope: old, Replication: "REPLICA"}, wantStatus: "REPLICA"},
		"legal hold":        {stored: &metapb.Manifest{Envelope: old, LegalHold: true}, want: kind.AccessDenied},
		"governance":        {stored: &metapb.Manifest{Envelope: old, Retention: retention(metapb.Retention_GOVERNANCE, now+1)}, want: kind.AccessDenied},
		"compliance":        {stored: &metapb.Manifest{Envelope: old, Retention: retention(metapb.Retention_COMPLIANCE, now+1)}, want: kind.AccessDenied},
		"rotated meanwhile": {stored: &metapb.Manifest{Envelope: &metapb.Envelope{Salt: []byte("other")}}, want: kind.Conflict},
		"unencrypted":       {stored: &metapb.Manifest{}, want: kind.InvalidRequest},
		"managed":           {stored: &metapb.Manifest{Envelope: &metapb.Envelope{Salt: old.Salt, Method: 1}}, want: kind.InvalidRequest},
		"with hold release": {stored: &metapb.Manifest{Envelope: old}, update: &metapb.UpdateVersion{LegalHold: proto.Bool(false)}, want: kind.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			s := NewMapStore()
			apply := func(index uint64, cmd *metapb.Command) (kind.Kind, *metapb.Manifest) {
				cmd.Bucket, cmd.Key, cmd.NowMs = testBucket, "key", now
				res, err := Apply(s, 1, index, cmd)
				if err != nil {
					t.Fatal(err)
				}
				a, err := Answer(s, 1, &metapb.Query{Bucket: testBucket, Key: "key", Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
				if err != nil {
					t.Fatal(err)
				}
				return kind.Kind(res.Kind), a.Manifest
			}
			c.stored.VersionId, c.stored.Size = make([]byte, 16), 1
			c.stored.Parts = []*metapb.Part{{Number: 1, Size: 1, Inline: []byte("x")}}
			_, want := apply(1, &metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: c.stored}}})
			u := &metapb.UpdateVersion{Envelope: fresh, IfSalt: old.Salt, Replication: proto.String("PENDING")}
			proto.Merge(u, c.update)
			result, got := apply(2, &metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: u}})
			if c.want == 0 {
				want.Envelope, want.Replication = fresh, c.wantStatus
			}
			if result != c.want || !proto.Equal(got, want) {
				t.Errorf("got %v and %v, want %v and %v", result, got, c.want, want)
			}
		})
	}
}
