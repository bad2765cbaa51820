package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/cli/keycmd"
	"holdfast/cli/local"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// keyFixture runs "holdfast key" against a server with the bucket "vault".
type keyFixture struct {
	*servertest.Server
	t     *testing.T
	files map[string]string
	keys  map[string]encrypt.ServerSide
}

func newKeyFixture(t *testing.T) *keyFixture {
	f := &keyFixture{t: t, files: map[string]string{}, keys: map[string]encrypt.ServerSide{}}
	for _, name := range []string{"old", "new", "other"} {
		raw := fmt.Appendf(nil, "%-32s", "canary key "+name)
		f.files[name] = filepath.Join(t.TempDir(), name+".key")
		f.must(os.WriteFile(f.files[name], raw, 0o600))
		f.keys[name], _ = encrypt.NewSSEC(raw)
	}
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "tester")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "tester-password")
	return f
}

func (f *keyFixture) start() *keyFixture {
	return f.startWith(servertest.New(f.t, 1, erasure.Scheme{}))
}

func (f *keyFixture) startWith(server *servertest.Fixture) *keyFixture {
	f.Server = server.Start(f.t)
	f.t.Setenv("AWS_ENDPOINT_URL", "https://"+f.Address)
	f.t.Setenv("AWS_CA_BUNDLE", f.CA)
	f.must(f.MakeBucket(f.t.Context(), "vault", minio.MakeBucketOptions{ObjectLocking: true}))
	return f
}

// connectTo makes the commands connect to a new TLS server that calls handler.
func (f *keyFixture) connectTo(handler http.HandlerFunc) {
	s := httptest.NewTLSServer(handler)
	f.t.Cleanup(s.Close)
	ca := filepath.Join(f.t.TempDir(), "ca.pem")
	f.must(os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	f.t.Setenv("AWS_ENDPOINT_URL", s.URL)
	f.t.Setenv("AWS_CA_BUNDLE", ca)
}

func (f *keyFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *keyFixture) put(object, key string, o minio.PutObjectOptions) (minio.UploadInfo, error) {
	o.ServerSideEncryption = f.keys[key]
	return f.PutObject(f.t.Context(), "vault", object, strings.NewReader("text"), 4, o)
}

func (f *keyFixture) mustPut(object, key string) minio.UploadInfo {
	f.t.Helper()
	info, err := f.put(object, key, minio.PutObjectOptions{})
	f.must(err)
	return info
}

// run runs a command, in which @NAME stands for a key file. It checks the exit status, and that the
// output contains each wanted string, with white space collapsed.
func (f *keyFixture) run(ctx context.Context, command string, status int, want ...string) string {
	f.t.Helper()
	args := strings.Fields("key " + command)
	for i, arg := range args {
		if name, ok := strings.CutPrefix(arg, "@"); ok {
			args[i] = f.files[name]
		}
	}
	var out, errs bytes.Buffer
	got := run(ctx, args, &out, &errs)
	text := strings.Join(strings.Fields(out.String()+errs.String()), " ")
	for _, w := range want {
		if !strings.Contains(text, w) {
			f.t.Errorf("%s: %q is missing from:\n%s%s", command, w, &out, &errs)
		}
	}
	if got != status || strings.Contains(text, "canary") {
		f.t.Errorf("%s: exit status %d, want %d:\n%s%s", command, got, status, &out, &errs)
	}
	return out.String()
}

func TestLifeOfCustomerKey(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	const awkward = "a/../b +%ü\x1b"
	early := f.mustPut(awkward, "old")
	f.mustPut("foreign", "other")
	f.mustPut("plain", "none")
	core := minio.Core{Client: f.Client}
	upload, err := core.NewMultipartUpload(ctx, "vault", "unfinished", minio.PutObjectOptions{ServerSideEncryption: f.keys["old"]})
	f.must(err)

	f.run(ctx, "list vault", 0, "no registered keys")
	f.run(ctx, "enforce s3://vault", 1, "no active key")
	f.run(ctx, "label s3://vault --file @old", 1, "not registered")
	f.run(ctx, "register s3://vault --name y2026 --file @old", 0, "also accepts keys")
	f.run(ctx, "register s3://vault --name y2026 --file @new", 1, "different key")
	f.run(ctx, "usage s3://vault", 0, "y2026 active 0 0 B 0", "(no known key) - 2 8 B 1", "may need any key")
	f.run(ctx, "usage s3://vault --file @old", 2, "opens 1 version and 1 incomplete upload")
	f.run(ctx, "label s3://vault --file @old", 0, "labeled 1 already done 0 under another key 1")
	f.run(ctx, "label s3://vault --file @old", 0, "labeled 0 already done 1")
	f.mustPut(awkward, "old")
	f.must(f.RemoveObject(ctx, "vault", awkward, minio.RemoveObjectOptions{}))
	_, err = f.put("held", "old", minio.PutObjectOptions{LegalHold: minio.LegalHoldEnabled, SendContentMd5: true})
	f.must(err)

	f.run(ctx, "enforce s3://vault", 0, "accepts only registered keys")
	if _, err := f.put("x", "new", minio.PutObjectOptions{}); minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
		t.Errorf("a write with a key that is not registered: %v", err)
	}
	f.run(ctx, "rotate s3://vault --old @old --new @new", 1, "not registered")
	f.run(ctx, "register s3://vault/ --name y2027 --file @new", 0)
	f.run(ctx, "retire s3://vault --name y2026", 0)
	f.run(ctx, "rotate s3://vault/foreign --old @old --new @new", 1, "does not match any SSE-C")
	f.run(ctx, "rotate s3://vault --old @old --new @new", 1, "rotated 2 already done 0 under another key 1 refused 1 not SSE-C 1",
		"held, version", "Object Lock", "unfinished, upload "+upload)

	off := minio.LegalHoldDisabled
	f.must(f.PutObjectLegalHold(ctx, "vault", "held", minio.PutObjectLegalHoldOptions{Status: &off}))
	f.must(core.AbortMultipartUpload(ctx, "vault", "unfinished", upload))
	f.run(ctx, "rotate s3://vault --old @old --new @new", 0, "rotated 1 already done 2 under another key 1 refused 0")
	f.run(ctx, "usage s3://vault --file @old", 0, "y2026 retired 0 0 B 0 y2027 active 3 12 B 0", "opens nothing")
	f.run(ctx, "rotate s3://vault --old @new --new @old", 1, "retired")
	f.run(ctx, "rotate s3://vault --old @old --new @new", 0, "Nothing was rotated", "check --old")
	f.run(ctx, "usage s3://vault/a/* --file @new", 1, `no object in bucket vault has the prefix "a/*"`)
	f.run(ctx, "rotate s3://vault/typo --old @old --new @new", 1, "has the prefix")
	for key, opens := range map[string]bool{"old": false, "new": true} {
		info, err := f.StatObject(ctx, "vault", awkward, minio.StatObjectOptions{VersionID: early.VersionID, ServerSideEncryption: f.keys[key]})
		if (err == nil) != opens || opens && info.ETag != early.ETag {
			t.Errorf("the %s key: ETag %s, %v", key, info.ETag, err)
		}
	}
}

