package oidc

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	oidclib "github.com/coreos/go-oidc/v3/oidc"

	"holdfast/internal/pki"
)

// Provider holds the settings of a registered identity provider.
type Provider struct {
	Issuer string `json:"issuer"`
	// ClientIDs lists the accepted token audiences.
	ClientIDs []string `json:"client_ids,omitempty"`
	// Thumbprints lists certificates to trust for this provider in addition to the trusted CAs.
	// Each entry is the hex-encoded SHA-1 hash of a certificate.
	Thumbprints []string `json:"thumbprints,omitempty"`
}

// Config configures a Verifier.
type Config struct {
	// CAFile is the path of an optional PEM file. Its CA certificates are trusted in addition to
	// the system roots.
	CAFile string
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Logger receives a warning when a provider's keys cannot be fetched.
	Logger *slog.Logger
}

func (c *Config) validate() (roots *x509.CertPool, err error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.CAFile == "" {
		return nil, nil // use the system roots
	}
	if roots, err = x509.SystemCertPool(); err != nil {
		roots = x509.NewCertPool()
	}
	if err := pki.AddCertificates(roots, c.CAFile); err != nil {
		return nil, fmt.Errorf("oidc: read certificates: %w", err)
	}
	return roots, nil
}

// Verifier verifies tokens and caches the providers' keys. It is safe for concurrent use.
type Verifier struct {
	cfg   Config
	roots *x509.CertPool // nil means the system roots

	mu     sync.Mutex
	caches map[string]*keyCache // by issuer and thumbprints
}

// New returns a Verifier. Keys are fetched on first use.
func New(cfg Config) (*Verifier, error) {
	roots, err := cfg.validate()
	if err != nil {
		return nil, err
	}
	return &Verifier{cfg: cfg, roots: roots, caches: map[string]*keyCache{}}, nil
}

// Verify verifies and parses a token issued by p. If the token is rejected, the error is an *Error.
func (v *Verifier) Verify(ctx context.Context, p *Provider, rawToken string) (*Token, error) {
	claimed, err := UnverifiedIssuer(rawToken)
	if err != nil {
		return nil, err
	}
	if !SameIssuer(claimed, p.Issuer) {
		return nil, newError(CodeInvalidToken, "The token was issued by %.300q, not by %s.", claimed, p.Issuer)
	}
	keys := &keySet{cache: v.keyCacheFor(p)}
	payload, expires, err := v.verifySignatureAndTimes(ctx, claimed, keys, rawToken)
	if err != nil {
		return nil, err
	}
	t, err := parseClaims(payload)
	if err != nil {
		return nil, err
	}
	t.Expires = expires
	if !slices.ContainsFunc(t.Audience, func(a string) bool { return slices.Contains(p.ClientIDs, a) }) {
		return nil, newError(CodeInvalidToken, "Incorrect token audience (the token is for %.300q, which is not a registered client ID of the provider)", t.Audience)
	}
	return t, nil
}

// verifySignatureAndTimes verifies a token's signature and validity period, and returns its claims
// as JSON. It discards the library's error messages, because they may quote the token.
func (v *Verifier) verifySignatureAndTimes(ctx context.Context, issuer string, keys *keySet, rawToken string) (payload json.RawMessage, expires time.Time, err error) {
	now := v.cfg.Now()
	token, err := oidclib.NewVerifier(issuer, keys, &oidclib.Config{
		SkipClientIDCheck: true, SupportedSigningAlgs: signingAlgorithms, Now: func() time.Time { return now },
	}).Verify(ctx, rawToken)
	var expired *oidclib.TokenExpiredError
	switch {
	case keys.err != nil:
		return nil, expires, keys.err
	case errors.As(err, &expired):
		return nil, expires, newError(CodeExpired, "Token expired: current date/time %d must be before the expiration date/time %d", now.Unix(), expired.Expiry.Unix())
	case err != nil && keys.verified:
		return nil, expires, newError(CodeRejected, "The token is not valid yet, or its claims are malformed. Compare the clocks of the provider and of this server (%s).", now.UTC().Format(time.RFC3339))
	case err != nil || token.Claims(&payload) != nil:
		return nil, expires, newError(CodeInvalidToken, "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)")
	}
	return payload, token.Expiry, nil
}
