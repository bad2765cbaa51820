package replicator_test

import (
	"bytes"
	"encoding/base64"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/bucket/replication"
	"holdfast/exchange/replicator"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
)

const oldKey, newKey, thirdKey storetest.CustomerKey = 'o', 'n', 't'

// newSSECPair returns two sites whose targets replicate SSE-C versions.
func newSSECPair(t *testing.T, bidirectional bool) (a, b *site) {
	t.Helper()
	a, b = newSitePair(t, bidirectional)
	a.ssec.Store(true)
	b.ssec.Store(true)
	a.awaitStatus(t, "before", replication.Completed, "")
	return a, b
}

func waitFor(t *testing.T, description string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", description)
		}
	}
}

// awaitStatus waits until the current version has the given status, and a reason that contains text.
func (s *site) awaitStatus(t *testing.T, key, status, text string) {
	t.Helper()
	waitFor(t, key+" is "+status+" "+text, func() bool {
		info, err := s.Engine.Stat(t.Context(), "bucket", key, "")
		return err == nil && info.Replication == status && strings.Contains(info.ReplicationError, text)
	})
}

func (s *site) opens(t *testing.T, name string, key storetest.CustomerKey) bool {
	t.Helper()
	_, err := storetest.DescribeSSECObject(t, s.Client, "bucket", name, key)
	return err == nil
}

func (s *site) putSSEC(t *testing.T, name string, key storetest.CustomerKey) {
	t.Helper()
	s.put(t, name, "content of "+name, minio.PutObjectOptions{ServerSideEncryption: key.SSE()})
}

func (s *site) setHold(t *testing.T, name string, on bool) {
	t.Helper()
	status := map[bool]minio.LegalHoldStatus{true: minio.LegalHoldEnabled, false: minio.LegalHoldDisabled}[on]
	must(t, s.PutObjectLegalHold(t.Context(), "bucket", name, minio.PutObjectLegalHoldOptions{Status: &status}))
}

// intercept passes the replicas that s receives to handle, until the returned function is called.
func (s *site) intercept(handle http.HandlerFunc) (restore func()) {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && r.Header.Get("X-Holdfast-Replica") != "" {
			handle(w, r)
			return
		}
		s.API.ServeHTTP(w, r)
	})
	s.Handler.Store(&h)
	return func() { s.Handler.Store(nil) }
}

func unavailable(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusServiceUnavailable)
}

func (s *site) rescan(t *testing.T) {
	t.Helper()
	must(t, replicator.Rescan(t.Context(), s.Meta, "bucket", time.Now()))
}

func TestSkippedSSECVersionsAreSentAndFollowRotation(t *testing.T) {
	a, b := newSitePair(t, false)
	names := storetest.PutSSECObjects(t, a.Client, "bucket", oldKey)
	tail := func() ([]byte, error) { return []byte("and its tail"), nil }
	_, err := a.Engine.PutWithTail(t.Context(), object.PutRequest{Bucket: "bucket", Key: "form", Body: bytes.NewReader(make([]byte, 70_000)), Size: 70_000, Customer: oldKey.Parsed(t)}, tail)
	must(t, err)
	for _, name := range names {
		a.awaitStatus(t, name, replication.Failed, "--replicate-sse-c")
	}
	a.ssec.Store(true)
	a.rescan(t)
	names = append(names, "form")
	for _, name := range names {
		a.awaitStatus(t, name, replication.Completed, "")
		b.awaitStatus(t, name, replication.Replica, "")
	}
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", oldKey, names...)
	for _, name := range names {
		a.RotateCustomerKey(t, "bucket", name, oldKey, newKey)
		a.awaitStatus(t, name, replication.Completed, "")
		if b.opens(t, name, oldKey) {
			t.Errorf("the old key still opens %s", name)
		}
	}
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", newKey, names...)
}

func TestMultipartObjectWithGapsInPartNumbersIsReplicated(t *testing.T) {
	a, b := newSitePair(t, false)
	upload, err := a.Core.NewMultipartUpload(t.Context(), "bucket", "gap", minio.PutObjectOptions{})
	must(t, err)
	p, err := a.Core.PutObjectPart(t.Context(), "bucket", "gap", upload, 7, strings.NewReader("seven"), 5, minio.PutObjectPartOptions{})
	must(t, err)
	_, err = a.Core.CompleteMultipartUpload(t.Context(), "bucket", "gap", upload, []minio.CompletePart{{PartNumber: 7, ETag: p.ETag}}, minio.PutObjectOptions{})
	must(t, err)
	waitUntilEqual(t, a, b)
}

