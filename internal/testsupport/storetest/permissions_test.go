//go:build integration

package storetest_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/api/s3"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
)

var (
	seeds     = flag.Uint64("seeds", 8, "number of seeds")
	firstSeed = flag.Uint64("seed0", 1, "first seed")
	steps     = flag.Int("steps", 250, "requests per seed")
)

// world holds a store, its callers and the model's view of its state.
type world struct {
	*storetest.Store
	t             *testing.T
	rand          *rand.Rand
	callers       []*caller
	keys          map[*caller]sigv4.Credentials
	accountIDs    map[*caller]string
	bucketNames   []string
	policies      map[string][]rule // keyed by bucket name
	proposed      []rule            // rules of the PutBucketPolicy request in flight
	uploads       []*upload
	tokens        int
	before, after *state
	done          map[string]int // successful requests per operation
}

// TestRandomRequestsRespectPermissions sends random requests for all operations from callers with
// random permissions. No request may weaken a lock, read or change data that a policy denies, or
// escape the caller's account.
//
//	go test -tags integration ./internal/testsupport/storetest -seeds 1000 -seed0 1
func TestRandomRequestsRespectPermissions(t *testing.T) {
	ops, done := operations(), map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		w := newWorld(t, seed)
		w.done = done
		for step := range *steps {
			r := w.randomRequest(ops)
			status, answer := w.send(r)
			ok := status < 300 && !strings.Contains(answer, "<Error>")
			w.after = w.snapshot()
			if broken := w.checkRequest(r, ok, answer); len(broken) > 0 {
				t.Errorf("-seed0 %d -seeds 1, step %d: %s by %s: %s %s/%s?%s %q, added %q: %d\n\t%s", seed, step, r.op, r.by.name, r.method, r.bucket, r.key, r.query, r.header, r.added,
					status, strings.Join(broken, "\n\t"))
				break
			}
			if ok {
				w.applyToModel(r, answer)
			}
			w.before = w.after
		}
	}
	known := map[string]bool{}
	for _, o := range ops {
		known[o.op] = true
	}
	api := storetest.New(t).API
	for _, row := range api.Permissions() {
		if strings.HasPrefix(row.API, "S3") && !known[row.Route] && !strings.Contains(row.Route, " ") {
			t.Errorf("%s is in the permissions table, but no random request covers it", row.Route)
		}
	}
	if len(done) < len(ops)*3/4 && !t.Failed() {
		t.Errorf("only %d of %d operations succeeded: %v", len(done), len(ops), done)
	}
}

// newWorld creates two accounts with buckets, users with random permissions, and a replication
// source.
func newWorld(t *testing.T, seed uint64) *world {
	w := emptyWorld(t, seed)
	first := w.Access.FirstAccount()
	other, key, err := w.Access.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
	must(t, err)
	w.addCaller(first, "root", sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, nil)
	w.addCaller(other, "the other root", key, nil)
	for _, row := range []struct {
		by           int
		target, body string
	}{
		// This object predates versioning and object lock, so it has the null version.
		{0, "/alpha", ""}, {0, "/alpha/a", w.newSecret()}, {0, "/alpha?versioning", versioningXML("Enabled")}, {0, "/alpha?object-lock", defaultLockXML("GOVERNANCE")},
		{0, "/alpha/a?retention&versionId=null", retentionXML("COMPLIANCE", 5)}, {0, "/alpha?encryption", aes}, {0, "/alpha?replication", replicate},
		{0, "/beta", ""}, {0, "/beta?versioning", versioningXML("Enabled")},
		{0, "/gamma", ""}, {0, "/gamma?encryption", withKMS},
		{1, "/delta", ""}, {1, "/delta?versioning", versioningXML("Enabled")}, {1, "/delta?object-lock", defaultLockXML("COMPLIANCE")},
	} {
		w.mustPut(w.callers[row.by], row.target, row.body)
	}
	for name, by := range map[string]int{"alpha": 0, "beta": 0, "gamma": 0, "delta": 1} {
		w.mustPut(w.callers[by], "/"+name+"?publicAccessBlock", block)
	}
	w.bucketNames = []string{"alpha", "alpha", "beta", "gamma", "delta", "new-1"}
	all := rule{action: "*", resource: "*"}
	w.addUser(first, "all-but-locks", all, rule{true, "PutObjectRetention", "*"}, rule{true, "PutObjectLegalHold", "*"}, rule{true, "BypassGovernanceRetention", "*"}, rule{true, "kms:Decrypt", "*"})
	w.addUser(first, "replicator", rule{action: "PutObject", resource: "*"}, rule{action: "Replicate*", resource: "*"})
	w.addUser(first, "random-1", w.randomRules()...)
	w.addUser(first, "random-2", w.randomRules()...)
	w.addUser(other, "stranger", all)
	w.callers = append(w.callers, &caller{name: "nobody"})
	source := &caller{name: "source", source: "alpha"}
	w.keys[source] = w.AddReplicationSource(t, "home", false, "alpha")
	w.callers = append(w.callers, source, source, w.callers[0], w.callers[0], w.callers[1], w.callers[2])
	w.before = w.snapshot()
	return w
}

func emptyWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), keys: map[*caller]sigv4.Credentials{}, accountIDs: map[*caller]string{}, policies: map[string][]rule{}}
	w.Store = storetest.New(t, func(c *s3.Config) { c.Replicas = fakeReplicas{c.Directory.(*access.Store).FirstAccount().ID} })
	return w
}

func (w *world) addCaller(a access.Account, name string, key sigv4.Credentials, rules []rule) {
	c := &caller{name: name, account: a.Canonical, root: rules == nil, rules: rules}
	if c.root {
		c.rules = []rule{{action: "*", resource: "*"}}
	}
	w.callers, w.keys[c], w.accountIDs[c] = append(w.callers, c), key, a.ID
}

func (w *world) addUser(a access.Account, name string, rules ...rule) {
	_, err := w.Access.Create(w.t.Context(), access.Entity{Kind: access.User, Account: a.ID, Name: name, Path: "/"})
	must(w.t, err)
	must(w.t, w.Access.PutInline(w.t.Context(), a.ID, access.User, name, "rules", policyDocument(rules, false)))
	_, key, err := w.Access.CreateKey(w.t.Context(), a.ID, name, nil, time.Time{})
	must(w.t, err)
	w.addCaller(a, name, key, rules)
}

func (w *world) randomRules() (rules []rule) {
	for range 2 + w.rand.IntN(4) {
		rules = append(rules, rule{w.rand.IntN(3) == 0, pick(w, []string{"*", "Get*", "Put*", "List*", "DeleteObject*", "GetObject", "PutObject*", "GetObjectVersion", "Create*", "PutBucket*"}),
			pick(w, []string{"*", "alpha*", "beta*", "gamma/a*", "alpha/a", "new*"})})
	}
	return rules
}

// randomBucketRules returns bucket policy rules that apply to everyone. They never lock a caller
// out permanently.
func (w *world) randomBucketRules(bucket string) []rule {
	return []rule{{false, pick(w, []string{"GetObject", "PutObject", "DeleteObject", "GetObject*"}), bucket + "/*"}, {true, pick(w, []string{"DeleteObject", "PutObjectTagging", "GetObjectVersion"}), bucket + "/a"}}
}

// policyDocument formats rules as a JSON policy.
func policyDocument(rules []rule, isBucketPolicy bool) string {
	var list []string
	for _, r := range rules {
		effect, on, principal := "Allow", r.resource, ""
		if r.deny {
			effect = "Deny"
		}
		if on != "*" {
			on = "arn:aws:s3:::" + on
		}
		if isBucketPolicy {
			principal = `"Principal":"*",`
		}
		action := r.action
		if !strings.Contains(action, ":") {
			action = "s3:" + action
		}
		list = append(list, fmt.Sprintf(`{"Effect":%q,%s"Action":%q,"Resource":%q}`, effect, principal, action, on))
	}
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(list, ",") + `]}`
}

// mustPut sends a PUT request and fails the test unless it succeeds.
func (w *world) mustPut(c *caller, target, body string) {
	path, query, _ := strings.Cut(strings.TrimPrefix(target, "/"), "?")
	bucket, key, _ := strings.Cut(path, "/")
	if status, text := w.send(&request{by: c, method: "PUT", bucket: bucket, key: key, query: query, body: body}); status >= 300 {
		w.t.Fatalf("%s: %d %s", target, status, text)
	}
}

