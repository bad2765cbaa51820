package replicator_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/tags"

	"holdfast/api/s3"
	"holdfast/api/s3/authz"
	"holdfast/cluster/jobs"
	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/identity/sigv4"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal/kms"
)

// waitTimeout is the maximum wait for a condition. It allows for a busy machine.
const waitTimeout = time.Minute

// site is a cluster that replicates to another one.
type site struct {
	*storetest.Store
	scanner  *replicator.Scanner
	peer     *replicator.Peer
	ssecPeer *replicator.Peer // replaces peer while ssec is set
	ssec     atomic.Bool
	hook     chan string  // receives the events for target "hook"
	dropped  atomic.Int64 // events dropped for the removed target "gone"
	restored atomic.Bool  // target "gone" has been added again
}

// fakeReplicas provides the S3 API with a single replication target named "other".
type fakeReplicas struct{ s *site }

func (f fakeReplicas) Find(_ context.Context, name string) (string, error) {
	if name == "" || name == "other" {
		return "other", nil
	}
	return "", nil
}

func (fakeReplicas) Permit(context.Context, string, string, string) error { return nil }

func (f fakeReplicas) Begin(ctx context.Context, bucket string, existing bool) error {
	return f.s.scanner.Begin(ctx, bucket, existing)
}

func (f fakeReplicas) Release(context.Context, string) error { return nil }

// fakeTargets reports that every target exists, except for "gone" until it is restored.
type fakeTargets struct{ s *site }

func (f fakeTargets) Find(_ context.Context, name string) (string, error) {
	if name == "gone" && !f.s.restored.Load() {
		return "", nil
	}
	return name, nil
}

// Groups, Term, IsLeader and Deliver simulate a node that leads all groups.
func (s *site) Groups() uint32       { return s.Meta.Groups() }
func (s *site) Term(uint32) uint64   { return 1 }
func (s *site) IsLeader(uint32) bool { return true }
func (s *site) Deliver(ctx context.Context, target string, events []*metapb.Event) (int, error) {
	switch target {
	case "dead":
		return 0, errors.New("this webhook is dead")
	case "gone":
		if !s.restored.Load() {
			s.dropped.Add(int64(len(events)))
			return 0, outbox.ErrNoTarget
		}
	case "hook":
		for _, e := range events {
			s.hook <- strings.TrimSpace(e.Name + " " + e.Key + " " + e.GetSource().GetReplicated().GetReason())
		}
		return len(events), nil
	}
	if s.ssec.Load() {
		return s.ssecPeer.SendAll(ctx, events)
	}
	return s.peer.SendAll(ctx, events)
}

func (s *site) canDecrypt(ctx context.Context, principal, key string) (bool, error) {
	who, err := s.Access.Principal(ctx, principal)
	return err == nil && who != nil && authz.CanDecrypt(kms.Names{}, who, key, time.Now()), err
}

func (s *site) checkAuthor(ctx context.Context, b *object.BucketInfo, i *object.Info, destination string) error {
	return s.API.CheckReplication(ctx, s.Access, b, i, destination)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newSitePair creates two clusters with one bucket each. The first replicates to the second, and
// vice versa if bidirectional is set.
func newSitePair(t *testing.T, bidirectional bool) (a, b *site) {
	t.Helper()
	sites := []*site{{hook: make(chan string, 100)}, {hook: make(chan string, 100)}}
	for _, s := range sites {
		s.Store = storetest.New(t, func(c *s3.Config) { c.Replicas = fakeReplicas{s} })
		must(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{ObjectLocking: true}))
	}
	for i, s := range sites {
		other := sites[1-i]
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.HTTP.Certificate().Raw})
		store, err := client.New(other.HTTP.URL, string(ca), "us-east-1", other.AddReplicationSource(t, "other", true, "bucket"), 8)
		must(t, err)
		log := slog.New(slog.NewTextHandler(t.Output(), nil))
		s.peer = replicator.NewPeer(s.Engine, s.Meta, "other", store, replicator.Permissions{CanDecrypt: s.canDecrypt, CheckAuthor: s.checkAuthor}, log)
		s.ssecPeer = replicator.NewPeer(s.Engine, s.Meta, "other", store, replicator.Permissions{CheckAuthor: s.checkAuthor, SSEC: true}, log)
		s.scanner, err = replicator.NewScanner(replicator.ScannerConfig{Store: s.Engine, Metadata: s.Meta, Targets: fakeTargets{s}, PollInterval: 10 * time.Millisecond, StartDelay: time.Millisecond})
		must(t, err)
		runner, err := outbox.New(outbox.Config{Logger: log, Metadata: s.Meta, Groups: s, Receiver: s, Level: func() release.Level { return release.RetainedEvents },
			AckInterval: 10 * time.Millisecond, MinBackoff: 10 * time.Millisecond, MaxBackoff: 50 * time.Millisecond})
		must(t, err)
		ctx, cancel := context.WithCancel(context.Background())
		s.Meta.OnEvents(runner.NotifyApplied)
		var work sync.WaitGroup
		work.Go(func() { jobs.New(s, log).Run(ctx, runner.Job(), s.scanner.Job()) })
		t.Cleanup(func() { cancel(); work.Wait() })
	}
	// Existing objects must be replicated even if another target of the bucket has a large backlog.
	sites[0].put(t, "before", "x", minio.PutObjectOptions{})
	page, err := sites[0].Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Limit: 1})
	must(t, err)
	must(t, sites[0].Engine.QueueForReplication(t.Context(), "bucket", "dead", slices.Repeat(page.Entries, 10_000)))
	sites[0].enableReplication(t)
	if bidirectional {
		sites[1].enableReplication(t)
	}
	return sites[0], sites[1]
}