// TestMovedReplicaEnvelopeDoesNotOpen copies a replica's metadata to other places, as an attacker
// who can write the metadata would.
func TestMovedReplicaEnvelopeDoesNotOpen(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	must(t, b.MakeBucket(t.Context(), "elsewhere", minio.MakeBucketOptions{}))
	replica := b.manifest(t, "bucket", "k")
	for _, place := range [][2]string{{"elsewhere", "k"}, {"bucket", "other"}} {
		b.Meta.FailCommands(func(cmd *metapb.Command) error {
			if put := cmd.GetPutVersion(); put != nil {
				put.Manifest = replica
			}
			return nil
		})
		_, err := b.Engine.Put(t.Context(), object.PutRequest{Bucket: place[0], Key: place[1], Body: strings.NewReader("")})
		must(t, err)
		if _, err := b.Engine.Head(t.Context(), object.GetRequest{Bucket: place[0], Key: place[1], Customer: oldKey.Parsed(t)}); !kind.Is(err, kind.SSECWrongKey) {
			t.Errorf("opening the envelope in %v: %v", place, err)
		}
	}
	if _, err := b.Engine.OpenSealed(t.Context(), "elsewhere", "k", ""); !kind.Is(err, kind.Corrupt) {
		t.Errorf("exporting the moved envelope: %v", err)
	}
	page, err := b.Engine.ListKeyUsage(t.Context(), object.KeyUsageRequest{Bucket: "elsewhere", Limit: 1, Key: oldKey.Parsed(t)})
	if err != nil || len(page.Uses) != 1 || page.Uses[0].Untested == "" {
		t.Errorf("key usage must report the moved envelope as untested: %+v, %v", page.Uses, err)
	}
}

func (s *site) manifest(t *testing.T, bucket, key string) *metapb.Manifest {
	t.Helper()
	var id []byte
	s.Meta.FailCommands(func(cmd *metapb.Command) error {
		if cmd.GetUpdateVersion() != nil {
			id = cmd.Bucket
		}
		return nil
	})
	_, err := s.Engine.Update(t.Context(), object.UpdateRequest{Bucket: bucket, Key: key, Tags: new("")})
	must(t, err)
	for group := range s.Meta.Groups() {
		a, _ := s.Meta.Query(t.Context(), group+1, &metapb.Query{Bucket: id, Key: key, Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
		if a.GetManifest() != nil {
			return a.Manifest
		}
	}
	t.Fatalf("no group has %s", key)
	return nil
}

func TestCorruptedCiphertextIsSentAgain(t *testing.T) {
	a, b := newSSECPair(t, false)
	var requests atomic.Int64
	b.intercept(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if n := requests.Add(1); n <= 2 && len(body) > 0 {
			body[[]int{20, len(body) - 20}[n-1]] ^= 1 // in the wrapped key, then in the stream
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		b.API.ServeHTTP(w, r)
	})
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", oldKey, "k")
	if n := requests.Load(); n < 3 {
		t.Errorf("the version was sent %d times, want 3", n)
	}
}

// TestRotationDuringFirstTransfer checks that the status of the first transfer does not hide a
// rotation that the destination has yet to receive.
func TestRotationDuringFirstTransfer(t *testing.T) {
	a, b := newSSECPair(t, false)
	arrived, proceed := make(chan struct{}), make(chan struct{})
	var requests atomic.Int64
	restore := b.intercept(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) > 1 {
			unavailable(w, r)
			return
		}
		close(arrived)
		<-proceed
		b.API.ServeHTTP(w, r)
	})
	a.putSSEC(t, "k", oldKey)
	<-arrived
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	a.RotateCustomerKey(t, "bucket", "k", newKey, thirdKey)
	close(proceed)
	waitFor(t, "the rotation is retried", func() bool { return requests.Load() > 2 })
	if info, err := a.Engine.Stat(t.Context(), "bucket", "k", ""); err != nil || info.Replication != replication.Pending || !b.opens(t, "k", oldKey) {
		t.Fatalf("status %q, %v; want PENDING while the old key opens the replica", info.Replication, err)
	}
	restore()
	a.awaitStatus(t, "k", replication.Completed, "")
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", thirdKey, "k")
}

