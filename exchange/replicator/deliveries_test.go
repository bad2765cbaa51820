package replicator_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/bucket/replication"
	"holdfast/exchange/replicator"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/meta/documents"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// rule returns a replication rule for a bucket of the other site. It does not cover existing
// objects.
func rule(destination, status, prefix string) string {
	return fmt.Sprintf(`<Rule><Priority>%d</Priority><Filter><Prefix>%s</Prefix></Filter><Status>%s</Status>`+
		`<Destination><Bucket>arn:aws:s3::other:%s</Bucket></Destination><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication></Rule>`,
		len(destination), prefix, status, destination)
}

// setRules replaces the replication rules without starting a scan.
func (s *site) setRules(t *testing.T, rules ...string) {
	t.Helper()
	var doc []byte
	if len(rules) > 0 {
		doc = []byte(`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>` + strings.Join(rules, "") + `</ReplicationConfiguration>`)
	}
	_, err := s.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: doc}})
	must(t, err)
}

// newFanOut returns two sites. The first replicates to the buckets "bucket" and "copy" of the second.
func newFanOut(t *testing.T, bidirectional bool) (a, b *site) {
	t.Helper()
	a, b = newSSECPair(t, bidirectional)
	a.waitForScan(t)
	must(t, b.MakeBucket(t.Context(), "copy", minio.MakeBucketOptions{ObjectLocking: true}))
	b.AddReplicationSource(t, "other", true, "copy")
	a.setRules(t, rule("bucket", "Enabled", ""), rule("copy", "Enabled", ""))
	return a, b
}

func (s *site) requireOpens(t *testing.T, bucket string, key storetest.CustomerKey) {
	t.Helper()
	if _, err := storetest.DescribeSSECObject(t, s.Client, bucket, "k", key); err != nil {
		t.Errorf("key %c does not open the replica in %s: %v", key, bucket, err)
	}
}

func (s *site) register(t *testing.T, name string, key storetest.CustomerKey) {
	t.Helper()
	_, err := s.Engine.ChangeCustomerKeys(t.Context(), "bucket", object.CustomerKeyChange{Name: name, Register: key.Parsed(t)})
	must(t, err)
}

func TestRotationThatNoRuleCoversIsNotCompleted(t *testing.T) {
	for name, rules := range map[string][]string{
		"all removed":  nil,
		"all disabled": {rule("bucket", "Disabled", ""), rule("copy", "Disabled", "")},
		"one removed":  {rule("bucket", "Enabled", "")},
		"one disabled": {rule("bucket", "Enabled", ""), rule("copy", "Disabled", "")},
		"one narrowed": {rule("bucket", "Enabled", ""), rule("copy", "Enabled", "other")},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newFanOut(t, false)
			a.putSSEC(t, "k", oldKey)
			a.awaitStatus(t, "k", replication.Completed, "")
			a.setRules(t, rules...)
			a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
			a.awaitStatus(t, "k", "", "no rule covers the replica at other/")
			b.requireOpens(t, "copy", oldKey)

			a.setRules(t, rule("bucket", "Enabled", ""), rule("copy", "Enabled", ""))
			a.rescan(t)
			a.awaitStatus(t, "k", replication.Completed, "")
			b.requireOpens(t, "bucket", newKey)
			b.requireOpens(t, "copy", newKey)
		})
	}
}

// TestUnacknowledgedReplicaPreventsCompleted loses the response of a destination that stored the
// replica, and removes its rule before the transfer is retried.
func TestUnacknowledgedReplicaPreventsCompleted(t *testing.T) {
	a, b := newFanOut(t, false)
	var stored atomic.Bool
	b.intercept(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/copy/") {
			b.API.ServeHTTP(w, r)
			return
		}
		b.API.ServeHTTP(httptest.NewRecorder(), r)
		stored.Store(true)
		unavailable(w, r)
	})
	a.putSSEC(t, "k", oldKey)
	waitFor(t, "the replica is stored", stored.Load)
	a.setRules(t, rule("bucket", "Enabled", ""))
	a.awaitStatus(t, "k", replication.Completed, "")
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	a.awaitStatus(t, "k", "", "other/copy")
}

func TestRotationFromOneDestinationReachesTheOther(t *testing.T) {
	a, b := newFanOut(t, true)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	b.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	waitFor(t, "the new key opens the original", func() bool { return a.opens(t, "k", newKey) })
	a.awaitStatus(t, "k", replication.Completed, "")
	b.requireOpens(t, "copy", newKey)
}

