package bootstrap_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/exchange/bootstrap"
	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/storetest"
)

const file = `
buckets:
  photos:
    versioning: true
    quota: 1GiB
    encryption: AES256
    tags: {team: red}
    expire:
      - {prefix: tmp/, days: 3}
      - {noncurrent_days: 30, unfinished_upload_days: 7}
    policy:
      Version: 2012-10-17
      Statement:
        - {Effect: Allow, Principal: "*", Action: s3:GetObject, Resource: "arn:aws:s3:::photos/public/*"}
  plain: {}
policies:
  photos-rw:
    Version: 2012-10-17
    Statement:
      - Effect: Allow
        Action: ["s3:GetObject", "s3:PutObject"]
        Resource: ["arn:aws:s3:::photos/*"]
groups:
  team: {policies: [photos-rw]}
users:
  app:
    groups: [team]
    access_keys:
      - {access_key: app-key, secret_key_file: SECRET}
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeSource writes a bootstrap file and its secret file to a temporary directory.
func writeSource(t *testing.T, text, secret string) bootstrap.Source {
	t.Helper()
	dir := t.TempDir()
	key, path := filepath.Join(dir, "secret"), filepath.Join(dir, "bootstrap.yaml")
	must(t, os.WriteFile(key, []byte(secret+"\n"), 0o600))
	must(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "SECRET", key)), 0o600))
	return bootstrap.Source{Path: path}
}

// newApplier returns an Applier for the store and the buffer that it logs to.
func newApplier(s *storetest.Store, from bootstrap.Source) (*bootstrap.Applier, *bytes.Buffer) {
	log := &bytes.Buffer{}
	return &bootstrap.Applier{Source: from, Users: s.Access, Quotas: s.Engine, Metadata: s.Meta, Logger: slog.New(slog.NewTextHandler(log, nil)),
		S3: client.NewLocal(s.API, sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, "us-east-1")}, log
}

// apply applies a source once and returns the log output.
func apply(t *testing.T, s *storetest.Store, from bootstrap.Source) string {
	t.Helper()
	a, log := newApplier(s, from)
	a.Apply(t.Context())
	return log.String()
}

// TestFileIsAppliedOnce checks that the first start creates everything, a second start changes
// nothing, and a new secret replaces the old one.
func TestFileIsAppliedOnce(t *testing.T) {
	s := storetest.New(t)
	f := writeSource(t, file, "secret-of-app")
	f.Buckets = []string{"photos", "extra"}
	if log := apply(t, s, f); strings.Contains(log, "ERROR") || strings.Count(log, "change applied") != 15 {
		t.Errorf("the first start:\n%s", log)
	}
	if log := apply(t, s, f); log != "" {
		t.Errorf("the second start:\n%s", log)
	}
	for _, secret := range []string{"secret-of-app", "another-secret"} {
		if log := apply(t, s, writeSource(t, file, secret)); strings.Contains(log, secret) {
			t.Error("a secret is in the log")
		}
		app, err := minio.New(s.HTTP.Listener.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4("app-key", secret, ""), Secure: true, Transport: s.HTTP.Client().Transport, MaxRetries: 1, Region: "us-east-1"})
		must(t, err)
		_, err = app.PutObject(t.Context(), "photos", "x", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		must(t, err)
	}
	u, err := s.Engine.Usage(t.Context(), "photos")
	must(t, err)
	rules, err := s.GetBucketLifecycle(t.Context(), "photos")
	must(t, err)
	if there, err := s.BucketExists(t.Context(), "extra"); !there || err != nil || u.Quota != 1<<30 || len(rules.Rules) != 2 {
		t.Errorf("extra %t, quota %d, %+v, %v", there, u.Quota, rules, err)
	}
}

// TestRejectedEntryDoesNotBlockOthers checks that a rejected entry is logged by name and that the
// other entries are applied.
func TestRejectedEntryDoesNotBlockOthers(t *testing.T) {
	s := storetest.New(t)
	f := writeSource(t, "buckets:\n  Wrong_Name: {}\n  right: {tags: {\"aws:x\": y}}\nusers:\n  app: {policies: [missing, readwrite]}\n", "")
	log := apply(t, s, f)
	for _, what := range []string{"bucket Wrong_Name", "bucket right: tagging", "user app: policy missing"} {
		if !strings.Contains(log, `level=ERROR msg="cannot apply bootstrap entry; will retry" what="`+what) {
			t.Errorf("missing %s in log:\n%s", what, log)
		}
	}
	if there, err := s.BucketExists(t.Context(), "right"); !there || err != nil {
		t.Errorf("%t, %v", there, err)
	}
}