func TestLateDeliveryDoesNotUndoRotation(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.putSSEC(t, "k", oldKey)
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	stale, err := a.Engine.OpenSealed(t.Context(), "bucket", "k", "")
	must(t, err)
	a.RotateCustomerKey(t, "bucket", "k", newKey, thirdKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	must(t, b.accept(t, stale, false))
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", thirdKey, "k")
}

// accept delivers the description of v to s, as a source would.
func (s *site) accept(t *testing.T, v *object.SealedVersion, liftLocks bool) error {
	t.Helper()
	text, err := object.EncodeSealedReplica(&v.Info, v.Descriptor)
	must(t, err)
	if _, err := base64.StdEncoding.DecodeString(text); err == nil {
		t.Error("earlier releases would accept the description, and store the ciphertext as plaintext")
	}
	r, err := object.ParseReplica("bucket", v.Key, text, nil)
	must(t, err)
	r.LiftLocks = liftLocks
	_, err = s.Engine.AcceptReplica(t.Context(), r)
	return err
}

func TestSourceCannotReplaceProtectedEnvelopes(t *testing.T) {
	_, b := newSSECPair(t, false)
	until := minio.PutObjectOptions{ServerSideEncryption: oldKey.SSE(), Mode: minio.Compliance, RetainUntilDate: time.Now().Add(time.Hour), SendContentMd5: true}
	b.put(t, "retained", "x", until)
	b.putSSEC(t, "original", oldKey)
	for _, c := range []struct {
		name      string
		liftLocks bool
		change    func(*ciphertext.Descriptor)
		want      string
	}{
		{"retained", true, func(*ciphertext.Descriptor) {}, "under retention"},
		{"original", false, func(*ciphertext.Descriptor) {}, "not a replica"},
		{"original", true, func(d *ciphertext.Descriptor) { d.Stream = make([]byte, 16) }, "has different ciphertext"},
		{"original", true, func(d *ciphertext.Descriptor) { d.RewrappedMs *= 2 }, "in the future"},
	} {
		v, err := b.Engine.OpenSealed(t.Context(), "bucket", c.name, "")
		must(t, err)
		v.Retention, v.Changed = nil, time.Now()
		v.Descriptor.RewrappedMs, v.Descriptor.Envelope.Salt = time.Now().UnixMilli(), make([]byte, 32)
		c.change(v.Descriptor)
		if err := b.accept(t, v, c.liftLocks); err == nil || !strings.Contains(err.Error(), c.want) || !b.opens(t, c.name, oldKey) {
			t.Errorf("%s: got %v, want %q and an unchanged envelope", c.name, err, c.want)
		}
	}
}

func TestRotationAndLockChangesDuringOutage(t *testing.T) {
	a, b := newSSECPair(t, false)
	for _, name := range []string{"then held", "released", "held there"} {
		a.putSSEC(t, name, oldKey)
		a.awaitStatus(t, name, replication.Completed, "")
	}
	a.setHold(t, "released", true)
	waitFor(t, "the hold arrives", func() bool {
		info, err := b.Engine.Stat(t.Context(), "bucket", "released", "")
		return err == nil && info.LegalHold
	})
	b.setHold(t, "held there", true)
	restore := b.intercept(unavailable)
	a.RotateCustomerKey(t, "bucket", "then held", oldKey, newKey)
	a.setHold(t, "then held", true)
	a.setHold(t, "released", false)
	a.RotateCustomerKey(t, "bucket", "released", oldKey, newKey)
	a.RotateCustomerKey(t, "bucket", "held there", oldKey, newKey)
	restore()
	a.awaitStatus(t, "then held", replication.Completed, "")
	a.awaitStatus(t, "released", replication.Completed, "")
	a.awaitStatus(t, "held there", replication.Failed, "The key rotation cannot be applied")
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", newKey, "then held", "released")
	if !b.opens(t, "held there", oldKey) {
		t.Error("the envelope of a locked replica was replaced")
	}
	b.setHold(t, "held there", false)
	a.rescan(t)
	a.awaitStatus(t, "held there", replication.Completed, "")
	storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", newKey, "held there")
}

func TestRotationOfReplicaReachesOriginal(t *testing.T) {
	a, b := newSSECPair(t, true)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Completed, "")
	b.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	waitFor(t, "the new key opens the original", func() bool { return a.opens(t, "k", newKey) })
	a.RotateCustomerKey(t, "bucket", "k", newKey, thirdKey)
	waitFor(t, "the third key opens the replica", func() bool { return b.opens(t, "k", thirdKey) })
}