// TestImportedRotationReachesReplicas covers a chain of three sites, in which the second imports a
// rotation from the first.
func TestImportedRotationReachesReplicas(t *testing.T) {
	a, b := newFanOut(t, false)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	b.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	v, err := b.Engine.OpenSealed(t.Context(), "bucket", "k", "")
	must(t, err)
	must(t, a.Engine.FollowRotation(t.Context(), &object.Adoption{Bucket: "bucket", Key: "k", ID: v.Identity, ETag: v.ETag, Size: v.Size, Sealed: &object.SealedData{Descriptor: v.Descriptor}}))
	a.awaitStatus(t, "k", replication.Completed, "")
	b.requireOpens(t, "copy", newKey)
}

func TestRotationDoesNotRecreateDeletedReplica(t *testing.T) {
	for name, tracked := range map[string]bool{"tracked": true, "replicated by 0.4.0": false} {
		t.Run(name, func(t *testing.T) {
			a, b := newSSECPair(t, false)
			a.waitForScan(t)
			if !tracked {
				a.Meta.FailCommands(func(cmd *metapb.Command) error {
					for _, n := range cmd.GetNoteReplicated().GetNoted() {
						n.Update.Deliveries = nil
					}
					return nil
				})
			}
			for _, name := range []string{"kept", "deleted"} {
				a.putSSEC(t, name, oldKey)
				a.awaitStatus(t, name, replication.Completed, "")
			}
			a.Meta.FailCommands(func(*metapb.Command) error { return nil })
			replica, err := b.Engine.Stat(t.Context(), "bucket", "deleted", "")
			must(t, err)
			must(t, b.RemoveObject(t.Context(), "bucket", "deleted", minio.RemoveObjectOptions{VersionID: replica.VersionID}))
			for _, keys := range [][2]storetest.CustomerKey{{oldKey, newKey}, {newKey, thirdKey}} {
				a.RotateCustomerKey(t, "bucket", "kept", keys[0], keys[1])
				a.RotateCustomerKey(t, "bucket", "deleted", keys[0], keys[1])
				a.awaitStatus(t, "kept", replication.Completed, "")
				a.awaitStatus(t, "deleted", replication.Completed, "")
				if b.countVersions(t)["deleted"] != 0 || !b.opens(t, "kept", keys[1]) {
					t.Fatalf("after the rotation to %c, the destination has %v", keys[1], b.countVersions(t))
				}
			}
		})
	}
}

func TestLabelReachesLockedReplica(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	b.setHold(t, "k", true)
	a.register(t, "old", oldKey)
	a.RotateCustomerKey(t, "bucket", "k", oldKey, oldKey)
	waitFor(t, "the replica has the key's name", func() bool {
		page, err := b.Engine.ListKeyUsage(t.Context(), object.KeyUsageRequest{Bucket: "bucket", Prefix: "k", Limit: 1})
		return err == nil && page.Uses[0].KeyName == "old"
	})
	a.awaitStatus(t, "k", replication.Completed, "")
	b.requireOpens(t, "bucket", oldKey)
}

// TestVersionUnderRetiredKeyIsSentAfterRotation retires the key at the destination while the data of
// a version is in transit.
func TestVersionUnderRetiredKeyIsSentAfterRotation(t *testing.T) {
	for _, multipart := range []bool{false, true} {
		a, b := newSSECPair(t, false)
		for _, s := range []*site{a, b} {
			s.register(t, "old", oldKey)
		}
		b.intercept(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength > 0 {
				r.Body = &hookedBody{ReadCloser: r.Body, beforeRead: func() {
					if _, err := b.Engine.ChangeCustomerKeys(t.Context(), "bucket", object.CustomerKeyChange{Name: "old", Retire: true}); err != nil {
						t.Error(err)
					}
				}}
			}
			b.API.ServeHTTP(w, r)
		})
		size := int64(100_000)
		if multipart { // minio-go uses a multipart upload if the size is unknown
			size = -1
		}
		_, err := a.PutObject(t.Context(), "bucket", "k", strings.NewReader(strings.Repeat("x", 100_000)), size, minio.PutObjectOptions{ServerSideEncryption: oldKey.SSE(), PartSize: object.MinPartSize})
		must(t, err)
		a.awaitStatus(t, "k", replication.Failed, "retired")
		a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
		a.awaitStatus(t, "k", replication.Completed, "")
		storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", newKey, "k")
		if uploads, err := b.Engine.ListUploads(t.Context(), object.ListUploadsRequest{Bucket: "bucket", Limit: 1}); err != nil || len(uploads.Entries) > 0 {
			t.Errorf("%d uploads remain at the destination, %v", len(uploads.Entries), err)
		}
	}
}