// enableReplication sets rules that replicate everything.
func (s *site) enableReplication(t *testing.T) {
	t.Helper()
	s.replicateTo(t, "bucket")
}

func (s *site) replicateTo(t *testing.T, bucket string) {
	t.Helper()
	doc := `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><ID>all</ID><Priority>1</Priority><Filter/><Status>Enabled</Status>` +
		`<SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications></SourceSelectionCriteria>` +
		`<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>` +
		`<Destination><Bucket>arn:aws:s3:::` + bucket + `</Bucket></Destination><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`
	store, err := client.New(s.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.HTTP.Certificate().Raw})), "us-east-1", sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, 8)
	must(t, err)
	_, err = store.DoDocument(t.Context(), http.MethodPut, "bucket", "", map[string][]string{"replication": {""}}, []byte(doc))
	must(t, err)
}

// snapshot describes all versions, newest first, without their replication status.
func (s *site) snapshot(t *testing.T) (all []string) {
	t.Helper()
	for o := range s.ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		must(t, o.Err)
		text := fmt.Sprintf("%s %s %s %d %s latest=%t marker=%t", o.Key, o.VersionID, o.ETag, o.Size, o.LastModified, o.IsLatest, o.IsDeleteMarker)
		if !o.IsDeleteMarker {
			body, info, _, err := s.Core.GetObject(t.Context(), "bucket", o.Key, minio.GetObjectOptions{VersionID: o.VersionID, Checksum: true})
			must(t, err)
			data, err := io.ReadAll(body)
			must(t, errors.Join(err, body.Close()))
			set, err := s.GetObjectTagging(t.Context(), "bucket", o.Key, minio.GetObjectTaggingOptions{VersionID: o.VersionID})
			must(t, err)
			for _, name := range []string{"Date", "X-Amz-Request-Id", "X-Amz-Id-2", "X-Amz-Replication-Status"} {
				info.Metadata.Del(name)
			}
			text += fmt.Sprintf(" %d %.20q %v %v", len(data), data, set, info.Metadata)
		}
		all = append(all, text)
	}
	return all
}

// waitUntilEqual waits until both sites have identical contents.
func waitUntilEqual(t *testing.T, a, b *site) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		x, y := a.snapshot(t), b.snapshot(t)
		if slices.Equal(x, y) {
			return
		}
		if time.Now().After(end) {
			same := 0
			for same < min(len(x), len(y)) && x[same] == y[same] {
				same++
			}
			t.Fatalf("the sites have %d and %d versions; the first difference is\n%q\n%q", len(x), len(y), x[same:min(same+1, len(x))], y[same:min(same+1, len(y))])
		}
	}
}

func (s *site) put(t *testing.T, key, body string, o minio.PutObjectOptions) string {
	t.Helper()
	info, err := s.PutObject(t.Context(), "bucket", key, strings.NewReader(body), int64(len(body)), o)
	must(t, err)
	return info.VersionID
}