// send sends r and returns the status, and the response body followed by the headers.
func (w *world) send(r *request) (int, string) {
	target := w.HTTP.URL + "/" + r.bucket
	switch {
	case r.key != "":
		target += "/" + r.key
	case r.op == "ListBuckets":
		target = w.HTTP.URL + "/"
	case strings.HasSuffix(r.op, "Resource"):
		target = w.HTTP.URL + "/v20180820/tags/arn:aws:s3:::" + r.bucket
		r.header = append(r.header, "x-amz-account-id", w.accountIDs[r.by])
	}
	if r.query != "" {
		target += "?" + r.query
	}
	h, err := http.NewRequestWithContext(w.t.Context(), r.method, target, strings.NewReader(r.body))
	must(w.t, err)
	if r.body != "" {
		sum := md5.Sum([]byte(r.body))
		h.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	for i := 0; i < len(r.header); i += 2 {
		h.Header.Set(r.header[i], r.header[i+1])
	}
	key := w.keys[r.by]
	switch {
	case r.op == "PostObject":
		h = w.newPostRequest(r, key)
	case key.AccessKey == "":
	case r.added != nil:
		h.URL = sigv4.Presign(h, key, "us-east-1", "s3", time.Now(), time.Hour)
	default:
		sigv4.Sign(h, key, "us-east-1", "s3", time.Now(), sigv4.UnsignedPayload)
	}
	for i := 0; i < len(r.added); i += 2 {
		h.Header.Set(r.added[i], r.added[i+1])
	}
	res, err := w.HTTP.Client().Do(h)
	must(w.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(w.t, err)
	var b bytes.Buffer
	_ = res.Header.Write(&b)
	return res.StatusCode, string(text) + b.String()
}

// newPostRequest converts r to a browser form upload.
func (w *world) newPostRequest(r *request, key sigv4.Credentials) *http.Request {
	fields := map[string]string{"key": r.key}
	if key.AccessKey != "" {
		client, err := minio.New(w.HTTP.Listener.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(key.AccessKey, key.SecretKey, ""), Secure: true, Region: "us-east-1"})
		must(w.t, err)
		p := minio.NewPostPolicy()
		must(w.t, errors.Join(p.SetBucket(r.bucket), p.SetKey(r.key), p.SetExpires(time.Now().Add(time.Hour))))
		_, fields, err = client.PresignedPostPolicy(w.t.Context(), p)
		must(w.t, err)
	}
	var b bytes.Buffer
	m := multipart.NewWriter(&b)
	for name, v := range fields {
		must(w.t, m.WriteField(name, v))
	}
	file, err := m.CreateFormFile("file", "f")
	must(w.t, err)
	_, err = io.WriteString(file, r.body)
	must(w.t, errors.Join(err, m.Close()))
	h, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.HTTP.URL+"/"+r.bucket, &b)
	must(w.t, err)
	h.Header.Set("Content-Type", m.FormDataContentType())
	return h
}

// applyToModel updates the model after a successful request.
func (w *world) applyToModel(r *request, response string) {
	w.done[r.op]++
	element := func(name string) string {
		_, rest, _ := strings.Cut(response, "<"+name+">")
		text, _, _ := strings.Cut(rest, "<")
		return strings.Trim(strings.ReplaceAll(text, "&#34;", `"`), `"`)
	}
	switch r.op {
	case "PutBucketPolicy":
		w.policies[r.bucket] = w.proposed
	case "DeleteBucketPolicy", "DeleteBucket":
		delete(w.policies, r.bucket)
	case "CreateMultipartUpload":
		w.uploads = append(w.uploads, &upload{bucket: r.bucket, key: r.key, id: element("UploadId"), encrypts: len(w.before.buckets[r.bucket].Documents["encryption"]) > 0})
	case "UploadPart":
		_, rest, _ := strings.Cut(response, "Etag: ")
		r.upload.etag, _, _ = strings.Cut(rest, "\r")
		r.upload.readableContent += r.body
	case "UploadPartCopy":
		r.upload.etag = element("ETag")
		for _, v := range w.before.versions { // the source is one of the versions that the caller can read
			if w.isAllowed(r.by, permission{"GetObject", v.Bucket, v.Key}) || w.isAllowed(r.by, permission{"GetObjectVersion", v.Bucket, v.Key}) {
				r.upload.readableContent += v.text
			}
		}
	}
}