// TestInterruptedSSECTransfer checks that a transfer resumes after the parts that have arrived, and
// starts again if the key was rotated in the meantime.
func TestInterruptedSSECTransfer(t *testing.T) {
	slowtest.Integration(t)
	for _, key := range []storetest.CustomerKey{oldKey, newKey} {
		a, b := newSSECPair(t, false)
		must(t, b.SetObjectLockConfig(t.Context(), "bucket", new(minio.Compliance), new(uint(1)), new(minio.Days)))
		var cut, handled atomic.Bool
		b.intercept(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case cut.Load():
				unavailable(w, r)
				return
			case r.ContentLength > 2*object.MinPartSize:
				r.Body = io.NopCloser(io.LimitReader(r.Body, object.MinPartSize*3/2))
				cut.Store(true)
				defer handled.Store(true)
			}
			b.API.ServeHTTP(w, r)
		})
		storetest.PutSSECObjects(t, a.Client, "bucket", oldKey)
		waitFor(t, "the transfer is cut", handled.Load)
		if key != oldKey {
			a.RotateCustomerKey(t, "bucket", "multipart", oldKey, key)
		}
		var resent atomic.Bool
		b.intercept(func(w http.ResponseWriter, r *http.Request) {
			resent.CompareAndSwap(false, r.ContentLength > 2*object.MinPartSize)
			b.API.ServeHTTP(w, r)
		})
		a.awaitStatus(t, "multipart", replication.Completed, "")
		storetest.RequireSameSSECObjects(t, a.Client, b.Client, "bucket", key, "multipart")
		uploads, err := b.Engine.ListUploads(t.Context(), object.ListUploadsRequest{Bucket: "bucket", Limit: 1})
		if err != nil || len(uploads.Entries) > 0 || resent.Load() != (key != oldKey) {
			t.Errorf("key %c: first part sent again: %t; %d uploads remain, %v", key, resent.Load(), len(uploads.Entries), err)
		}
	}
}

func TestDestinationPoliciesApplyToCiphertext(t *testing.T) {
	a, b := newSSECPair(t, false)
	register := func(s *site, name string, key storetest.CustomerKey) {
		_, err := s.Engine.ChangeCustomerKeys(t.Context(), "bucket", object.CustomerKeyChange{Name: name, Register: key.Parsed(t)})
		must(t, err)
	}
	register(a, "old", oldKey)
	register(a, "new", newKey)
	register(b, "old", oldKey)
	_, err := b.Engine.ChangeCustomerKeys(t.Context(), "bucket", object.CustomerKeyChange{Enforce: new(true)})
	must(t, err)
	a.putSSEC(t, "unregistered", thirdKey)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "unregistered", replication.Failed, "registered")
	a.awaitStatus(t, "k", replication.Completed, "")
	a.RotateCustomerKey(t, "bucket", "k", oldKey, newKey)
	a.awaitStatus(t, "k", replication.Failed, "registered")

	register(b, "new", newKey)
	const block = `<ServerSideEncryptionConfiguration><Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>`
	_, err = b.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{"encryption": []byte(block)}})
	must(t, err)
	a.putSSEC(t, "blocked", newKey)
	a.awaitStatus(t, "blocked", replication.Failed, "blocks SSE-C")
	a.rescan(t)
	a.awaitStatus(t, "k", replication.Completed, "") // the block does not prevent a rotation

	_, err = b.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{"encryption": nil}})
	must(t, err)
	must(t, b.Engine.SetQuota(t.Context(), "bucket", 100))
	a.put(t, "large", strings.Repeat("x", 101), minio.PutObjectOptions{ServerSideEncryption: newKey.SSE()})
	waitFor(t, "the quota is reported", func() bool {
		status, err := a.Engine.EventsStatus(t.Context())
		return err == nil && slices.ContainsFunc(status.Targets, func(s *metapb.TargetState) bool { return strings.Contains(s.Error, "QuotaExceeded") })
	})
	must(t, b.Engine.SetQuota(t.Context(), "bucket", 0))
	a.awaitStatus(t, "large", replication.Completed, "")
}

func TestSSECIsNotSentToGenericStore(t *testing.T) {
	a, b := newSitePair(t, false)
	a.awaitStatus(t, "before", replication.Completed, "")
	actAsGenericStore(b, nil)
	a.ssec.Store(true)
	a.putSSEC(t, "k", oldKey)
	a.awaitStatus(t, "k", replication.Failed, "only the client has its key")
}
