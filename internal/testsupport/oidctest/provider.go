// Package oidctest provides a fake identity provider for tests. It publishes one key and signs
// arbitrary claims.
package oidctest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Provider is an identity provider that listens on a loopback port.
type Provider struct {
	*httptest.Server
	// Issuer is the provider's URL.
	Issuer string
	// Handler, if set, replaces the default handler.
	Handler atomic.Pointer[http.HandlerFunc]
	// Requests counts the requests received.
	Requests atomic.Int64

	key atomic.Pointer[jose.JSONWebKey]
}

// New starts a provider that uses plain HTTP, which is allowed for loopback addresses.
func New(t testing.TB) *Provider { return start(t, false) }

// NewTLS starts a provider that uses HTTPS with an untrusted certificate.
func NewTLS(t testing.TB) *Provider { return start(t, true) }

func start(t testing.TB, secure bool) *Provider {
	t.Helper()
	p := &Provider{}
	p.Rotate(t)
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	p.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo) // silence handshake errors
	if secure {
		p.StartTLS()
	} else {
		p.Start()
	}
	t.Cleanup(p.Close)
	p.Issuer = p.URL + "/realms/Staff"
	return p
}

// Rotate replaces the provider's key.
func (p *Provider) Rotate(t testing.TB) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p.key.Store(&jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.ES256), Use: "sig"})
}

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	p.Requests.Add(1)
	if h := p.Handler.Load(); h != nil {
		(*h)(w, r)
		return
	}
	p.ServeDefault(w, r)
}

const keySetType = "application/jwk-set+json"

// ServeDefault serves the discovery document and the key set.
func (p *Provider) ServeDefault(w http.ResponseWriter, r *http.Request) {
	var out any
	switch strings.TrimPrefix(r.URL.Path, "/realms/Staff") {
	case "/.well-known/openid-configuration":
		out = map[string]string{"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys"}
	case "/keys":
		if accept := r.Header.Get("Accept"); accept != "" && !strings.Contains(accept, "*/*") && !strings.Contains(accept, keySetType) {
			w.WriteHeader(http.StatusNotAcceptable) // as Kubernetes does
			return
		}
		w.Header().Set("Content-Type", keySetType)
		out = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Load().Public()}}
	default:
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(out)
}

// Claims maps claim names to values.
type Claims map[string]any

// Sign returns a token for the client "app" and the user "ann" that is valid for one hour from the
// given time. Entries in overrides add or replace claims; an entry with a nil value removes the
// claim.
func (p *Provider) Sign(t testing.TB, now time.Time, overrides Claims) string {
	t.Helper()
	all := Claims{"iss": p.Issuer, "sub": "ann", "aud": "app", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	maps.Copy(all, overrides)
	maps.DeleteFunc(all, func(_ string, v any) bool { return v == nil })
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key.Load()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}