// waitForStatus waits until a version has the given replication status.
func (s *site) waitForStatus(t *testing.T, key, want string, o minio.StatObjectOptions) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		info, err := s.StatObject(t.Context(), "bucket", key, o)
		must(t, err)
		got := info.ReplicationStatus
		if got == want {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s has the status %q, want %q", key, got, want)
		}
	}
}

// TestReplicationPreservesVersions checks that new and existing versions keep their IDs, times,
// ETags, metadata, tags, locks, parts and delete markers.
func TestReplicationPreservesVersions(t *testing.T) {
	a, b := newSitePair(t, false)
	a.put(t, "small", "x", minio.PutObjectOptions{UserMetadata: map[string]string{"Name": "ä b"}, UserTags: map[string]string{"k": "v"}, ContentType: "text/x"})
	a.put(t, "empty", "", minio.PutObjectOptions{})
	a.put(t, "odd/ä+b %2F", "odd", minio.PutObjectOptions{})
	a.put(t, "sealed", "by the server", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	a.put(t, "large", strings.Repeat("0123456789", 1_200_000), minio.PutObjectOptions{PartSize: 5 << 20})
	a.put(t, "locked", "held", minio.PutObjectOptions{Mode: minio.Governance, RetainUntilDate: time.Now().Add(time.Hour), LegalHold: minio.LegalHoldEnabled, SendContentMd5: true})
	for n := range 3 {
		a.put(t, "again", fmt.Sprint(n), minio.PutObjectOptions{})
	}
	must(t, a.RemoveObject(t.Context(), "bucket", "again", minio.RemoveObjectOptions{}))
	waitUntilEqual(t, a, b)
	a.waitForStatus(t, "large", "COMPLETED", minio.StatObjectOptions{})
	b.waitForStatus(t, "large", "REPLICA", minio.StatObjectOptions{})
	if n := a.peer.Counts(); len(n) != 1 || n[0].Bucket != "bucket" || n[0].Versions < 10 || n[0].Bytes < 12_000_000 || n[0].Failed != 0 {
		t.Errorf("counted %+v", n)
	}
	set, err := tags.NewTags(map[string]string{"new": "1"}, true)
	must(t, err)
	must(t, a.PutObjectTagging(t.Context(), "bucket", "small", set, minio.PutObjectTaggingOptions{}))
	off := minio.LegalHoldDisabled
	must(t, a.PutObjectLegalHold(t.Context(), "bucket", "locked", minio.PutObjectLegalHoldOptions{Status: &off}))
	waitUntilEqual(t, a, b)
}

// TestSSECObjectIsNotReplicated checks that an SSE-C object fails to replicate and that its status
// reports why.
func TestSSECObjectIsNotReplicated(t *testing.T) {
	a, b := newSitePair(t, false)
	const rule = `<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::hook</Queue><Event>s3:Replication:*</Event></QueueConfiguration></NotificationConfiguration>`
	_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentEvents: []byte(rule)}})
	must(t, err)
	sse, err := encrypt.NewSSEC(bytes.Repeat([]byte("k"), 32))
	must(t, err)
	a.put(t, "secret", "x", minio.PutObjectOptions{ServerSideEncryption: sse})
	a.waitForStatus(t, "secret", "FAILED", minio.StatObjectOptions{ServerSideEncryption: sse})
	h := http.Header{}
	sse.Marshal(h)
	u, err := a.PresignHeader(t.Context(), http.MethodHead, "bucket", "secret", time.Minute, nil, h)
	must(t, err)
	res, err := a.HTTP.Client().Do((&http.Request{Method: http.MethodHead, URL: u, Header: h}).WithContext(t.Context()))
	must(t, err)
	must(t, res.Body.Close())
	if got := res.Header.Get("X-Holdfast-Replication-Error"); got != "SrcObjectNotEligible: the object is encrypted with SSE-C, and the target was added without --replicate-sse-c" {
		t.Errorf("the reason is %q", got)
	}
	a.put(t, "after", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "after", "COMPLETED", minio.StatObjectOptions{})
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	if len(b.snapshot(t)) != 2 {
		t.Errorf("the other has %q", b.snapshot(t))
	}
	late := time.After(waitTimeout)
	for left := []string{"Replication:OperationFailedReplication secret SrcObjectNotEligible", "Replication:OperationCompletedReplication after"}; len(left) > 0; {
		select {
		case e := <-a.hook:
			left = slices.DeleteFunc(left, func(want string) bool { return e == want })
		case <-late:
			t.Fatalf("the events %q are missing", left)
		}
	}
}

