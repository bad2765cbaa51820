package s3

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/object"
	"holdfast/seal"
)

// previewEngine reports the first preview, waits for release, and then returns the last as its
// result.
type previewEngine struct {
	Engine
	first, last object.Preview
	release     chan struct{}
}

func (e *previewEngine) write(report object.PreviewFunc) (object.PutResult, error) {
	if report == nil {
		report = func(object.Preview) error { return nil }
	}
	if err := report(e.first); err != nil {
		return object.PutResult{}, err
	}
	<-e.release
	return object.PutResult{VersionID: e.last.VersionID}, report(e.last)
}

func (e *previewEngine) Copy(_ context.Context, r object.CopyRequest) (object.PutResult, error) {
	return e.write(r.OnPreview)
}

func (e *previewEngine) CompleteUpload(_ context.Context, r object.CompleteRequest) (object.PutResult, error) {
	return e.write(r.OnPreview)
}

func (e *previewEngine) CopyPart(_ context.Context, r object.PartCopyRequest) (object.PartInfo, error) {
	_, err := e.write(r.OnPreview)
	return object.PartInfo{}, err
}

func TestSlowWriteSendsEarlyHeaders(t *testing.T) {
	upload := "/docs/k?uploadId=" + strings.Repeat("1", 32)
	for _, row := range []struct{ method, target, source, result string }{
		{"PUT", "/docs/k", "/docs/src", "CopyObjectResult"},
		{"PUT", upload + "&partNumber=1", "/docs/src", "CopyPartResult"},
		{"POST", upload, "", "CompleteMultipartUploadResult"},
	} {
		for version, root := range map[string]string{"v1": row.result, "changed": "Error"} {
			t.Run(row.result+"/"+version, func(t *testing.T) {
				e := &previewEngine{release: make(chan struct{})}
				e.first = object.Preview{VersionID: "v1", SourceVersionID: "s1", SSE: seal.SSE{Method: seal.SSES3}}
				e.last = e.first
				e.last.VersionID = version
				b := newTestServer(t, func(c *Config) { c.keepAlive, e.Engine, c.Engine = time.Millisecond, c.Engine, e }).createDocsBucket("src")
				release := sync.OnceFunc(func() { close(e.release) })
				defer release()
				r := b.request(row.method, row.target, "")
				if row.source != "" {
					r.Header.Set("x-amz-copy-source", row.source)
				}
				sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
				resp, err := b.http.Client().Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				for name, want := range map[string]string{"x-amz-version-id": "v1", "x-amz-copy-source-version-id": "s1", wireSSE: "AES256"} {
					if got := resp.Header.Get(name); got != want {
						t.Errorf("%s = %q, want %q", name, got, want)
					}
				}
				release()
				if body, err := io.ReadAll(resp.Body); err != nil || !strings.HasSuffix(string(body), "</"+root+">") {
					t.Errorf("body = %q, %v; want a %s document", body, err, root)
				}
			})
		}
	}
}