// TestLoadReportsInvalidEntries checks that errors such as misspelled settings are reported instead
// of ignored, and that the messages do not echo invalid values.
func TestLoadReportsInvalidEntries(t *testing.T) {
	for text, want := range map[string]string{
		"buckets:\n  a: {version: true}\n  b: {}\n":                                                            "bucket a: line 2: unknown setting \"version\"",
		"buckets:\n  a: {quota: much}\n  b: {}\n":                                                              "bucket a: quota",
		"buckets:\n  a: {encryption: ROT13}\n  b: {}\n":                                                        "bucket a: encryption: line 2: encryption must be AES256",
		"buckets:\n  a: {expire: {days: 1.5}}\n  b: {}\n":                                                      "bucket a: expire: days: line 2: want a non-negative whole number",
		"buckets:\n  a: {expire: {days: -1}}\n  b: {}\n":                                                       "bucket a: expire: days: line 2: want a non-negative whole number",
		"buckets:\n  b: {}\nusers: [a, b]\n":                                                                   "the file: users: line 3",
		"buckets:\n  b: {}\nusers:\n  u: {access_keys: [{access_key: k}]}\n":                                   "user u: access_key and secret_key_file are required",
		"buckets:\n  b: {}\nusers:\n  u: {access_keys: [hidden]}\n":                                            "user u: access_keys: line 4: want names with values",
		"buckets:\n  b: {}\npolicies:\n  p: text\n":                                                            "policy p: line 4",
		"buckets:\n  b: {}\nusers:\n  u: {access_keys: [{access_key: k, secret_key_file: /missing.secret}]}\n": "user u: access key k: secret_key_file: open /missing.secret",
		`{"buckets": {"a": {"version": true}, "b": {}}, "users": {"u": {}}}`:                                   "bucket a: line 1: unknown setting",
		"buckets: {b: {}}\nusers:\n  u: {access_keys: {access_key: k, secret_key_file: SECRET}}\n  w: {access_keys: {access_key: k, secret_key_file: SECRET}}\n": "user w: access key k is also assigned to user u",
	} {
		f, err := bootstrap.Load(writeSource(t, text, "secret").Path)
		must(t, err)
		if _, there := f.Buckets["b"]; len(f.Problems) != 1 || !strings.HasPrefix(f.Problems[0].String(), want) || len(f.Buckets) != 1 || !there || strings.Contains(f.Problems[0].String(), "hidden") {
			t.Errorf("%q: %v, %v", text, f.Problems, f.Buckets)
		}
	}
	for text, want := range map[string]string{
		"buckets: {a\n": "line 1", "buckets: {}\n---\nbuckets: {a: {}}\n": "multiple YAML documents",
		"policies:\n  p: &p\n    Statement: *p\n": "contains itself", "policies:\n  p:\n    Action: a\n    Action: b\n": "line 4: duplicate key Action",
	} {
		if _, err := bootstrap.Load(writeSource(t, text, "").Path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if f, err := bootstrap.Load(writeSource(t, "", "").Path); err != nil || len(f.Buckets)+len(f.Problems) != 0 {
		t.Errorf("an empty file: %v", err)
	}
}

// TestMissingSecretIsAppliedOnRetry checks that a secret file created later is picked up, and that
// the retry preserves an operator's changes.
func TestMissingSecretIsAppliedOnRetry(t *testing.T) {
	s := storetest.New(t)
	from := writeSource(t, file, "")
	secret := filepath.Join(filepath.Dir(from.Path), "secret")
	must(t, os.Remove(secret))
	a, log := newApplier(s, from)
	for range 2 {
		if a.Apply(t.Context()) || len(a.Problems()) != 1 || a.Problems()[0].Entry != "user app" {
			t.Fatalf("problems: %v", a.Problems())
		}
	}
	if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
		t.Errorf("%d errors:\n%s", n, log)
	}
	must(t, s.Engine.SetQuota(t.Context(), "photos", 5))
	must(t, os.WriteFile(secret, []byte("secret-of-app"), 0o600))
	if !a.Apply(t.Context()) || len(a.Problems()) != 0 {
		t.Errorf("problems: %v", a.Problems())
	}
	c, there, err := s.Access.Lookup(t.Context(), "app-key")
	if err != nil || !there || c.SecretKey != "secret-of-app" {
		t.Errorf("key exists: %t, %v", there, err)
	}
	if u, err := s.Engine.Usage(t.Context(), "photos"); err != nil || u.Quota != 5 {
		t.Errorf("quota %d, %v", u.Quota, err)
	}
}

// TestDisabledKeyStaysDisabled checks that a restart does not re-enable an access key that an
// administrator disabled, even if its secret changed.
func TestDisabledKeyStaysDisabled(t *testing.T) {
	s := storetest.New(t)
	text := "users:\n  ann: {access_keys: [{access_key: app-key, secret_key_file: SECRET}]}\n"
	apply(t, s, writeSource(t, text, "secret-of-app"))
	must(t, s.Access.SetKeyActive(t.Context(), s.Access.FirstAccount().ID, "ann", "app-key", false))
	for _, secret := range []string{"secret-of-app", "another-secret"} {
		if log := apply(t, s, writeSource(t, text, secret)); strings.Contains(log, "ERROR") {
			t.Error(log)
		}
		if k, err := s.Access.Key(t.Context(), "app-key"); err != nil || k.Active {
			t.Errorf("key was re-enabled with secret %q: %v", secret, err)
		}
	}
	if same, err := s.Access.HasSecret(t.Context(), "app-key", "another-secret"); err != nil || !same {
		t.Errorf("key does not have the secret from the file: %v", err)
	}
}

// TestFileRevertsSettings checks that the file can turn settings off and move an access key to
// another user.
func TestFileRevertsSettings(t *testing.T) {
	s := storetest.New(t)
	on := "buckets:\n  photos: {versioning: \"true\", quota: 1GiB, tags: {team: red}, encryption: aes256, expire: {prefix: tmp/, days: \"3\"}}\n" +
		"users:\n  ann: {policies: readwrite, access_keys: [{access_key: app-key, secret_key_file: SECRET}]}\n  bob: {}\n"
	if log := apply(t, s, writeSource(t, on, "secret-of-app")); strings.Contains(log, "ERROR") {
		t.Fatal(log)
	}
	off := "buckets:\n  photos: {versioning: false, quota: 0, tags: {}, encryption: none, expire: []}\n" +
		"users:\n  ann: {}\n  bob: {access_keys: [{access_key: app-key, secret_key_file: SECRET}]}\n"
	for _, changes := range []int{6, 0} {
		if log := apply(t, s, writeSource(t, off, "secret-of-app")); strings.Contains(log, "ERROR") || strings.Count(log, "change applied") != changes {
			t.Errorf("want %d changes:\n%s", changes, log)
		}
	}
	v, err := s.GetBucketVersioning(t.Context(), "photos")
	must(t, err)
	u, err := s.Engine.Usage(t.Context(), "photos")
	must(t, err)
	_, noTags := s.GetBucketTagging(t.Context(), "photos")
	_, noRules := s.GetBucketLifecycle(t.Context(), "photos")
	if v.Status != "Suspended" || u.Quota != 0 || noTags == nil || noRules == nil {
		t.Errorf("versioning %s, quota %d, %v, %v", v.Status, u.Quota, noTags, noRules)
	}
	k, err := s.Access.Key(t.Context(), "app-key")
	must(t, err)
	if owner, _, err := s.Access.FindByID(t.Context(), k.User); err != nil || owner.Name != "bob" {
		t.Errorf("key owner is %+v, %v", owner, err)
	}
}

func TestFileGrantsAdministrativePolicyOnlyIfItDoesNotDefineIt(t *testing.T) {
	const user = "users:\n  ann: {policies: [ClusterOperator], access_keys: [{access_key: ann-key, secret_key_file: SECRET}]}\n"
	const own = "policies:\n  ClusterOperator: {Version: 2012-10-17, Statement: [{Effect: Allow, Action: \"admin:*\", Resource: \"*\"}]}\n"
	for text, want := range map[string]bool{user: true, own + user: false} {
		s := storetest.New(t)
		a, log := newApplier(s, writeSource(t, text, "the-secret-of-ann"))
		complete := a.Apply(t.Context())
		key, _, err := s.Access.Lookup(t.Context(), "ann-key")
		must(t, err)
		if complete != want || key.Who.(*access.Identity).IsAdministrator() != want {
			t.Errorf("%s: want an administrator: %t\n%s", text, want, log)
		}
	}
}
