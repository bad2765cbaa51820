package oidc_test

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/oidc"
	"holdfast/internal/testsupport/oidctest"
)

// fixture is a Verifier with a fake clock.
type fixture struct {
	*oidc.Verifier
	log bytes.Buffer
	mu  sync.Mutex
	now time.Time
}

func newFixture(t *testing.T, ca string) *fixture {
	t.Helper()
	b := &fixture{now: time.Now()}
	var err error
	if b.Verifier, err = oidc.New(oidc.Config{CAFile: ca, Now: b.clock, Logger: slog.New(slog.NewTextHandler(&b.log, nil))}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fixture) clock() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(time.Nanosecond)
	return f.now
}

func (f *fixture) advanceClock(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(d)
}

// wantRejected checks that err has the given code, contains part, and does not leak the token.
func wantRejected(t *testing.T, err error, raw, code, part string) {
	t.Helper()
	e, ok := oidc.AsError(err)
	if !ok || e.Code != code || !strings.Contains(e.Error(), part) {
		t.Errorf("%v; want %s with %q", err, code, part)
		return
	}
	for piece := range strings.SplitSeq(raw, ".") {
		if len(piece) > 8 && strings.Contains(e.Error(), piece) {
			t.Errorf("the error has part of the token: %v", err)
		}
	}
}

func TestVerifyReadsClaims(t *testing.T) {
	idp, b := oidctest.New(t), newFixture(t, "")
	p := &oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"other", "app"}}
	raw := idp.Sign(t, b.clock(), oidctest.Claims{
		"aud": []string{"app", "x"}, "email_verified": true, "uid": 1234567890123456789, "Groups": []any{"staff", "ops"}, "realm_access": map[string]any{"roles": []string{"admin"}},
		"SUB": "mallory", "https://aws.amazon.com/tags": []any{map[string]any{"principal_tags": map[string]any{"Team": []string{"a", "b"}}}},
		"https://aws.amazon.com/tags/principal_tags/Site": "x", "https://aws.amazon.com/tags/transitive_tag_keys": []string{"Team"},
	})
	got, err := b.Verify(t.Context(), p, raw)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"sub": "[ann]", "aud": "[app x]", "email_verified": "[true]", "uid": "[1234567890123456789]", "groups": "[staff ops]", "realm_access.roles": "[admin]"}
	for name, v := range want {
		if text := fmt.Sprint(got.Claims[name]); text != v {
			t.Errorf("%s is %s, want %s", name, text, v)
		}
	}
	if text := fmt.Sprint(got.Tags); text != "[{Team [a b]} {Site [x]}]" || got.Subject != "ann" || got.Issuer != idp.Issuer {
		t.Errorf("%s %+v", text, got)
	}
}

func TestVerifyRejectsWithAWSCodes(t *testing.T) {
	idp, other, b := oidctest.New(t), oidctest.New(t), newFixture(t, "")
	p := &oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}
	now := b.clock()
	forged := other.Sign(t, now, oidctest.Claims{"iss": idp.Issuer})
	good := idp.Sign(t, now, nil)
	part := strings.Split(good, ".")
	claims := strings.Split(idp.Sign(t, now, oidctest.Claims{"sub": "mallory"}), ".")[1]
	for _, c := range []struct{ name, raw, code, part string }{
		{"expired", idp.Sign(t, now.Add(-2*time.Hour), nil), oidc.CodeExpired, "Token expired: current date/time"},
		{"without expiry", idp.Sign(t, now, oidctest.Claims{"exp": nil}), oidc.CodeExpired, "expired"},
		{"not valid yet", idp.Sign(t, now, oidctest.Claims{"nbf": now.Add(time.Hour).Unix()}), oidc.CodeRejected, "clocks"},
		{"another audience", idp.Sign(t, now, oidctest.Claims{"aud": "account", "azp": "app"}), oidc.CodeInvalidToken, `Incorrect token audience (the token is for ["account"]`},
		{"no audience", idp.Sign(t, now, oidctest.Claims{"aud": nil}), oidc.CodeInvalidToken, "audience"},
		{"no user", idp.Sign(t, now, oidctest.Claims{"sub": nil}), oidc.CodeInvalidToken, "sub"},
		{"another issuer", other.Sign(t, now, nil), oidc.CodeInvalidToken, "issued by"},
		{"another's key", forged, oidc.CodeInvalidToken, "none of the keys"},
		{"changed claims", part[0] + "." + claims + "." + part[2], oidc.CodeInvalidToken, "none of the keys"},
		{"no signature", "eyJhbGciOiJub25lIn0." + part[1] + ".", oidc.CodeInvalidToken, `signed with "none"`},
		{"a shared secret", "eyJhbGciOiJIUzI1NiJ9." + part[1] + "." + part[2], oidc.CodeInvalidToken, `signed with "HS256"`},
		{"encrypted", "a.b.c.d.e", oidc.CodeInvalidToken, "encrypted"},
		{"opaque", "abcdef", oidc.CodeInvalidToken, "not a valid JWT"},
		{"empty", "", oidc.CodeInvalidToken, "not a valid JWT"},
		{"long", strings.Repeat("a", 20001), oidc.CodeInvalidToken, "20000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := b.Verify(t.Context(), p, c.raw)
			wantRejected(t, err, c.raw, c.code, c.part)
		})
	}
	if _, err := b.Verify(t.Context(), p, good); err != nil {
		t.Error(err)
	}
}

