package s3

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/sigv4"

	"holdfast/internal/xmlio"
)

// The response starts with white space and reports the outcome in its body.
func TestSlowCompleteUploadSendsKeepAlive(t *testing.T) {
	for _, want := range []string{"CompleteMultipartUploadResult", "Error"} {
		b := newTestServer(t, func(c *Config) { c.keepAlive = time.Millisecond }).createDocsBucket()
		b.wantStatus(200, b.do("POST", "/docs/k?uploads", ""))
		target := "/docs/k?uploadId=" + fmt.Sprintf("%032x", 1)
		etag := b.wantStatus(200, b.do("PUT", target+"&partNumber=1", "part")).Header.Get("ETag")
		if want == "Error" {
			etag = "other"
		}
		b.engine.release = make(chan struct{})
		release := sync.OnceFunc(func() { close(b.engine.release) })
		defer release() // otherwise closing the server would block
		r := b.request("POST", target, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>")
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
		resp, err := b.http.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		begin := make([]byte, len(xmlio.Header)+3)
		if _, err := io.ReadFull(resp.Body, begin); err != nil || resp.StatusCode != 200 || string(begin) != xmlio.Header+"   " {
			t.Fatalf("%s, %q, %v", resp.Status, begin, err)
		}
		release()
		rest, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if text := strings.TrimLeft(string(rest), " "); err != nil || !strings.HasPrefix(text, "<"+want) || !strings.HasSuffix(text, "</"+want+">") {
			t.Errorf("%s: %q, %v", want, text, err)
		}
		if want == "Error" && !strings.Contains(string(rest), "<Code>InvalidPart</Code>") {
			t.Errorf("%s", rest)
		}
	}
}

// Without keep-alive bytes, clients and proxies would time out on a copy of up to 5 GiB.
func TestSlowCopySendsKeepAlive(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.keepAlive = time.Millisecond }).createDocsBucket("src")
	b.engine.release = make(chan struct{})
	release := sync.OnceFunc(func() { close(b.engine.release) })
	defer release()
	r := b.request("PUT", "/docs/dst", "", "x-amz-copy-source", "/docs/src")
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	resp, err := b.http.Client().Do(r.WithContext(ctx))
	if err != nil {
		t.Fatal(err) // no response before the timeout
	}
	defer resp.Body.Close()
	release()
	rest, err := io.ReadAll(resp.Body)
	if text := string(rest); err != nil || resp.StatusCode != 200 || !strings.HasPrefix(text, xmlio.Header) || !strings.HasSuffix(text, "</CopyObjectResult>") {
		t.Errorf("%s: %q, %v", resp.Status, rest, err)
	}
}

// Each engine call costs a round trip to the leader of a metadata group.
func TestFailedReadCallsEngineOnce(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	tag := b.wantStatus(200, b.do("GET", "/docs/k", "")).Header.Get("ETag")
	for _, row := range []struct {
		status       int
		name, value  string
		header, says string
	}{
		{304, "If-None-Match", tag, "ETag", tag}, {416, "Range", "bytes=10-", "Content-Range", "bytes */1"}, {412, "If-Match", `"x"`, "ETag", ""},
	} {
		b.resetCalls()
		got := b.wantStatus(row.status, b.do("GET", "/docs/k", "", row.name, row.value))
		if calls := b.engineCalls(); len(calls) != 1 || got.Header.Get(row.header) != row.says {
			t.Errorf("%d: %v, %s %q", row.status, calls, row.header, got.Header.Get(row.header))
		}
	}
}
