//go:build integration

package minioadmin_test

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/api/auditing"
	"holdfast/api/minioadmin"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/testsupport/storetest"
)

func TestAuditRecordsNewKeys(t *testing.T) {
	b := newFixture(t)
	log, err := audit.Open(audit.Config{Dir: t.TempDir(), Node: "node1"})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for _, c := range []struct{ call, body, want string }{
		{"add-user?accessKey=app", `{"secretKey":"a-long-secret","status":"enabled"}`, `"newAccessKey":"app"`},
		{"add-service-account", `{"targetUser":"app"}`, `"newAccessKey":"AKIA`},
	} {
		body, err := minioadmin.Seal(storetest.Key, c.body)
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest(http.MethodPut, "https://store/minio/admin/v3/"+c.call, strings.NewReader(body))
		sum := sha256.Sum256([]byte(body))
		sigv4.Sign(r, sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, "us-east-1", "s3", time.Now(), hex.EncodeToString(sum[:]))
		auditing.Serve(log, httptest.NewRecorder(), r, "127.0.0.1", b.api)
		found, err := log.Search(audit.Filter{Limit: 1})
		if err != nil || len(found.Lines) != 1 || !strings.Contains(string(found.Lines[0]), c.want) {
			t.Errorf("%s: got %s, %v; want a line with %s", c.call, found.Lines, err, c.want)
		}
	}
}

func TestDisabledKeyIsStillAKeyID(t *testing.T) {
	b := newFixture(t)
	if status, text := b.call(http.MethodPut, "add-user?accessKey=app", `{"secretKey":"a-long-secret","status":"disabled"}`, true, false); status != http.StatusOK {
		t.Fatal(status, text)
	}
	for text, want := range map[string]bool{"app": true, "a-long-secret": false, "ASIA-is-my-secret-20": false} {
		if got := access.IsKeyID(t.Context(), b.Access.Lookup, text); got != want {
			t.Errorf("IsKeyID(%q) = %v, want %v", text, got, want)
		}
	}
}
