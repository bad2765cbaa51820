package oidc

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	oidclib "github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

const (
	// keyRefreshInterval is the age at which keys are fetched again, so that revoked keys stop
	// working.
	refreshAfter = 5 * time.Minute
	// maxKeyAge is how long cached keys remain valid while the provider is unreachable.
	keepFor = 24 * time.Hour
	// minFetchInterval is the minimum time between fetches. It is needed because anyone can send
	// tokens signed with unknown keys.
	retryAfter = 10 * time.Second
	// staleRetryInterval is the time between refresh attempts while the cached keys are still
	// valid. A hung provider therefore delays only one sign-in per minute.
	retryOld = time.Minute
	// maxKeys is the maximum number of keys per provider. Verification tries each of them.
	maxKeys = 50
	// maxKeyCaches is the maximum number of providers whose keys are cached.
	maxSources = 1000
)

// keyCache caches the signing keys of one provider.
type source struct {
	v        *Verifier
	provider Provider
	busy     chan struct{} // held during a fetch

	mu      sync.Mutex
	keys    []crypto.PublicKey
	fetched time.Time // time of the last successful fetch
	tried   time.Time // time of the last fetch
	why     error     // error from the last fetch
}

func (v *Verifier) source(p *Provider) *source {
	name := p.Issuer + "\n" + strings.Join(p.Thumbprints, "\n")
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.sources[name]
	if s == nil {
		if len(v.sources) >= maxSources {
			clear(v.sources)
		}
		s = &source{v: v, provider: *p, busy: make(chan struct{}, 1)}
		v.sources[name] = s
	}
	return s
}

// cachedKeys returns the keys that are still valid, whether a refresh is due, and the error from
// the last fetch.
func (s *source) known() (keys []crypto.PublicKey, due bool, why error) {
	now := s.v.cfg.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	age, pause := now.Sub(s.fetched), retryAfter
	if len(s.keys) > 0 && age < keepFor {
		keys, pause = s.keys, retryOld
	}
	return keys, age >= refreshAfter && now.Sub(s.tried) >= pause, s.why
}

// fetch refreshes the keys, unless another fetch finished after since. If a fetch is in progress
// and wait is false, it returns immediately.
func (s *source) fetch(ctx context.Context, since time.Time, wait bool) {
	if wait {
		select {
		case s.busy <- struct{}{}:
		case <-ctx.Done():
			return
		}
	} else {
		select {
		case s.busy <- struct{}{}:
		default:
			return
		}
	}
	defer func() { <-s.busy }()
	s.mu.Lock()
	asked := s.tried.After(since)
	s.mu.Unlock()
	if asked {
		return
	}
	// Other requests need the result too, so do not cancel the fetch with this request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	keys, err := s.v.fetchKeys(ctx, &s.provider)
	now := s.v.cfg.Now()
	if err != nil {
		s.v.cfg.Logger.Warn("cannot fetch the keys of an identity provider", "issuer", s.provider.Issuer, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tried, s.why = now, err; err == nil {
		s.keys, s.fetched = keys, now
	}
}

// keySet is an oidclib.KeySet that verifies a single token with the keys in a keyCache. It records
// the outcome, because the library flattens errors to strings.
type keySet struct {
	source   *source
	verified bool
	err      error
}

// VerifySignature implements oidclib.KeySet.
func (k *keySet) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	s := k.source
	now := s.v.cfg.Now()
	keys, due, _ := s.known()
	if due {
		s.fetch(ctx, now, len(keys) == 0)
		keys, _, _ = s.known()
	}
	payload, err := (&oidclib.StaticKeySet{PublicKeys: keys}).VerifySignature(ctx, jwt)
	if err != nil && s.mayRetry() { // the provider may have a new key
		s.fetch(ctx, now, true)
		keys, _, _ = s.known()
		payload, err = (&oidclib.StaticKeySet{PublicKeys: keys}).VerifySignature(ctx, jwt)
	}
	switch _, _, why := s.known(); {
	case err == nil:
		k.verified = true
	case len(keys) == 0:
		k.err = &Error{Code: CodeUnreachable, Message: "Couldn't retrieve verification key from your identity provider " + s.provider.Issuer + ".", Cause: why}
	default:
		k.err = refuse(CodeInvalidToken, "The token's signature matches none of the keys that %s publishes.", s.provider.Issuer)
	}
	return payload, err
}

func (s *source) mayRetry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.v.cfg.Now().Sub(s.tried) >= retryAfter
}

// parseKeySet parses a JSON Web Key Set. It skips encryption keys, secret keys and keys of unknown
// types.
func readKeys(text []byte) ([]crypto.PublicKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, errors.New("the provider's keys are not a valid JSON Web Key Set")
	}
	var keys []crypto.PublicKey
	for _, one := range set.Keys {
		var k jose.JSONWebKey
		if err := json.Unmarshal(one, &k); err != nil || k.Use == "enc" {
			continue
		}
		switch key := k.Key.(type) {
		case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
			keys = append(keys, key)
		}
	}
	switch {
	case len(keys) == 0:
		return nil, errors.New("the provider publishes no signing keys")
	case len(keys) > maxKeys:
		return nil, fmt.Errorf("the provider publishes %d keys, but the maximum is %d", len(keys), maxKeys)
	}
	return keys, nil
}
