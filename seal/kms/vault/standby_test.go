package vault_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast/internal/secret"
	"holdfast/seal/kms"
)

type connNumber struct{}

// A load balancer pins each connection to one node, and a standby that does not forward requests
// redirects all of them. The client must retry on a new connection.
func TestReconnectsAfterStandbyRedirect(t *testing.T) {
	f := newFakeVault(t)
	var conns atomic.Int32
	s := httptest.NewUnstartedServer(f)
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, connNumber{}, conns.Add(1))
	}
	s.StartTLS()
	defer s.Close()
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if n, _ := r.Context().Value(connNumber{}).(int32); n != 1 {
				return false
			}
			http.Redirect(w, r, "https://active.example:8200"+r.URL.Path, http.StatusTemporaryRedirect)
			return true
		}
	})
	cfg := f.config(t, newFakeClock())
	cfg.Address, cfg.Token, cfg.RoleID, cfg.SecretIDFile = s.URL, secret.Text{}, "role", filepath.Join(t.TempDir(), "id")
	writeFile(t, cfg.SecretIDFile, "s-canary")
	one, _ := testContexts()
	if _, err := newTestClient(t, cfg).GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Error(err)
	}
}

// The token must not be sent to a redirect target that the operator did not configure.
func TestStandbyRedirectIsNotFollowed(t *testing.T) {
	f, other := newFakeVault(t), newFakeVault(t)
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			http.Redirect(w, r, other.URL+r.URL.Path, http.StatusTemporaryRedirect)
			return true
		}
	})
	one, _ := testContexts()
	_, err := newTestClient(t, f.config(t, newFakeClock())).GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	if !strings.Contains(err.Error(), other.URL) || !strings.Contains(err.Error(), "--vault-address") {
		t.Errorf("error does not suggest a fix: %v", err)
	}
	if n := f.countCalls("GET transit/keys/derived"); n != 3 {
		t.Errorf("%d attempts", n)
	}
	if len(other.calls) > 0 {
		t.Errorf("redirect target received requests: %q", other.calls)
	}
}
