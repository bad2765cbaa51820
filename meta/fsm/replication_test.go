package fsm

import (
	"fmt"
	"testing"

	"holdfast/proto/metapb"
)

// The status is COMPLETED once all targets have the version, and FAILED while any target fails.
func TestReplicationStatusWithMultipleTargets(t *testing.T) {
	both, one := []string{"a", "b"}, []string{"a"}
	m := &metapb.Manifest{Replication: "PENDING"}
	for n, step := range []struct {
		store, status string
		stores        []string
		want          string
	}{
		{"a", "COMPLETED", both, "PENDING"},
		{"a", "COMPLETED", both, "PENDING"}, // duplicate update
		{"b", "FAILED", both, "FAILED"},
		{"a", "COMPLETED", both, "FAILED"},
		{"b", "COMPLETED", both, "COMPLETED"},
		{"a", "FAILED", both, "FAILED"},
		{"a", "COMPLETED", one, "COMPLETED"}, // the rule for b was deleted
	} {
		setReplicationStatus(m, &metapb.UpdateVersion{Replication: &step.status, Store: step.store, Stores: step.stores})
		if m.Replication != step.want {
			t.Errorf("step %d: the status is %s, want %s", n, m.Replication, step.want)
		}
	}
	if len(m.Stores) > 0 {
		t.Errorf("%q are left", m.Stores)
	}
}

// Updates that do not fit are left for the next command, and deleted versions are skipped.
func TestStatusUpdatesAreSplitAcrossTransactions(t *testing.T) {
	s, index := &meteredStore{MapStore: NewMapStore()}, uint64(0)
	apply := func(cmd *metapb.Command) *metapb.Result {
		index++
		s.entries, s.bytes = 0, 0
		cmd.Bucket, cmd.NowMs = testBucket, 1<<40
		r, err := Apply(s, 1, index, cmd)
		if err != nil || r.Kind != 0 {
			t.Fatal(r, err)
		}
		if s.bytes > badgerMaxBytes-50<<10 {
			t.Fatalf("%T writes %d bytes", cmd.Op, s.bytes)
		}
		return r
	}
	var noted []*metapb.Noted
	status := "COMPLETED"
	for n := range 100 {
		key, version := fmt.Sprint("key", n), fmt.Appendf(nil, "%016d", n)
		parts := []*metapb.Part{{Number: 1, Size: maxInline, Inline: make([]byte, maxInline), StreamId: version, Etag: "e"}}
		apply(&metapb.Command{Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Versioning: metapb.Versioning_ENABLED,
			Manifest: &metapb.Manifest{VersionId: version, Size: maxInline, Etag: "e", Parts: parts, Replication: "PENDING"}}}})
		noted = append(noted, &metapb.Noted{Key: key, Update: &metapb.UpdateVersion{VersionId: version, Replication: &status}},
			&metapb.Noted{Key: "gone", Update: &metapb.UpdateVersion{VersionId: version, Replication: &status}})
	}
	commands := 0
	for rest := noted; len(rest) > 0; commands++ {
		rest = rest[apply(&metapb.Command{Op: &metapb.Command_NoteReplicated{NoteReplicated: &metapb.NoteReplicated{Noted: rest}}}).Done:]
	}
	for n := 0; n < len(noted); n += 2 {
		a, err := Answer(s, 1, &metapb.Query{Bucket: testBucket, Key: noted[n].Key, Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
		if err != nil || a.Manifest.GetReplication() != status {
			t.Fatalf("%s: %v, %v", noted[n].Key, a.Manifest.GetReplication(), err)
		}
	}
	if commands < 3 {
		t.Errorf("took %d commands, want at least 3", commands)
	}
}
