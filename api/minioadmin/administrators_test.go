package minioadmin_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/api/minioadmin"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

func TestResponseToSessionIsEncryptedWithItsSecret(t *testing.T) {
	b := newFixture(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, account := access.AsRoot(t.Context()), b.Access.FirstAccount().ID
	_, err := b.Access.Create(root, access.Entity{Kind: access.User, Account: account, Name: "ann"})
	must(err)
	must(b.Access.PutKey(root, account, "ann", access.KeySpec{AccessKey: "ann-key", SecretKey: "the-secret-of-ann"}))
	must(b.Access.Attach(root, account, access.User, "ann", "arn:aws:iam::aws:policy/ClusterViewer"))
	key, _, err := b.Access.Lookup(root, "ann-key")
	must(err)
	session, err := b.Access.NewUserSession(root, key.Who.(*access.Identity), "ann-key", access.SessionOptions{Duration: time.Hour})
	must(err)

	r, w := httptest.NewRequest("GET", "https://store/minio/admin/v3/list-users", nil), httptest.NewRecorder()
	sigv4.Sign(r, session.Credentials, "us-east-1", "s3", time.Now(), "UNSIGNED-PAYLOAD")
	b.api.ServeHTTP(w, r)
	if text, err := minioadmin.Open(session.SecretKey, w.Body.Bytes()); w.Code != http.StatusOK || !strings.Contains(string(text), "ann") {
		t.Errorf("got %d %q, %v", w.Code, text, err)
	}
}

func TestConcurrentScansAreLimited(t *testing.T) {
	b := newFixture(t)
	for range 2 { // the second round needs the slots of the first
		running := 0
		var scan func() error
		scan = func() error {
			if running++; running == 100 {
				return nil
			}
			return b.api.RunAsScan(t.Context(), scan)
		}
		if err := b.api.RunAsScan(t.Context(), scan); err == nil || running != 4 {
			t.Errorf("%d scans ran at once: %v", running, err)
		}
	}
}
