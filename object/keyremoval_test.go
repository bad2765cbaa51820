package object

import (
	"context"
	"strings"
	"testing"

	"holdfast/bucket/customerkey"
	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

func (s *testStore) removeKey(name string, force bool) error {
	_, err := s.ChangeCustomerKeys(s.t.Context(), "b", CustomerKeyChange{Name: name, Remove: true, Force: force})
	return err
}

func TestOnlyRetiredUnusedKeyCanBeRemoved(t *testing.T) {
	s, key, ctx := newStore(t), newCustomerKey(t, 1), t.Context()
	wantRejected := func(force bool, reason string) {
		t.Helper()
		if err := s.removeKey("one", force); !kind.Is(err, kind.InvalidRequest) || !strings.Contains(err.Error(), reason) {
			t.Fatalf("got %v, want a rejection with %q", err, reason)
		}
	}
	s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
	wantRejected(true, "must be retired")
	upload := s.startKeyedUpload("z", key)
	s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
	wantRejected(true, "use it")

	s.changeKeys(CustomerKeyChange{Name: "one", Reactivate: true})
	_, err := s.CompleteUpload(ctx, upload)
	must(t, err)
	for n := range MaxListKeys { // moves the version to the second page
		s.put(strings.Repeat("a", n+1), nil, nil)
	}
	s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
	wantRejected(true, "use it")

	must(t, s.rewrap(RewrapRequest{Key: "z", OldKey: key, NewKey: newCustomerKey(t, 2)}))
	wantRejected(false, "would allow writes")
	must(t, s.removeKey("one", true))
	s.put("again", nil, key)
	s.changeKeys(CustomerKeyChange{Name: "one", Register: newCustomerKey(t, 3)})
}

func TestBucketStaysEnforcedAfterLastKeyIsRemoved(t *testing.T) {
	s, key, on, off := newStore(t), newCustomerKey(t, 1), true, false
	s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
	s.changeKeys(CustomerKeyChange{Enforce: &on})
	s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
	must(t, s.removeKey("one", false))
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: strings.NewReader(""), Customer: key})
	wantKind(t, err, kind.AccessDenied)
	s.changeKeys(CustomerKeyChange{Enforce: &off})
	s.put("k", nil, key)
}

// interceptedMetadata calls before once, ahead of the first command that matches.
type interceptedMetadata struct {
	Metadata
	matches func(*metapb.Command) bool
	before  chan func()
}

func (m *interceptedMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if m.matches(cmd) {
		select {
		case f := <-m.before:
			f()
		default:
		}
	}
	return m.Metadata.Apply(ctx, group, cmd)
}

func (s *testStore) beforeCommand(matches func(*metapb.Command) bool, f func()) {
	m := &interceptedMetadata{Metadata: s.cfg.Metadata, matches: matches, before: make(chan func(), 1)}
	m.before <- f
	s.cfg.Metadata = m
}

func TestRemovalNoticesReactivationAfterItsScan(t *testing.T) {
	s, key := newStore(t), newCustomerKey(t, 1)
	s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
	s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
	s.beforeCommand(func(cmd *metapb.Command) bool { return cmd.GetUpdateBucket() != nil }, func() {
		s.changeKeys(CustomerKeyChange{Name: "one", Reactivate: true})
		s.put("k", nil, key)
		s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
	})
	wantKind(t, s.removeKey("one", true), kind.InvalidRequest)
}

func TestCheckpointFencesAdmittedWrite(t *testing.T) {
	s, key := newStore(t), newCustomerKey(t, 1)
	s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
	s.beforeCommand(func(cmd *metapb.Command) bool { return cmd.GetPutVersion() != nil }, func() {
		s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
		page, err := s.ListKeyUsage(t.Context(), KeyUsageRequest{Bucket: "b", Limit: 1, Checkpoint: true})
		if err != nil || !page.Checkpoint.Fenced {
			t.Errorf("checkpoint %+v, %v", page.Checkpoint, err)
		}
	})
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: strings.NewReader(""), Customer: key})
	wantKind(t, err, kind.AccessDenied)
}

func TestCheckpointIsNotFencedDuringUpgrade(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.cfg.Level = func() release.Level { return release.RegisteredKeys }
		page, err := s.ListKeyUsage(t.Context(), KeyUsageRequest{Bucket: "b", Limit: 1, Checkpoint: true})
		if err != nil || page.Checkpoint.Fenced {
			t.Errorf("checkpoint %+v, %v", page.Checkpoint, err)
		}
	})
}

func TestRotationStatus(t *testing.T) {
	for _, c := range []struct{ status, reason, want string }{
		{"", "", ""},
		{replication.Completed, "", ""},
		{replication.Replica, "", ""},
		{replication.Pending, "", replication.Pending},
		{replication.Failed, "InvalidRequest: the replica is locked", replication.Failed},
		{replication.Failed, "SrcObjectNotEligible: the target accepts no SSE-C", ""},
		{"", "KeyRotationNotReplicated: no rule covers the replica", replication.Failed},
	} {
		if got := rotationStatus(&metapb.Manifest{Replication: c.status, ReplicationError: c.reason}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestKeyIsRejectedAsNameUnlessAlreadyStored(t *testing.T) {
	s, key, name := newStore(t), newCustomerKey(t, 'k'), strings.Repeat("k", 32)
	register := func(name string, fill byte) error {
		_, err := s.ChangeCustomerKeys(t.Context(), "b", CustomerKeyChange{Name: name, Register: newCustomerKey(t, fill)})
		return err
	}
	wantKind(t, register(name, 'k'), kind.InvalidArgument)
	must(t, register("one", 'k'))
	wantKind(t, register("old-"+name, 'x'), kind.InvalidArgument)

	r, err := s.keyRegistry("b")
	must(t, err)
	r.Keys = []customerkey.Key{{Name: name}} // as release 0.4.0 would have stored it
	doc, err := r.Encode()
	must(t, err)
	_, err = s.UpdateBucket(t.Context(), "b", BucketChange{Documents: map[string][]byte{DocumentCustomerKeys: doc}})
	must(t, err)
	must(t, register(name, 'k'))
	s.put("k", nil, key)
	s.changeKeys(CustomerKeyChange{Name: name, Retire: true})
}
