package s3

import (
	"context"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"holdfast/api/accesslog"
	"holdfast/api/s3/params"
	"holdfast/identity/sigv4"
	"holdfast/object"
)

func TestStorageClassIsReported(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for _, class := range params.StorageClasses[1:] {
		b.wantStatus(200, b.do("PUT", "/docs/k", "x", "x-amz-storage-class", class))
		header, restore := class, ""
		switch class {
		case "STANDARD":
			header = ""
		case "GLACIER", "DEEP_ARCHIVE":
			restore = `ongoing-request="false"`
		}
		for _, method := range []string{"HEAD", "GET"} {
			h := b.wantStatus(200, b.do(method, "/docs/k", "")).Header
			if h.Get("X-Amz-Storage-Class") != header || h.Get("X-Amz-Restore") != restore {
				t.Errorf("%s of a %s object: %v", method, class, h)
			}
		}
		for _, target := range []string{"/docs", "/docs/k?attributes"} {
			got := b.wantStatus(200, b.do("GET", target, "", "x-amz-object-attributes", "StorageClass")).body
			if !strings.Contains(got, "<StorageClass>"+class+"<") {
				t.Errorf("GET %s lacks class %s: %s", target, class, got)
			}
		}
	}
}

func TestCopyWithBodyIsRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket("source")
	for _, target := range []string{"/docs/k", "/docs/k?partNumber=1&uploadId=00000000000000000000000000000001"} {
		b.wantError(400, "InvalidRequest", b.do("PUT", target, "data", "x-amz-copy-source", "docs/source"))
	}
	for body, status := range map[string]int{"": 200, "data": 400} {
		r := b.request("PUT", "/docs/chunked", body, "x-amz-copy-source", "docs/source")
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(strings.NewReader(body)), -1, []string{"chunked"}
		b.wantStatus(status, b.send(r))
	}
}

func TestWriteWithIfMatchAnyReachesEngine(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	b.wantStatus(200, b.do("PUT", "/docs/k", "new", "If-Match", "*"))
	if got := b.engine.lastPut.Condition.IfMatch; got != "*" {
		t.Errorf("IfMatch = %q, want *", got)
	}
}

// A policy that requires If-Match prevents blind overwrites, so an asterisk must not satisfy it.
func TestIfMatchAnyDoesNotSatisfyPolicy(t *testing.T) {
	const doc = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:PutObject","Resource":"*","Condition":{"Null":{"s3:if-match":"false"}}}]}`
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, doc))).createDocsBucket("k")
	for _, value := range []string{"*", "*,"} {
		b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, "PUT", "/docs/k", "new", "If-Match", value))
	}
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/k", "new", "If-Match", b.engine.objects["docs/k"].ETag))
}

func TestAccessLogHasObjectSizes(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.AccessLogs = accesslog.New(slog.New(slog.DiscardHandler)) }).createDocsBucket("seven..", "single")
	b.wantStatus(200, b.do("PUT", "/logs", ""))
	b.wantStatus(200, b.do("PUT", "/docs?logging", loggingConfig("logs", "p/", "")))
	b.wantStatus(204, b.do("PUT", "/logs?policy", logDeliveryPolicy))
	b.wantStatus(200, b.do("PUT", "/docs/copy", "", "x-amz-copy-source", "docs/seven.."))
	b.wantStatus(404, b.do("PUT", "/docs/failed", "", "x-amz-copy-source", "docs/none"))
	_, upload, _ := strings.Cut(b.wantStatus(200, b.do("POST", "/docs/big?uploads", "")).body, "<UploadId>")
	upload, _, _ = strings.Cut(upload, "<")
	_, etag, _ := strings.Cut(b.wantStatus(200, b.do("PUT", "/docs/big?partNumber=1&uploadId="+upload, "", "x-amz-copy-source", "docs/seven..")).body, "<ETag>")
	etag, _, _ = strings.Cut(etag, "<")
	b.wantStatus(200, b.do("POST", "/docs/big?uploadId="+upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>"))
	b.wantStatus(204, b.do("DELETE", "/docs/single", ""))
	const batch = "<Delete><Object><Key>copy</Key></Object><Object><Key>none</Key></Object></Delete>"
	b.wantStatus(200, b.do("POST", "/docs?delete", batch, "Content-Md5", md5Of(batch)))
	ctx, stop := context.WithCancel(t.Context())
	stop()
	b.http.Close() // wait for the handlers, which add the log records
	b.server.cfg.AccessLogs.Run(ctx, b.server.StoreLog)

	text := string(b.engine.objects["logs/"+b.engine.lastPut.Key].data)
	for record, want := range map[string]string{
		"REST.COPY.OBJECT copy": "7", "REST.COPY.OBJECT_GET seven..": "7", "REST.COPY.OBJECT failed": "-",
		"REST.COPY.PART big": "7", "REST.COPY.PART_GET seven..": "7", "REST.POST.UPLOAD big": "7",
		"REST.DELETE.OBJECT single": "6", "BATCH.DELETE.OBJECT copy": "7", "BATCH.DELETE.OBJECT none": "-",
	} {
		_, rest, _ := strings.Cut(text, " "+record+" ")
		if request, quoted := strings.CutPrefix(rest, `"`); quoted {
			_, rest, _ = strings.Cut(request, `"`)
		} else {
			rest = strings.TrimPrefix(rest, "-")
		}
		// The request is followed by the status, the error code, the bytes sent and the size.
		if fields := strings.Fields(rest); len(fields) < 4 || fields[3] != want {
			t.Errorf("%s: want size %s in %.40q", record, want, rest)
		}
	}
}

func TestCompleteAcceptsLargestPartList(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	var body strings.Builder
	sum := base64.StdEncoding.EncodeToString(make([]byte, sha512.Size))
	for n := 1; n <= object.MaxParts; n++ {
		fmt.Fprintf(&body, "<Part><ETag>&quot;%032d&quot;</ETag><ChecksumSHA512>%s</ChecksumSHA512><PartNumber>%d</PartNumber></Part>", n, sum, n)
	}
	// The engine is called only after the whole list has been parsed.
	b.wantError(404, "NoSuchUpload", b.do("POST", "/docs/k?uploadId=none", "<CompleteMultipartUpload>"+body.String()+"</CompleteMultipartUpload>"))
}
