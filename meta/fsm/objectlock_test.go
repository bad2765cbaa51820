package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// A replicated update can always tighten a lock, but can weaken it only as its Locks mode allows.
func TestReplicatedUpdatesPreserveLocks(t *testing.T) {
	const now = 1 << 40
	lock := func(mode metapb.Retention_Mode, until int64, hold bool) *metapb.Manifest {
		return &metapb.Manifest{VersionId: idFromName("one"), Retention: &metapb.Retention{Mode: mode, UntilMs: until}, LegalHold: hold}
	}
	released := lock(metapb.Retention_NONE, 0, false)
	released.HoldReleased = true
	none, governance, compliance := metapb.Retention_NONE, metapb.Retention_GOVERNANCE, metapb.Retention_COMPLIANCE
	for _, row := range []struct {
		name              string
		locks             metapb.Locks
		here, there, want *metapb.Manifest
	}{
		{"nothing is lifted", metapb.Locks_KEEP, lock(governance, now+9, true), lock(none, 0, false), lock(governance, now+9, true)},
		{"the stricter lock wins", metapb.Locks_KEEP, lock(governance, now+9, false), lock(compliance, now+5, true), lock(compliance, now+9, true)},
		{"expired retention is replaced", metapb.Locks_KEEP, lock(compliance, now-1, false), lock(governance, now+5, false), lock(governance, now+5, false)},
		{"governance and holds are lifted", metapb.Locks_LIFT, lock(governance, now+9, true), lock(none, 0, false), lock(none, 0, false)},
		{"a newer update without a hold clears the released flag", metapb.Locks_LIFT, released, lock(none, 0, false), lock(none, 0, false)},
		{"a newer update sets the released flag", metapb.Locks_LIFT, lock(none, 0, false), released, released},
		{"compliance is never lifted", metapb.Locks_LIFT, lock(compliance, now+9, true), lock(governance, now+5, false), lock(compliance, now+9, false)},
	} {
		t.Run(row.name, func(t *testing.T) {
			s, index := NewMapStore(), uint64(0)
			apply := func(cmd *metapb.Command) *metapb.Result {
				index++
				cmd.Bucket, cmd.Key, cmd.NowMs = testBucket, "k", now
				r, err := Apply(s, 1, index, cmd)
				if err != nil || r.Kind != 0 {
					t.Fatal(r, err)
				}
				return r
			}
			apply(&metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Versioning: metapb.Versioning_ENABLED, Manifest: row.here}}})
			got := apply(&metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: &metapb.UpdateVersion{VersionId: idFromName("one"), Replica: true, ChangedMs: now,
				Tags: proto.String("a=b"), Retention: row.there.Retention, LegalHold: &row.there.LegalHold, HoldReleased: row.there.HoldReleased, Locks: row.locks}}}).Manifest
			want := row.want.Retention
			if want.Mode == none {
				want = nil
			}
			if !proto.Equal(got.Retention, want) || got.LegalHold != row.want.LegalHold || got.HoldReleased != row.want.HoldReleased || got.Tags != "a=b" {
				t.Errorf("the version has %v, hold %v, tags %q; want %v, hold %v", got.Retention, got.LegalHold, got.Tags, want, row.want.LegalHold)
			}
		})
	}
}

func TestFutureVersionTimeDoesNotExpireRetention(t *testing.T) {
	const now, future = 1 << 40, 1 << 42
	s := NewMapStore()
	apply := func(index uint64, cmd *metapb.Command) *metapb.Result {
		cmd.Bucket, cmd.Key, cmd.NowMs = testBucket, "k", now
		r, err := Apply(s, 1, index, cmd)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	apply(1, &metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: idFromName("one"),
		Retention: &metapb.Retention{Mode: metapb.Retention_COMPLIANCE, UntilMs: now + 1000}}}}})
	marker := func(v metapb.Versioning) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{MarkerId: idFromName("two"), Versioning: v, ModifiedMs: future}}}
	}
	if r := apply(2, marker(metapb.Versioning_SUSPENDED)); kind.Kind(r.Kind) != kind.AccessDenied {
		t.Errorf("marker replacing a locked version: %v", r)
	}
	if r := apply(3, marker(metapb.Versioning_ENABLED)); r.Kind != 0 || r.Manifest.ModifiedMs != future {
		t.Errorf("a marker above a locked version: %v", r)
	}
}