// hookedBody calls beforeRead before the first read.
type hookedBody struct {
	io.ReadCloser
	beforeRead func()
	once       sync.Once
}

func (b *hookedBody) Read(p []byte) (int, error) {
	b.once.Do(b.beforeRead)
	return b.ReadCloser.Read(p)
}

func TestRotationSupersededAtDestinationFails(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.register(t, "new", newKey)
	b.register(t, "third", thirdKey)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	restore := b.intercept(unavailable)
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	rotated := time.Now().UnixMilli()
	waitFor(t, "the clock advances", func() bool { return time.Now().UnixMilli() > rotated })
	b.RotateCustomerKey(t, "bucket", "k", oldKey, thirdKey)
	restore()
	a.awaitStatus(t, "k", replication.Failed, `the key "third"`)
}

// Releases before 0.5.0 did not record where a version was replicated.
func TestRotationOfUntrackedVersionConsidersEveryRule(t *testing.T) {
	for name, second := range map[string]string{"disabled": rule("copy", "Disabled", ""), "narrowed": rule("copy", "Enabled", "other")} {
		t.Run(name, func(t *testing.T) {
			a, b := newFanOut(t, false)
			a.putUntracked(t)
			a.setRules(t, rule("bucket", "Enabled", ""), second)
			a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
			a.awaitStatus(t, "k", "", "no rule covers the replica at other/copy")
			b.requireOpens(t, "copy", oldKey)

			a.setRules(t, rule("bucket", "Enabled", ""), rule("copy", "Enabled", ""))
			a.rescan(t)
			a.awaitStatus(t, "k", replication.Completed, "")
			b.requireOpens(t, "copy", newKey)
		})
	}
}

func TestIneligibleTargetDoesNotHideOutdatedReplica(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.waitForScan(t)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	b.intercept(unavailable)
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	info, err := a.Engine.Stat(t.Context(), "bucket", "k", "")
	must(t, err)
	must(t, a.Engine.RecordReplicationStatus(t.Context(), "bucket", []object.UpdateRequest{{
		Key: "k", VersionID: info.VersionID, Replication: replication.Failed, ReplicationError: "SrcObjectNotEligible: the target accepts no SSE-C objects",
	}}))
	page, err := a.Engine.ListKeyUsage(t.Context(), object.KeyUsageRequest{Bucket: "bucket", Prefix: "k", Limit: 1})
	must(t, err)
	if got := page.Uses[0].RotationStatus; got != replication.Failed {
		t.Errorf("RotationStatus = %q, although the replica has the old key", got)
	}
}

// putUntracked replicates the SSE-C version "k" without recording its destinations, like release 0.4.0.
func (s *site) putUntracked(t *testing.T) {
	t.Helper()
	s.Meta.FailCommands(func(cmd *metapb.Command) error {
		for _, n := range cmd.GetNoteReplicated().GetNoted() {
			n.Update.Deliveries = nil
		}
		return nil
	})
	s.putSSEC(t, "k", oldKey)
	s.awaitStatus(t, "k", replication.Completed, "")
	s.Meta.FailCommands(func(*metapb.Command) error { return nil })
}

// saveRules is like setRules, but starts a scan first, as PutBucketReplication does.
func (s *site) saveRules(t *testing.T, rules ...string) {
	t.Helper()
	must(t, s.scanner.Begin(t.Context(), "bucket", false))
	s.setRules(t, rules...)
}

// forgetHistory replaces the bucket's scan with one that release 0.4.0 began at the given time.
func (s *site) forgetHistory(t *testing.T, began time.Time) {
	t.Helper()
	end := began.Add(time.Second)
	must(t, documents.Put(t.Context(), s.Meta, "replication-scans", "bucket", &replicator.Scan{Bucket: "bucket", Began: began, Ended: end, Delivered: end}))
}

