package main

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/cli/keycmd"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// intercept makes the commands connect through a proxy. The proxy calls handle instead of the server.
func (f *keyFixture) intercept(handle func(w http.ResponseWriter, r *http.Request, server http.Handler)) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: f.Address})
	proxy.Transport = f.HTTP.Transport
	f.connectTo(func(w http.ResponseWriter, r *http.Request) { handle(w, r, proxy) })
}

func (f *keyFixture) actAs(creds sigv4.Credentials) {
	f.t.Setenv("AWS_ACCESS_KEY_ID", creds.AccessKey)
	f.t.Setenv("AWS_SECRET_ACCESS_KEY", creds.SecretKey)
}

// retireOldKey registers the old and the new key with a bucket, and retires the old one.
func (f *keyFixture) retireOldKey(bucket string) {
	f.t.Helper()
	f.run(f.t.Context(), "register "+bucket+" --name old --file @old", 0)
	f.run(f.t.Context(), "register "+bucket+" --name new --file @new", 0)
	f.run(f.t.Context(), "retire "+bucket+" --name old", 0)
}

// eventuallyPrints repeats the check of the old key until its output contains want.
func (f *keyFixture) eventuallyPrints(want string) {
	f.t.Helper()
	servertest.Eventually(f.t, "key usage prints "+want, func() bool {
		var out strings.Builder
		run(f.t.Context(), []string{"key", "usage", "vault", "--file", f.files["old"]}, &out, io.Discard)
		return strings.Contains(out.String(), want)
	})
}

func (f *keyFixture) writeFile(content string) string {
	path := filepath.Join(f.t.TempDir(), "file")
	f.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestKeyCheckRequiresThatBucketRejectsKey(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	f.run(ctx, "usage vault --file @old", 2, "can still write", "matches no registered key", "wrong file")
	f.run(ctx, "register vault --name old --file @old", 0)
	f.run(ctx, "usage vault --file @old", 2, "holdfast key retire s3://vault --name old")
	f.mustPut("a/1", "old")
	f.run(ctx, "register vault --name new --file @new", 0)
	f.run(ctx, "retire vault --name old", 0)
	f.run(ctx, "enforce vault", 0)
	f.run(ctx, "usage vault --file @other", 2, "wrong file", "may be the key that you meant")

	f.mustPut("b/1", "new")
	f.run(ctx, "usage vault/b/ --file @old", 2, "The key opens 1 version in s3://vault.")
	f.run(ctx, "rotate vault --old @old --new @new", 0)
	f.run(ctx, "usage vault/b/ --file @old", 0, "opens nothing in s3://vault.")
	f.run(ctx, "usage vault --file @other", 0, "wrong file")
	f.actAs(f.CreateUser(t, "tenant", servertest.PolicyDocument(
		`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`,
		`{"Effect":"Deny","Action":"s3:ListBucketVersions","Resource":"*","Condition":{"StringNotLike":{"s3:prefix":"b/*"}}}`)))
	f.run(ctx, "usage vault/b/ --file @old", 2, "outside the prefix")
}

func TestKeyCheckNoticesReactivationDuringScan(t *testing.T) {
	slowtest.Integration(t)
	f := newKeyFixture(t).start()
	f.retireOldKey("vault")
	var once sync.Once
	f.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		server.ServeHTTP(w, r)
		if r.URL.Query().Has("customer-key-versions") {
			once.Do(func() {
				f.SendRequest(t, servertest.Root, "s3", "POST", "/vault?reactivate-customer-key=old", "")
				if _, err := f.put("late", "old", minio.PutObjectOptions{}); err != nil {
					t.Error(err)
				}
				f.SendRequest(t, servertest.Root, "s3", "POST", "/vault?retire-customer-key=old", "")
			})
		}
	})
	f.run(t.Context(), "usage vault --file @old", 2, "changed during the check")
}