// allowMissing fails the test on any error except a missing key or a delete marker.
func allowMissing(t *testing.T, err error) {
	t.Helper()
	if status := minio.ToErrorResponse(err).StatusCode; err != nil && status != http.StatusNotFound && status != http.StatusMethodNotAllowed {
		t.Error(err)
	}
}

// TestLockedVersionsNeedObjectLock checks that a locked version stays pending until the destination
// bucket has object lock enabled.
func TestLockedVersionsNeedObjectLock(t *testing.T) {
	a, b := newSitePair(t, false)
	must(t, b.MakeBucket(t.Context(), "plain", minio.MakeBucketOptions{}))
	must(t, b.EnableVersioning(t.Context(), "plain"))
	b.AddReplicationSource(t, "other", true, "plain")
	a.replicateTo(t, "plain")
	a.put(t, "free", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "free", "COMPLETED", minio.StatObjectOptions{})
	tried := make(chan struct{}, 1)
	counting := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/plain/locked" {
			select {
			case tried <- struct{}{}:
			default:
			}
		}
		b.API.ServeHTTP(w, r)
	})
	b.Handler.Store(&counting)
	a.put(t, "locked", "x", minio.PutObjectOptions{LegalHold: minio.LegalHoldEnabled, SendContentMd5: true})
	<-tried
	<-tried // a second attempt means that the first was rejected
	a.waitForStatus(t, "locked", "PENDING", minio.StatObjectOptions{})
	_, err := b.Engine.UpdateBucket(t.Context(), "plain", object.BucketChange{ObjectLock: true})
	must(t, err)
	a.waitForStatus(t, "locked", "COMPLETED", minio.StatObjectOptions{})
	if hold, err := b.GetObjectLegalHold(t.Context(), "plain", "locked", minio.GetObjectLegalHoldOptions{}); err != nil || *hold != minio.LegalHoldEnabled {
		t.Errorf("%v, %v", hold, err)
	}
}

// TestBidirectionalReplicationConverges writes, deletes and tags the same keys on both sites over
// an unreliable link.
func TestBidirectionalReplicationConverges(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a, b := newSitePair(t, true)
	for _, s := range []*site{a, b} { // fail a third of the replication requests, before or after processing them
		n := new(atomic.Int64)
		flaky := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			lost := n.Add(1) % 6
			if r.Header.Get("X-Holdfast-Replica") == "" || lost > 1 {
				s.API.ServeHTTP(w, r)
				return
			}
			if lost == 1 {
				s.API.ServeHTTP(httptest.NewRecorder(), r)
			}
			w.WriteHeader(http.StatusBadGateway)
		})
		s.Handler.Store(&flaky)
	}
	var writing sync.WaitGroup
	for _, s := range []*site{a, b} {
		writing.Go(func() {
			for n := range 72 {
				key := fmt.Sprint("k", n%4)
				switch n % 6 {
				case 3:
					must(t, s.RemoveObject(t.Context(), "bucket", key, minio.RemoveObjectOptions{}))
				case 4:
					set, err := tags.NewTags(map[string]string{"n": fmt.Sprint(n, s == a)}, true)
					must(t, err)
					allowMissing(t, s.PutObjectTagging(t.Context(), "bucket", fmt.Sprint("k", (n+2)%4), set, minio.PutObjectTaggingOptions{}))
				case 5:
					hold := []minio.LegalHoldStatus{minio.LegalHoldDisabled, minio.LegalHoldEnabled}[n/6%2]
					allowMissing(t, s.PutObjectLegalHold(t.Context(), "bucket", fmt.Sprint("k", (n+1)%4), minio.PutObjectLegalHoldOptions{Status: &hold}))
				default:
					s.put(t, key, fmt.Sprint(n, s == a), minio.PutObjectOptions{})
				}
			}
		})
	}
	writing.Wait()
	a.Handler.Store(nil)
	b.Handler.Store(nil)
	waitUntilEqual(t, a, b)
	if n := len(a.snapshot(t)); n < 90 {
		t.Errorf("only %d versions", n)
	}
}
