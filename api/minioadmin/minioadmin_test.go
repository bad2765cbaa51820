package minioadmin_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/api/minioadmin"
	"holdfast/api/s3"
	"holdfast/cluster/operations"
	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
	"holdfast/identity/access"
	"holdfast/identity/ldap"
	"holdfast/identity/sigv4"
	"holdfast/internal/telemetry"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
)

type fakeCluster struct{}

func (fakeCluster) Status(context.Context) operations.Status {
	return operations.Status{Cluster: "c", Scheme: "4+2", Nodes: []operations.NodeStatus{{ID: "n", Name: "node1", State: operations.StateActive, Alive: true, Since: time.Now(), Started: time.Now().Add(-time.Hour)}},
		Drives: []operations.DriveStatus{{ID: "d", Node: "n", Path: "/mnt/a", State: operations.StateActive, Alive: true, Total: 100, Free: 60}, {ID: "e", Node: "n", Path: "/mnt/b", State: operations.StateGone}}}
}

func (fakeCluster) ReplicationStats(context.Context) []telemetry.ReplicationStats { return nil }

// fixture is a Server on an in-memory store, with a client that uses the root credentials.
type fixture struct {
	t *testing.T
	*storetest.Store
	api     *minioadmin.Server
	targets *targets.Targets
	*replicator.Scanner
}

// ServeHTTP forwards the MinIO calls that arrive at S3 URLs.
func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) { f.api.ServeHTTP(w, r) }

// Find, Permit and Release resolve the targets of replication rules.
func (f *fixture) Find(ctx context.Context, name string) (string, error) {
	return f.targets.Find(ctx, name)
}
func (f *fixture) Permit(ctx context.Context, name, account, bucket string) error {
	return f.targets.Permit(ctx, name, account, bucket)
}
func (f *fixture) Release(ctx context.Context, name string) error {
	return f.targets.Release(ctx, name)
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return newCustomFixture(t, false)
}

func newCustomFixture(t *testing.T, impliedPermissions bool) *fixture {
	t.Helper()
	return newDirectoryFixture(t, impliedPermissions, nil)
}