func TestInterruptedRotationCanBeRepeated(t *testing.T) {
	slowtest.Integration(t)
	f := newKeyFixture(t).start()
	const versions = 3 * keycmd.KeyConcurrency
	for n := range versions {
		f.mustPut(fmt.Sprint("key", n%7), "old")
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: f.Address})
	proxy.Transport, proxy.ErrorHandler = f.HTTP.Transport, func(http.ResponseWriter, *http.Request, error) {}
	var rotations atomic.Int64
	var loseResponse atomic.Bool
	proxy.ModifyResponse = func(res *http.Response) error {
		if res.Request.Method != http.MethodPut {
			return nil
		}
		if rotations.Add(1) == keycmd.KeyConcurrency+1 {
			interrupt()
		}
		if loseResponse.Swap(false) { // the rotation was applied, but the client must retry it
			res.StatusCode = http.StatusServiceUnavailable
		}
		return nil
	}
	f.connectTo(proxy.ServeHTTP)
	f.run(ctx, "rotate s3://vault --old @old --new @new", 1, "interrupted; run the command again")
	loseResponse.Store(true)
	var report keycmd.RotationReport
	f.must(json.Unmarshal([]byte(f.run(t.Context(), "rotate s3://vault --old @old --new @new --json", 0)), &report))
	if report.Rotated == 0 || report.AlreadyDone == 0 || report.Rotated+report.AlreadyDone != versions || !report.Finished {
		t.Errorf("the second run: %+v", report)
	}
	f.run(t.Context(), "usage s3://vault --file @old", 2, "may still be needed", "can still write")
}

// Another store could treat a rotation as an empty upload, and its listing must not be read as
// proof that a key is unused.
func TestKeyCommandsRejectOtherStores(t *testing.T) {
	f := newKeyFixture(t)
	for _, listing := range []string{"<ListBucketResult/>", "{}"} {
		f.connectTo(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				t.Errorf("the store received %s %s", r.Method, r.URL)
			}
			_, _ = io.WriteString(w, listing)
		})
		f.run(t.Context(), "rotate s3://vault --old @old --new @new", 1, "Holdfast")
		f.run(t.Context(), "usage s3://vault --file @old", 1, "Holdfast")
	}
}

func TestKeyCommandsRejectInvalidArguments(t *testing.T) {
	f := newKeyFixture(t)
	f.connectTo(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s %s was sent", r.Method, r.URL) })
	key, _ := local.NewCustomerKey()
	for command, want := range map[string]string{
		"rotate s3://vault --old @old":                       "--new is required",
		"rotate s3://vault --old @old --new @old":            "the same key",
		"usage s3://vault --file=":                           "--file",
		"usage s3://vault --file canary" + key[6:]:           "not the key itself",
		"usage https://vault":                                "use s3://BUCKET",
		"register s3://vault/photos --name a --file @old":    "does not accept a prefix",
		"register s3://vault --file @old --name " + key[:43]: "key name must be",
		"retire s3://vault":                                  "--name is required",
	} {
		f.run(t.Context(), command, 1, want)
	}
	t.Setenv("AWS_ENDPOINT_URL", strings.Replace(os.Getenv("AWS_ENDPOINT_URL"), "https:", "http:", 1))
	f.run(t.Context(), "usage s3://vault --file @old", 1, "without TLS")
	t.Setenv("AWS_ENDPOINT_URL", "")
	f.run(t.Context(), "usage s3://vault --file missing.key", 1, "AWS_ENDPOINT_URL must be set") // the missing file prevents any request
}