func TestRotationOfUntrackedVersionConsidersRemovedRules(t *testing.T) {
	both := []string{rule("bucket", "Enabled", ""), rule("copy", "Enabled", "")}
	for name, c := range map[string]struct {
		change         func(t *testing.T, a *site)
		status, reason string
	}{
		"unchanged": {func(t *testing.T, a *site) { a.saveRules(t, both...) }, replication.Completed, ""},
		"removed":   {func(t *testing.T, a *site) { a.saveRules(t, both[0]); a.rescan(t) }, "", "no rule covers the replica at other/copy"},
		"removed before the upgrade": {func(t *testing.T, a *site) {
			a.setRules(t, both[0])
			a.forgetHistory(t, time.Now())
		}, "", "did not record"},
		"deleted and set again": {func(t *testing.T, a *site) { a.setRules(t); a.saveRules(t, both[0]) }, "", "did not record"},
		"removed before a change of tags": {func(t *testing.T, a *site) {
			a.saveRules(t, both[0])
			must(t, a.RemoveObjectTagging(t.Context(), "bucket", "k", minio.RemoveObjectTaggingOptions{}))
			waitFor(t, "the change is replicated", func() bool {
				info, err := a.Engine.Stat(t.Context(), "bucket", "k", "")
				return err == nil && info.Deliveries["other/bucket"] == metapb.Delivery_CURRENT
			})
		}, "", "no rule covers the replica at other/copy"},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newFanOut(t, false)
			a.forgetHistory(t, time.Now().Add(-time.Hour))
			a.putUntracked(t)
			c.change(t, a)
			a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
			a.awaitStatus(t, "k", c.status, c.reason)
			b.requireOpens(t, "bucket", newKey)
			if c.status == replication.Completed {
				b.requireOpens(t, "copy", newKey)
			}
		})
	}
}

// A node can crash at any point of a transfer, so the destination must be on record before it starts.
func TestDestinationIsRecordedBeforeTransfer(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.waitForScan(t)
	b.intercept(func(w http.ResponseWriter, r *http.Request) {
		info, err := a.Engine.Stat(r.Context(), "bucket", "k", "")
		if _, recorded := info.Deliveries["other/bucket"]; err == nil && !recorded {
			t.Error("the transfer started before its destination was recorded")
		}
		b.API.ServeHTTP(w, r)
	})
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
}

// Release 0.4.0 can leave a version that has replicas with any status, for example if only one of
// two destinations rejected it.
func TestUntrackedReplicasOfUnfinishedVersionAreConsidered(t *testing.T) {
	slowtest.Integration(t)
	for _, status := range []string{replication.Failed, replication.Pending} {
		for began, reason := range map[time.Duration]string{-time.Hour: "no rule covers the replica at other/copy", 0: "did not record"} {
			t.Run(status+" "+reason, func(t *testing.T) {
				t.Parallel()
				a, b := newFanOut(t, false)
				a.putUntracked(t)
				info, err := a.Engine.Stat(t.Context(), "bucket", "k", "")
				must(t, err)
				must(t, a.Engine.RecordReplicationStatus(t.Context(), "bucket", []object.UpdateRequest{{Key: "k", VersionID: info.VersionID, Replication: status}}))
				a.forgetHistory(t, time.Now().Add(began))
				a.setRules(t, rule("bucket", "Enabled", ""), rule("copy", "Disabled", ""))
				a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
				a.awaitStatus(t, "k", "", reason)
				b.requireOpens(t, "bucket", newKey)
				b.requireOpens(t, "copy", oldKey)

				// A version from after the upgrade has only the destinations that it was sent to. The time
				// of a version is rounded down to a second.
				waitFor(t, "the scanner notices the upgrade", func() bool {
					scans, err := a.scanner.Scans(t.Context())
					return err == nil && scans[0].History != nil && scans[0].History.Tracking && time.Since(scans[0].History.TrackingSince) > time.Second
				})
				a.putSSEC(t, "new", oldKey)
				a.awaitStatus(t, "new", replication.Completed, "")
				a.RotateCustomerKey(t, "bucket", "new", oldKey, newKey)
				waitFor(t, "the rotation arrives", func() bool { return b.opens(t, "new", newKey) })
				a.awaitStatus(t, "new", replication.Completed, "")
			})
		}
	}
}
