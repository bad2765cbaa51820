package s3

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/api/s3/form"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// changingCredentials simulates an access key that changes during a request. The second lookup,
// which happens after the body, returns the identity in later.
type changingCredentials struct {
	later    atomic.Pointer[access.Identity] // nil means that the key was deleted
	lookups  atomic.Int32
	disabled atomic.Bool
}

func (cc *changingCredentials) lookup(ctx context.Context, key string) (sigv4.Credentials, bool, error) {
	c, known, err := lookupTestCredentials(ctx, key)
	if cc.lookups.Add(1) == 1 || cc.disabled.Load() {
		return c, known, err
	}
	who := cc.later.Load()
	c.Who = who
	return c, known && who != nil, err
}

// sendRequestsWithBodies sends one request of each type that has a body, and returns the names of
// those that were denied and those that succeeded.
func sendRequestsWithBodies(b *testServer, k *changingCredentials) (denied, done []string) {
	b.t.Helper()
	k.disabled.Store(true)
	b.createDocsBucket("k", "gone")
	begun := b.wantStatus(200, b.do("POST", "/docs/up?uploads", ""))
	_, rest, _ := strings.Cut(begun.body, "<UploadId>")
	upload, _, _ := strings.Cut(rest, "</UploadId>")
	b.wantStatus(200, b.do("PUT", "/docs/up?partNumber=1&uploadId="+upload, "part"))
	k.disabled.Store(false)
	tags := "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"
	large := newBrowserForm()
	large.file = make([]byte, form.ReadAhead+form.MaxTrailing+1000)
	for _, row := range []struct {
		name string
		send func() reply
	}{
		{"object", func() reply { return b.do("PUT", "/docs/new", "x") }},
		{"tags", func() reply { return b.do("PUT", "/docs/k?tagging", tags) }},
		{"part", func() reply { return b.do("PUT", "/docs/up?partNumber=2&uploadId="+upload, "other") }},
		{"complete", func() reply {
			return b.do("POST", "/docs/up?uploadId="+upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+fakeETag([]byte("part"), "")+"</ETag></Part></CompleteMultipartUpload>")
		}},
		{"delete", func() reply { return b.deleteKeys("<Delete><Object><Key>gone</Key></Object></Delete>") }},
		{"form", func() reply { return b.post(newBrowserForm()) }},
		{"large form", func() reply { return b.post(large) }},
		{"bucket tags", func() reply { return b.do("PUT", "/docs?tagging", tags) }},
		{"control", func() reply { return b.doControl(&testCredentials, "POST", docsTagsPath, tagRequest("b=1")) }},
		{"policy", func() reply {
			return b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"`+rootAccount.ID+`"}`, allS3Actions))
		}},
	} {
		k.lookups.Store(0)
		if got := row.send(); got.StatusCode == 403 || strings.Contains(got.body, "<Code>AccessDenied</Code>") {
			denied = append(denied, row.name)
		} else if got.StatusCode < 300 {
			done = append(done, row.name)
		} else {
			b.t.Errorf("%s: %d %s", row.name, got.StatusCode, got.body)
		}
	}
	return denied, done
}

// A client that delays the end of a request must not be able to complete it after its permissions
// or key were revoked, or after the bucket changed owner.
func TestReauthorizeAfterBody(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for name, later := range map[string]*access.Identity{"as before": rootIdentity(rootAccount), "without rights": userWithPolicy(t, ""), "of another account": rootIdentity(otherAccount), "no key": nil} {
		k := &changingCredentials{}
		k.later.Store(later)
		b := newTestServer(t, func(c *Config) { c.Credentials, c.decisionAge, c.Domains = k.lookup, 1, []string{"s3.test"} })
		refused, done := sendRequestsWithBodies(b, k)
		if name == "as before" {
			if len(refused) > 0 {
				t.Errorf("denied despite full permissions: %q", refused)
			}
			continue
		}
		if len(done) > 0 {
			t.Errorf("%s: requests that succeeded: %q", name, done)
		}
		docs := b.engine.buckets["docs"].Documents
		if len(b.engine.objects) != 2 || b.engine.objects["docs/k"].Tags != "" || len(docs) > 0 || len(b.engine.uploads) != 1 || len(b.engine.uploads["00000000000000000000000000000001"].parts) != 1 {
			t.Errorf("%s: there are %d objects, settings %q", name, len(b.engine.objects), docs)
		}
	}
}

// A document has an overall time limit, independent of the idle timeout.
func TestDocumentUploadTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, _ := newUnstartedWatchServer(t, time.Hour)
		b.server.cfg.documentTime = 50 * time.Millisecond
		b.serveInMemory((*httptest.Server).Start)
		c := b.sendRawHeader(b.request("PUT", "/docs?tagging", ""), 1000)
		_ = c.SetDeadline(time.Now().Add(20 * time.Second)) // client timeout, much longer than the server's
		_, _ = io.WriteString(c, "<Tagging>")
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || resp.StatusCode != 400 {
			t.Errorf("got %v %v", resp, err)
		}
	})
}

// countingEngine reports, after it has read a body, how many uploads can still be aborted for being
// slow.
type countingEngine struct {
	*fakeEngine
	left func() int
	seen chan int
}

func (e *countingEngine) Put(ctx context.Context, r object.PutRequest) (object.PutResult, error) {
	_, err := io.Copy(io.Discard, io.LimitReader(r.Body, r.Size))
	e.seen <- e.left()
	return object.PutResult{ETag: "x"}, err
}

// Once the body has been received, the upload must not be aborted, however slow the client was.
func TestReceivedUploadIsNotAbortedAsSlow(t *testing.T) {
	t.Parallel()
	e := &countingEngine{fakeEngine: newFakeEngine(), seen: make(chan int, 1)}
	b := newTestServer(t, func(c *Config) { c.Engine = e })
	b.engine = e.fakeEngine
	e.left = func() int { return b.server.largeBodies.Len() + b.server.senders.Len() }
	b.wantStatus(200, b.do("PUT", "/docs", ""))
	for name, send := range map[string]func() reply{
		"object": func() reply { return b.do("PUT", "/docs/k", strings.Repeat("x", 2*maxSmallBody)) },
		"form":   func() reply { return b.post(newBrowserForm()) },
	} {
		if got := send(); got.StatusCode >= 300 {
			t.Fatal(got.StatusCode, got.body)
		}
		if n := <-e.seen; n != 0 {
			t.Errorf("%s: %d uploads can still be aborted, want 0", name, n)
		}
	}
}

// Like other changes, S3 Control tag updates are rejected while a required audit log is
// unavailable.
func TestS3ControlTaggingRequiresAuditLog(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	log, err := audit.Open(audit.Config{Dir: t.TempDir(), Node: "n", Required: true})
	if err != nil {
		t.Fatal(err)
	}
	b := newTestServer(t, func(c *Config) { c.Audit, c.Domains = log, []string{"s3.test"} }).createDocsBucket()
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if err := log.RecordChange(&audit.Entry{Trigger: audit.Self}); err == nil || !log.RejectsChanges() {
		t.Fatal("the log is still written")
	}
	b.resetCalls()
	for _, got := range []reply{b.doControl(&testCredentials, "POST", docsTagsPath, tagRequest("a=1")), b.doControl(&testCredentials, "DELETE", docsTagsPath+"?tagKeys=a", "")} {
		if got.StatusCode != 503 {
			t.Errorf("got %d %s", got.StatusCode, got.body)
		}
	}
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Errorf("the engine was called: %q", calls)
	}
	b.wantStatus(200, b.doControl(&testCredentials, "GET", docsTagsPath, ""))
}

// As with sessions, a key that expires during an upload is not treated as revoked.
func TestUploadSurvivesKeyExpiry(t *testing.T) {
	t.Parallel()
	var looks atomic.Int32
	b := newTestServer(t, func(c *Config) {
		c.decisionAge = 1
		c.Credentials = func(ctx context.Context, key string) (sigv4.Credentials, bool, error) {
			found, known, err := lookupTestCredentials(ctx, key)
			who := rootIdentity(rootAccount)
			who.Ends = time.Unix(1, 0)
			found.Who = who
			return found, known && looks.Add(1) != 2, err // a second lookup, after the body, would fail
		}
	}).createDocsBucket()
	looks.Store(0)
	b.wantStatus(200, b.do("PUT", "/docs/k", "x"))
}
