package s3

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/budget"
)

const deleteOne = "<Delete><Object><Key>a</Key></Object></Delete>"

// A request that gets no memory for its document fails with SlowDown before its body is read. Every
// request releases its memory, whatever the outcome.
func TestDocumentsShareMemory(t *testing.T) {
	b := newTestServer(t).createDocsBucket("a")
	shared := budget.New(budget.Config{Bytes: 64 << 10, MaxWait: 20 * time.Millisecond})
	b.server.documents = shared
	if err := shared.Acquire(t.Context(), 64<<10); err != nil {
		t.Fatal(err)
	}
	b.resetCalls()
	b.wantError(503, "SlowDown", b.deleteKeys(deleteOne))
	b.wantError(503, "SlowDown", b.do("PUT", "/docs?tagging", "<Tagging><TagSet/></Tagging>"))
	b.wantStatus(200, b.do("GET", "/docs/a", "")) // without a document
	shared.Release(64 << 10)

	many := "<Delete>" + strings.Repeat("<a/>", 195_000) + "</Delete>"
	if got := b.wantError(400, "MalformedXML", b.deleteKeys(many)); !strings.Contains(got.body, "more than 10000 elements") {
		t.Error(got.body)
	}
	b.wantError(400, "BadDigest", b.do("POST", "/docs?delete", deleteOne, "Content-MD5", md5Of("other")))
	b.wantError(400, "MalformedXML", b.deleteKeys("<Delete>"))
	b.wantStatus(200, b.deleteKeys(deleteOne))
	b.http.Close() // waits for the handlers
	if n := shared.InUse(); n != 0 || b.server.senders.Len() > 0 {
		t.Errorf("%d bytes and %d senders are left", n, b.server.senders.Len())
	}
}

// A client that stalls while sending a document is aborted when another request needs the memory.
func TestStalledDocumentAbortedUnderMemoryPressure(t *testing.T) {
	b, _ := newWatchServer(t, time.Minute)
	b.server.senders.GracePeriod = 10 * time.Millisecond
	waits := make(chan struct{}, 100)
	b.server.documents = budget.New(budget.Config{Bytes: 1, MaxWait: time.Minute, OnContention: func() {
		b.server.senders.AbortSlowest(time.Now())
		waits <- struct{}{}
	}})
	stalled := b.sendRawHeader(b.request("PUT", "/docs?tagging", ""), 1000)
	_, _ = io.WriteString(stalled, "<Tagging>")
	for b.server.documents.InUse() == 0 {
		time.Sleep(time.Millisecond)
	}
	b.wantStatus(204, b.do("PUT", "/docs?tagging", "<Tagging><TagSet/></Tagging>"))
	if len(waits) == 0 {
		t.Error("the request did not wait for memory, so the test proves nothing")
	}
	resp, err := http.ReadResponse(bufio.NewReader(stalled), nil)
	if err != nil || resp.StatusCode != 400 {
		t.Errorf("the stalled client got %v %v", resp, err)
	}
}

// Unauthorized requests are denied before they reserve memory for a document. The exception is
// DeleteObjects, which must read the body to report a result for each key.
func TestPermissionsCheckedBeforeBody(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, ""))).createDocsBucket("some/key", "source")
	b.server.documents = budget.New(budget.Config{Bytes: 1, MaxWait: time.Millisecond})
	if err := b.server.documents.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	body := "<a/>"
	for _, rt := range routes() {
		if rt.run == nil || rt.public || rt.form || rt.method != put && rt.method != post {
			continue
		}
		target, header := sampleRequest(rt)
		pairs := []string{"Content-Md5", md5Of(body)}
		for k := range header {
			pairs = append(pairs, k, header.Get(k))
		}
		want := 403
		if rt.op == "DeleteObjects" {
			want = 503
		}
		if got := b.doAs(&otherCredentials, rt.method, target, body, pairs...); got.StatusCode != want {
			t.Errorf("%s: got %d %s, want %d", rt.op, got.StatusCode, got.body, want)
		}
	}
}