func TestKeyCheckFailsOnServerWithoutFence(t *testing.T) {
	f := newKeyFixture(t)
	const page = `{"registry":{"keys":[{"name":"old","retired":"2026-01-01T00:00:00Z"}]},"keyName":"old","uses":[]`
	for rest, status := range map[string]int{
		"}": 2, `,"checkpoint":{"fenced":false}}`: 2, `,"checkpoint":{"fenced":true}}`: 0,
		`,"checkpoint":{"fenced":true,"metadataBackup":"2026-02-01T00:00:00Z"}}`: 2, // 0.5.0 cannot read its backups
	} {
		f.connectTo(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page+rest) })
		var report keycmd.KeyUsageReport
		f.must(json.Unmarshal([]byte(f.run(t.Context(), "usage vault --file @old --json", status)), &report))
		if b := report.File.Blockers; status == 2 && (len(b) != 1 || b[0].Code != "upgrade") {
			t.Errorf("%s: blockers %v", rest, b)
		}
	}
}

func TestKeyCommandsReportMinIOFiles(t *testing.T) {
	f := newKeyFixture(t)
	f.connectTo(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"registry":{"keys":[],"enforced":true},"uses":[],"minioFiles":true,"checkpoint":{"fenced":true}}`)
	})
	f.run(t.Context(), "usage vault", 0, "MinIO's files")
	f.run(t.Context(), "usage vault --file @old", 2, "import purge minio")
}

func TestKeyCheckWaitsForImport(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	source := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	f.must(source.MakeBucket(ctx, "vault", minio.MakeBucketOptions{ObjectLocking: true}))
	f.retireOldKey("vault")
	t.Setenv("HOLDFAST_ENDPOINT", "https://"+f.Address)
	t.Setenv("HOLDFAST_CA", f.CA)
	t.Setenv(secret.EnvUser, "tester")
	t.Setenv(secret.EnvPassword, "tester-password")
	runAdminOK(t, "import", "source", "add", "old", "--url", "https://"+source.Address, "--ca", source.CA,
		"--credentials-file", f.writeFile("AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=tester-password\n"))
	runAdminOK(t, "import", "start", "old")
	f.run(ctx, "usage vault --file @old", 2, "unfinished import")
	runAdminOK(t, "import", "stop", "old")
	f.run(ctx, "usage vault --file @old", 2, "unfinished import")
	f.run(ctx, "usage --all-buckets --file @old", 2, "can still add buckets")
	f.run(ctx, "rotate vault --old @old --new @new", 1, "unfinished import")
	runAdminOK(t, "import", "start", "old")
	runAdminOK(t, "import", "switch", "old")
	f.run(ctx, "usage --all-buckets --file @old", 0)
}

func TestKeyCheckCoversReplication(t *testing.T) {
	slowtest.Integration(t)
	away := newKeyFixture(t).start()
	ctx := t.Context()
	away.retireOldKey("vault")
	away.run(ctx, "reactivate vault --name old", 0)
	useServerInParallelTest(t, away.Server)
	credentials := away.writeFile(runAdminOK(t, "replication", "source", "add", "home", "--buckets", "vault"))
	var linkDown atomic.Bool
	away.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if linkDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		server.ServeHTTP(w, r)
	})
	link, linkCA := os.Getenv("AWS_ENDPOINT_URL"), os.Getenv("AWS_CA_BUNDLE")

	home := newKeyFixture(t).start()
	useServerInParallelTest(t, home.Server)
	servertest.Eventually(t, "the new server accepts a target for SSE-C", func() bool {
		code, _, _ := runAdmin(t, "replication", "target", "add", "away", "--url", link, "--target-ca", linkCA, "--target-credentials", credentials, "--replicate-sse-c")
		return code == 0
	})
	if code, text := home.SendRequest(t, servertest.Root, "s3", "PUT", "/vault?replication", replicateToAway, "Content-Md5", contentMD5(replicateToAway)); code != http.StatusOK {
		t.Fatal(code, text)
	}
	home.mustPut("free", "old")
	home.mustPut("held", "old")
	on, off := minio.LegalHoldEnabled, minio.LegalHoldDisabled
	for _, key := range []string{"free", "held"} {
		servertest.Eventually(t, "the replica arrives", func() bool {
			_, err := away.StatObject(ctx, "vault", key, minio.StatObjectOptions{ServerSideEncryption: away.keys["old"]})
			return err == nil
		})
	}
	away.must(away.PutObjectLegalHold(ctx, "vault", "held", minio.PutObjectLegalHoldOptions{Status: &on}))
	linkDown.Store(true)
	home.retireOldKey("vault")
	home.run(ctx, "rotate vault --old @old --new @new", 0)
	home.mustPut("never rotated", "new")
	home.run(ctx, "usage vault --file @old --replicas-checked", 2, "PENDING for 2 rotated versions")
	linkDown.Store(false)
	home.eventuallyPrints("may still be needed.\n  - The rotation of 1 version (such as held,")
	home.run(ctx, "usage vault --file @old", 2)
	home.run(ctx, "usage vault --file @old --replicas-checked", 0, "has not reached every replica")

	away.must(away.PutObjectLegalHold(ctx, "vault", "held", minio.PutObjectLegalHoldOptions{Status: &off}))
	home.SendRequest(t, servertest.Root, "s3", "PUT", "/vault?replication", replicateToAway, "Content-Md5", contentMD5(replicateToAway))
	home.eventuallyPrints("opens nothing")

	t.Setenv("AWS_ENDPOINT_URL", link)
	t.Setenv("AWS_CA_BUNDLE", linkCA)
	away.run(ctx, "retire vault --name old", 0)
	away.run(ctx, "usage vault --file @old", 2, "without a name", "holdfast key enforce s3://vault")
	away.run(ctx, "enforce vault", 0)
	// The source may have registered the old key under a name that is active here.
	away.run(ctx, "usage vault --file @old", 2, "every site that replicates to s3://vault", "--sources-checked")
	away.run(ctx, "usage --all-buckets --file @old", 2, "--sources-checked")
	away.run(ctx, "usage vault --file @old --sources-checked", 0, "opens nothing")
}

const replicateToAway = `<ReplicationConfiguration><Role>arn:aws:iam::000000000000:role/replication</Role><Rule><Priority>1</Priority>
<Status>Enabled</Status><Filter/><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>
<Destination><Bucket>arn:aws:s3::away:vault</Bucket></Destination></Rule></ReplicationConfiguration>`

func contentMD5(text string) string {
	sum := md5.Sum([]byte(text))
	return base64.StdEncoding.EncodeToString(sum[:])
}

func TestKeyCheckOfAllBuckets(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	for _, name := range []string{"plain", "forgotten"} {
		f.must(f.MakeBucket(ctx, name, minio.MakeBucketOptions{}))
	}
	f.run(ctx, "usage vault --all-buckets", 1, "either a bucket or")
	f.run(ctx, "usage --all-buckets --file @old", 2, "wrong file")
	f.retireOldKey("vault")
	_, err := f.PutObject(ctx, "forgotten", "a", strings.NewReader(""), 0, minio.PutObjectOptions{ServerSideEncryption: f.keys["old"]})
	f.must(err)
	f.run(ctx, "usage --all-buckets", 0, "forgotten (no known key) - 1", "vault old retired 0")
	f.run(ctx, "usage --all-buckets --file @old", 2, "s3://forgotten: The key opens 1 version")
	f.run(ctx, "rotate forgotten --old @old --new @new", 0)
	f.run(ctx, "usage --all-buckets --file @old", 2, "s3://forgotten: Clients can still write")
	f.retireOldKey("forgotten")
	f.run(ctx, "usage --all-buckets --file @old", 0, "opens nothing in the 3 buckets", "not retired in 1 bucket")

	const vaultOnly = `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::vault","arn:aws:s3:::vault/*"]}`
	f.actAs(f.CreateUser(t, "blind", servertest.PolicyDocument(vaultOnly)))
	f.run(ctx, "usage --all-buckets --file @old", 2, "hidden from you")
	f.actAs(f.CreateUser(t, "lister", servertest.PolicyDocument(vaultOnly, `{"Effect":"Allow","Action":"s3:ListAllMyBuckets","Resource":"*"}`)))
	f.run(ctx, "usage --all-buckets --file @old", 2, "Cannot check s3://forgotten", "Cannot check s3://plain")
	f.run(ctx, "usage --all-buckets", 1, "Cannot check s3://forgotten")
}

func TestRotationChecksVersionsThatWereNotFound(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	f.mustPut("a", "old")
	var failures atomic.Int64
	var replace atomic.Bool
	f.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPut && failures.Add(-1) >= 0 {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "<Error><Code>NoSuchVersion</Code></Error>")
			return
		}
		if r.Method == http.MethodPut && replace.Swap(false) {
			_, putErr := f.put("b", "old", minio.PutObjectOptions{})
			if err := errors.Join(putErr, f.RemoveObject(ctx, "vault", "b", minio.RemoveObjectOptions{VersionID: r.URL.Query().Get("versionId")})); err != nil {
				t.Error(err)
			}
		}
		server.ServeHTTP(w, r)
	})
	failures.Store(keycmd.MaxRotationPasses)
	f.run(ctx, "rotate vault --old @old --new @new", 1, "refused 1", "still has the old key")
	failures.Store(1)
	f.run(ctx, "rotate vault --old @old --new @new", 0, "rotated 1 already done 0")
	f.mustPut("b", "old")
	replace.Store(true)
	f.run(ctx, "rotate vault --old @old --new @new", 0, "rotated 1 already done 1")
	f.run(ctx, "usage vault --file @new", 2, "opens 2 versions")
}

func TestOnlyRootReactivatesAndRemovesKeys(t *testing.T) {
	slowtest.Integration(t)
	f, ctx := newKeyFixture(t).start(), t.Context()
	f.retireOldKey("vault")
	f.actAs(f.CreateUser(t, "app", servertest.PolicyDocument(`{"Effect":"Allow","Action":["s3:*","s3:ManageCustomerKeys"],"Resource":"*"}`)))
	f.run(ctx, "reactivate vault --name old", 1, "Only the root user")
	f.run(ctx, "remove vault --name old --force", 1, "Only the root user")
	f.run(ctx, "retire vault --name new", 0)
	f.actAs(servertest.Root)
	f.run(ctx, "reactivate vault --name new", 0, "Reactivated new")
	f.mustPut("a", "new")
	f.run(ctx, "remove vault --name old", 1, "--force")
	f.run(ctx, "enforce vault", 0)
	f.run(ctx, "remove vault --name old", 0, "Removed old. KEY REGISTERED RETIRED new")
	f.run(ctx, "retire vault --name new", 0)
	f.run(ctx, "remove vault --name new", 1, "use it")
}

func TestKeyAsNameIsNotSentOrRecorded(t *testing.T) {
	slowtest.Integration(t)
	const key = "canary-0123456789-abcdefghijklmn"
	f, ctx := newKeyFixture(t), t.Context()
	f.files["plain"] = f.writeFile(key)
	fixture := servertest.New(t, 1, erasure.Scheme{})
	fixture.Config.Audit.Dir = filepath.Join(fixture.Dir, "audit")
	f.Server = fixture.Start(t)
	f.must(f.MakeBucket(ctx, "vault", minio.MakeBucketOptions{}))
	f.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Get("register-customer-key") == key {
			t.Error("the command sent the key as a name")
		}
		server.ServeHTTP(w, r)
	})
	f.run(ctx, "register vault --file @plain --name "+key, 1, "must not contain a key")
	code, text := f.SendRequest(t, servertest.Root, "s3", "POST", "/vault?register-customer-key="+key, "", keycmd.HeaderKeyPrefix+"Algorithm", "AES256",
		keycmd.HeaderKeyPrefix+"Key", base64.StdEncoding.EncodeToString([]byte(key)), keycmd.HeaderKeyPrefix+"Key-Md5", contentMD5(key))
	if code != http.StatusBadRequest || strings.Contains(text, key) {
		t.Errorf("the server responded with status %d, or with the key", code)
	}
	for _, verb := range []string{"retire", "reactivate", "remove"} {
		f.run(ctx, verb+" vault --name "+key, 1, "no key with that name")
	}
	f.run(ctx, "register vault --file @plain --name harmless", 0)
	f.must(f.Stop())
	files, err := filepath.Glob(filepath.Join(fixture.Config.Audit.Dir, "*"))
	f.must(err)
	logs := fixture.Log.String()
	for _, name := range files {
		content, err := os.ReadFile(name)
		f.must(err)
		logs += string(content)
	}
	if strings.Contains(logs, key) || !strings.Contains(logs, `"keyName":"harmless"`) {
		t.Error("the logs contain the key, or lack the accepted name")
	}
}
