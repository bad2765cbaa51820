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
func TestStandbyBehindALoadBalancerIsLeft(t *testing.T) {
	f := newFake(t)
	var conns atomic.Int32
	s := httptest.NewUnstartedServer(f)
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, connNumber{}, conns.Add(1))
	}
	s.StartTLS()
	defer s.Close()
	f.set(func() {
		f.trap = func(w http.ResponseWriter, r *http.Request) bool {
			if n, _ := r.Context().Value(connNumber{}).(int32); n != 1 {
				return false
			}
			http.Redirect(w, r, "https://active.example:8200"+r.URL.Path, http.StatusTemporaryRedirect)
			return true
		}
	})
	cfg := f.config(t, newClock())
	cfg.Address, cfg.Token, cfg.RoleID, cfg.SecretIDFile = s.URL, secret.Text{}, "role", filepath.Join(t.TempDir(), "id")
	write(t, cfg.SecretIDFile, "s-canary")
	one, _ := contexts()
	if _, err := client(t, cfg).GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Error(err)
	}
}

// The token must not be sent to a redirect target that the operator did not configure.
func TestStandbyTakesNoTokenElsewhere(t *testing.T) {
	f, other := newFake(t), newFake(t)
	f.set(func() {
		f.trap = func(w http.ResponseWriter, r *http.Request) bool {
			http.Redirect(w, r, other.URL+r.URL.Path, http.StatusTemporaryRedirect)
			return true
		}
	})
	one, _ := contexts()
	_, err := client(t, f.config(t, newClock())).GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	if !strings.Contains(err.Error(), other.URL) || !strings.Contains(err.Error(), "--vault-address") {
		t.Errorf("error does not suggest a fix: %v", err)
	}
	if n := f.count("GET transit/keys/derived"); n != 3 {
		t.Errorf("%d attempts", n)
	}
	if len(other.calls) > 0 {
		t.Errorf("redirect target received requests: %q", other.calls)
	}
}