// Sign-in keeps working during a provider outage. After a key rotation, the new key soon works and
// the old one does not.
func TestKeyCacheDuringOutageAndRotation(t *testing.T) {
	idp, b := oidctest.New(t), newFixture(t, "")
	p := &oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}
	down := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	verify := func() error {
		_, err := b.Verify(t.Context(), p, idp.Sign(t, b.clock(), nil))
		return err
	}
	idp.Handler.Store(&down)
	raw := idp.Sign(t, b.clock(), nil)
	_, err := b.Verify(t.Context(), p, raw)
	wantRejected(t, err, raw, oidc.CodeUnreachable, "returned status 502")
	idp.Handler.Store(nil)
	b.advanceClock(time.Minute)
	if err := verify(); err != nil {
		t.Fatal(err)
	}
	idp.Handler.Store(&down)
	b.advanceClock(23 * time.Hour)
	if err := verify(); err != nil {
		t.Errorf("a provider that is down stopped a sign-in: %v", err)
	}
	b.advanceClock(2 * time.Hour)
	wantRejected(t, verify(), "", oidc.CodeUnreachable, "502")
	idp.Handler.Store(nil)
	b.advanceClock(time.Minute)
	old := idp.Sign(t, b.clock(), nil)
	if err := verify(); err != nil {
		t.Fatal(err)
	}
	idp.Rotate(t)
	before := idp.Requests.Load()
	for range 5 { // tokens with unknown keys must not each trigger a fetch
		wantRejected(t, verify(), "", oidc.CodeInvalidToken, "none of the keys")
	}
	if n := idp.Requests.Load() - before; n != 0 {
		t.Errorf("the provider received %d requests, want 0", n)
	}
	b.advanceClock(11 * time.Second)
	if err := verify(); err != nil {
		t.Errorf("with a new key: %v", err)
	}
	_, err = b.Verify(t.Context(), p, old)
	wantRejected(t, err, old, oidc.CodeInvalidToken, "none of the keys")
}

func TestInvalidProviderResponsesAreRejected(t *testing.T) {
	idp, elsewhere, b := oidctest.New(t), oidctest.New(t), newFixture(t, "")
	p := &oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}
	for part, answer := range map[string]http.HandlerFunc{
		"redirects to": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere.Issuer+"/keys", http.StatusFound)
		},
		"issuer mismatch": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"issuer":%q}`, elsewhere.Issuer) },
		"not an https:// URL": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":"http://169.254.1.1/keys"}`, idp.Issuer)
		},
		"exceeds 262144 bytes":                          func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 300<<10)) },
		"not a valid OpenID Connect discovery document": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) },
		"publicly readable":                             func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"no signing keys": func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/keys") {
				_, _ = w.Write([]byte(`{"keys":[{"kty":"oct","k":"c2VjcmV0"},{"kty":"new"},7]}`))
				return
			}
			idp.ServeDefault(w, r)
		},
	} {
		idp.Handler.Store(&answer)
		b.advanceClock(time.Minute)
		raw := idp.Sign(t, b.clock(), nil)
		_, err := b.Verify(t.Context(), p, raw)
		wantRejected(t, err, raw, oidc.CodeUnreachable, part)
	}
	if n := elsewhere.Requests.Load(); n != 0 {
		t.Errorf("another host received %d requests", n)
	}
	if !strings.Contains(b.log.String(), "cannot fetch the keys of an identity provider") {
		t.Error("the fetch error was not logged")
	}
}

func TestPrivateCertificateAuthorities(t *testing.T) {
	idp := oidctest.NewTLS(t)
	cert := idp.Certificate()
	sum := sha1.Sum(cert.Raw)
	print := strings.ToUpper(hex.EncodeToString(sum[:]))
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	verify := func(ca, issuer string, prints ...string) error {
		b := newFixture(t, ca)
		idp.Issuer = issuer
		_, err := b.Verify(t.Context(), &oidc.Provider{Issuer: issuer, ClientIDs: []string{"app"}, Thumbprints: prints}, idp.Sign(t, b.clock(), nil))
		return err
	}
	good := idp.Issuer
	wantRejected(t, verify("", good), "", oidc.CodeUnreachable, "certificate")
	wantRejected(t, verify("", good, strings.Repeat("ab", 20)), "", oidc.CodeUnreachable, strings.ToLower(print))
	if err := verify("", good, strings.Repeat("ab", 20), print); err != nil {
		t.Errorf("with the thumbprint: %v", err)
	}
	if err := verify(ca, good); err != nil {
		t.Errorf("with the CA: %v", err)
	}
	// The certificate is for 127.0.0.1 and example.com. A thumbprint does not make it valid for
	// other names.
	wantRejected(t, verify("", strings.Replace(good, "127.0.0.1", "localhost", 1), print), "", oidc.CodeUnreachable, "localhost")
}

// Concurrent verifications with an empty cache must share one fetch.
func TestFirstTokensShareOneFetch(t *testing.T) {
	idp, b := oidctest.New(t), newFixture(t, "")
	p := &oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}
	raw := idp.Sign(t, b.clock(), nil)
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if _, err := b.Verify(t.Context(), p, raw); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := idp.Requests.Load(); n != 2 {
		t.Errorf("the provider received %d requests, want 2 (discovery and keys)", n)
	}
}