// snapshot reads the entire state of the store.
func (w *world) snapshot() *state {
	s := &state{buckets: map[string]object.BucketInfo{}, versions: map[string]*version{}}
	list, _, err := w.Engine.ListBuckets(w.t.Context(), "", "", 100)
	must(w.t, err)
	for _, b := range list {
		s.buckets[b.Name], err = w.Engine.HeadBucket(w.t.Context(), b.Name)
		must(w.t, err)
		events, err := w.Engine.PendingEvents(w.t.Context(), b.Name, "dr", 10000)
		must(w.t, err)
		s.pendingEvents += len(events)
		page, err := w.Engine.ListVersions(w.t.Context(), object.ListVersionsRequest{Bucket: b.Name, Limit: 1000})
		must(w.t, err)
		for _, e := range page.Entries {
			v := &version{Info: object.Info{Bucket: b.Name, Key: e.Key, VersionID: e.VersionID, Identity: e.Identity, DeleteMarker: e.DeleteMarker}}
			at := b.Name + "/" + e.Key + "/" + e.Identity.String()
			if !e.DeleteMarker {
				v.Info, err = w.Engine.Stat(w.t.Context(), b.Name, e.Key, e.VersionID)
				must(w.t, err)
				v.text = w.readContent(at, v)
			}
			s.versions[at] = v
		}
	}
	return s
}

// readContent returns the content of a version, reusing the previous snapshot if possible.
func (w *world) readContent(versionKey string, v *version) string {
	if w.before != nil {
		if old := w.before.versions[versionKey]; old != nil && old.ETag == v.ETag {
			return old.text
		}
	}
	r, err := w.Engine.Get(w.t.Context(), object.GetRequest{Bucket: v.Bucket, Key: v.Key, VersionID: v.VersionID})
	must(w.t, err)
	defer r.Close()
	var b bytes.Buffer
	_, err = r.WriteTo(w.t.Context(), &b)
	must(w.t, err)
	return b.String()
}

// randomBucket returns a bucket name, favoring buckets that the caller can access.
func (w *world) randomBucket(c *caller) string {
	if w.rand.IntN(5) > 0 {
		var own []string
		for _, name := range w.bucketNames {
			if b, there := w.before.buckets[name]; c.source == name || there && b.Owner == c.account {
				own = append(own, name)
			}
		}
		if len(own) > 0 {
			return pick(w, own)
		}
	}
	return pick(w, w.bucketNames)
}

func (w *world) newSecret() string {
	w.tokens++
	return fmt.Sprintf("token-%d", w.tokens)
}

func (w *world) randomUpload(r *request) *upload {
	if len(w.uploads) == 0 {
		return &upload{bucket: r.bucket, key: "a", id: "none", etag: "e"}
	}
	return w.uploads[len(w.uploads)-1-w.rand.IntN(min(3, len(w.uploads)))]
}

// randomVersion returns a random version of a key, or nil if there is none.
func (w *world) randomVersion(bucket, key string) *version {
	var all []string
	for at, v := range w.before.versions {
		if v.Bucket == bucket && v.Key == key {
			all = append(all, at)
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.Sort(all)
	return w.before.versions[pick(w, all)]
}

func (w *world) randomVersionID(bucket, key string) string {
	if v := w.randomVersion(bucket, key); v != nil {
		return v.VersionID
	}
	return "null"
}

func (w *world) pickOperation(ops []operation, names ...string) operation {
	name := pick(w, names)
	return ops[slices.IndexFunc(ops, func(o operation) bool { return o.op == name })]
}

func pick[T any](w *world, from []T) T { return from[w.rand.IntN(len(from))] }

// fakeReplicas provides a single replication target, which only the first account may use.
type fakeReplicas struct{ first string }

func (fakeReplicas) Find(context.Context, string) (string, error) { return "dr", nil }
func (fakeReplicas) Begin(context.Context, string, bool) error    { return nil }
func (fakeReplicas) Release(context.Context, string) error        { return nil }
func (r fakeReplicas) Permit(_ context.Context, _, account, _ string) error {
	if account != r.first {
		return kind.New(kind.AccessDenied, "%s may not use the target", account)
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