func newDirectoryFixture(t *testing.T, impliedPermissions bool, directory *ldap.Directory) *fixture {
	t.Helper()
	b := &fixture{t: t}
	b.Store = storetest.NewWithDirectory(t, directory, func(c *s3.Config) { c.MinIO, c.Replicas = b, b })
	var err error
	b.targets, err = targets.New(targets.Config{Metadata: b.Meta, Outboxes: b.Engine, Versions: b.Engine, Buckets: b.Engine, Accounts: b.Access, Secret: b.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.targets.Close)
	if b.Scanner, err = replicator.NewScanner(replicator.ScannerConfig{Store: b.Engine, Metadata: b.Meta}); err != nil {
		t.Fatal(err)
	}
	b.api, err = minioadmin.New(minioadmin.Config{Credentials: b.Access.Lookup, RootAccessKey: storetest.User, Users: b.Access, Buckets: b.Engine, Cluster: fakeCluster{}, Stores: b.targets, Scanner: b.Scanner, Rand: rand.Reader, Now: time.Now,
		ImpliedPermissions: impliedPermissions})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// call sends a signed request. It optionally encrypts the body and decrypts the response with the
// root's secret key.
func (f *fixture) call(method, route, body string, encryptRequest, decryptResponse bool) (int, string) {
	f.t.Helper()
	return f.callWith(sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, method, route, body, encryptRequest, decryptResponse)
}

// callWith is like call, but uses the given credentials.
func (f *fixture) callWith(who sigv4.Credentials, method, route, body string, encryptRequest, decryptResponse bool) (int, string) {
	f.t.Helper()
	if encryptRequest {
		var err error
		if body, err = minioadmin.Seal(who.SecretKey, body); err != nil {
			f.t.Fatal(err)
		}
	}
	r := httptest.NewRequest(method, "https://store/minio/admin/v3/"+route, strings.NewReader(body))
	sum := sha256.Sum256([]byte(body))
	sigv4.Sign(r, who, "us-east-1", "s3", time.Now(), hex.EncodeToString(sum[:]))
	w := httptest.NewRecorder()
	f.api.ServeHTTP(w, r)
	text := w.Body.Bytes()
	if decryptResponse && w.Code == http.StatusOK {
		var err error
		if text, err = minioadmin.Open(who.SecretKey, text); err != nil {
			f.t.Fatal(err)
		}
	}
	return w.Code, string(text)
}

// TestUserProvisioningWorkflow replays the mc calls that set up a user, a policy and a service
// account for an application.
func TestUserProvisioningWorkflow(t *testing.T) {
	slowtest.Integration(t)
	b := newFixture(t)
	if err := b.Engine.CreateBucket(t.Context(), object.CreateBucketRequest{Name: "photos", Owner: b.Access.FirstAccount().Canonical}); err != nil {
		t.Fatal(err)
	}
	const doc = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::photos/*"]}]}`
	if _, err := b.Access.Create(t.Context(), access.Entity{Kind: access.Group, Account: b.Access.FirstAccount().ID, Name: "team"}); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		method, what, body string
		sealed, answered   bool
		want               string // expected substring of the response
	}{
		{"PUT", "add-user?accessKey=app", `{"secretKey":"first-secret","status":"enabled"}`, true, false, ""},
		{"PUT", "add-user?accessKey=app", `{"secretKey":"app-secret-key","status":"enabled"}`, true, false, ""},
		{"PUT", "add-canned-policy?name=reader", doc, false, false, ""},
		{"POST", "idp/builtin/policy/attach", `{"policies":["reader","readwrite"],"user":"app"}`, true, true, `"policiesAttached":["reader","readwrite"]`},
		{"PUT", "set-user-or-group-policy?policyName=reader&userOrGroup=app&isGroup=false", "", false, false, ""},
		{"GET", "user-info?accessKey=app", "", false, false, `"policyName":"reader","status":"enabled"`},
		{"PUT", "set-user-status?accessKey=app&status=disabled", "", false, false, ""},
		{"GET", "list-users", "", false, true, `"app":{"policyName":"reader","status":"disabled"`},
		{"PUT", "set-user-status?accessKey=app&status=enabled", "", false, false, ""},
		{"PUT", "add-service-account", `{"targetUser":"app"}`, true, true, `"accessKey":"AKIA`},
		{"PUT", "add-service-account", `{"accessKey":"service","secretKey":"service-secret","policy":` + doc + `}`, true, true, `"accessKey":"service"`},
		{"GET", "info-service-account?accessKey=service", "", false, true, `"impliedPolicy":false`},
		{"GET", "list-service-accounts?user=app", "", false, true, `"expiration":"1970-01-01T00:00:00Z"`},
		{"POST", "update-service-account?accessKey=service", `{"newStatus":"off"}`, true, false, ""},
		{"GET", "info-service-account?accessKey=service", "", false, true, `"accountStatus":"off"`},
		{"POST", "update-service-account?accessKey=service", `{"newStatus":"on","newSecretKey":"other-secret"}`, true, false, ""},
		{"GET", "info-service-account?accessKey=service", "", false, true, `"impliedPolicy":false,"accessKey":"service"`},
		{"DELETE", "delete-service-account?accessKey=service", "", false, false, ""},
		{"GET", "group?group=team", "", false, false, `"name":"team","policy":""`},
		{"PUT", "set-bucket-quota?bucket=photos", `{"quota":0,"size":1000,"quotatype":"hard"}`, false, false, ""},
		{"GET", "get-bucket-quota?bucket=photos", "", false, false, `"quota":1000`},
		{"GET", "info", "", false, false, `"onlineDisks":1`},
		{"GET", "info", "", false, false, `"uptime":36`},
	} {
		code, text := b.call(row.method, row.what, row.body, row.sealed, row.answered)
		want := http.StatusOK
		// mc requires 204
		if strings.HasPrefix(row.what, "delete-service-account") || strings.HasPrefix(row.what, "update-service-account") {
			want = http.StatusNoContent
		}
		if code != want || !strings.Contains(text, row.want) {
			t.Errorf("%s %s: %d %s", row.method, row.what, code, text)
		}
	}
	if c, ok, err := b.Access.Lookup(t.Context(), "app"); !ok || err != nil || c.SecretKey != "app-secret-key" {
		t.Errorf("the user's key: %v, %v", ok, err)
	}
	for _, what := range []string{"DELETE remove-user?accessKey=app", "DELETE remove-canned-policy?name=reader"} {
		method, call, _ := strings.Cut(what, " ")
		if code, text := b.call(method, call, "", false, false); code != http.StatusOK {
			t.Errorf("%s: %d %s", what, code, text)
		}
	}
	if users, err := b.Access.List(t.Context(), b.Access.FirstAccount().ID, access.User, ""); err != nil || len(users) != 0 {
		t.Errorf("%d users are left, %v", len(users), err)
	}
}

// A key that was disabled individually stays disabled when its user is enabled again.
func TestEnablingUserKeepsRevokedKeyDisabled(t *testing.T) {
	b := newFixture(t)
	for _, row := range [][3]string{
		{"PUT", "add-user?accessKey=App", `{"secretKey":"first-secret","status":"enabled"}`},
		{"PUT", "add-service-account", `{"targetUser":"App","accessKey":"leaked","secretKey":"leaked-secret"}`},
		{"PUT", "add-service-account", `{"targetUser":"App","accessKey":"backup","secretKey":"backup-secret"}`},
		{"POST", "update-service-account?accessKey=leaked", `{"newStatus":"off"}`},
		{"PUT", "set-user-status?accessKey=App&status=enabled", ""},
		{"PUT", "set-user-status?accessKey=App&status=disabled", ""},
	} {
		if code, text := b.call(row[0], row[1], row[2], row[2] != "", strings.HasPrefix(row[1], "add-service")); code/100 != 2 {
			t.Fatalf("%s: %d %s", row[1], code, text)
		}
	}
	works := func() (all string) {
		for _, key := range []string{"App", "backup", "leaked"} {
			if _, ok, err := b.Access.Lookup(t.Context(), key); ok && err == nil {
				all += key + " "
			}
		}
		return all
	}
	if got := works(); got != "" {
		t.Errorf("keys of a disabled user work: %s", got)
	}
	if code, text := b.call("PUT", "set-user-status?accessKey=App&status=enabled", "", false, false); code != http.StatusOK {
		t.Fatal(code, text)
	}
	if got := works(); got != "App backup " {
		t.Errorf("these keys work: %s", got)
	}
	for _, row := range [][3]string{ // MinIO would treat "app" as a different user
		{"PUT", "add-user?accessKey=app", `{"secretKey":"other-secret","status":"enabled"}`},
		{"PUT", "set-user-status?accessKey=app&status=disabled", ""},
		{"DELETE", "remove-user?accessKey=app", ""},
	} {
		if code, text := b.call(row[0], row[1], row[2], row[2] != "", false); code != http.StatusConflict || !strings.Contains(text, "App") {
			t.Errorf("%s: %d %s", row[1], code, text)
		}
	}
	if got := works(); got != "App backup " {
		t.Errorf("then these keys work: %s", got)
	}
}

// TestErrorsNameTheCause checks the errors for unknown calls, invalid bodies and missing
// signatures.
func TestErrorsNameTheCause(t *testing.T) {
	b := newFixture(t)
	for _, row := range []struct {
		method, what, body string
		code               int
		want               string
	}{
		{"POST", "heal/", "", http.StatusNotImplemented, "heal/"},
		{"PUT", "add-user?accessKey=app", "not sealed", http.StatusBadRequest, "secret key"},
		{"PUT", "add-user?accessKey=app", strings.Repeat("x", 300), http.StatusBadRequest, "secret key"},
		{"GET", "user-info?accessKey=nobody", "", http.StatusNotFound, "nobody"},
		{"GET", "get-bucket-quota?bucket=none", "", http.StatusNotFound, "NoSuchBucket"},
		{"PUT", "set-user-status?accessKey=app&status=maybe", "", http.StatusBadRequest, "enabled or disabled"},
	} {
		code, text := b.call(row.method, row.what, row.body, false, false)
		var e struct{ Code, Message string }
		if err := json.Unmarshal([]byte(text), &e); err != nil || code != row.code || !strings.Contains(e.Code+e.Message, row.want) {
			t.Errorf("%s %s: %d %s", row.method, row.what, code, text)
		}
	}
	r := httptest.NewRequest("GET", "https://store/minio/admin/v3/list-users", nil)
	w := httptest.NewRecorder()
	if b.api.ServeHTTP(w, r); w.Code != http.StatusForbidden {
		t.Errorf("without a signature: %d %s", w.Code, w.Body)
	}
}

// If a new secret is rejected, the user's old secret remains valid.
func TestRejectedSecretKeepsOldSecret(t *testing.T) {
	b := newFixture(t)
	if code, text := b.call("PUT", "add-user?accessKey=app", `{"secretKey":"app-secret-key","status":"enabled"}`, true, false); code != http.StatusOK {
		t.Fatal(code, text)
	}
	if code, text := b.call("PUT", "add-user?accessKey=app", `{"secretKey":"x","status":"enabled"}`, true, false); code != http.StatusBadRequest {
		t.Errorf("one-character secret: %d %s", code, text)
	}
	if c, ok, err := b.Access.Lookup(t.Context(), "app"); !ok || err != nil || c.SecretKey != "app-secret-key" {
		t.Errorf("lookup of the old key: %t, %v", ok, err)
	}
}
