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
	keyRefreshInterval = 5 * time.Minute
	// maxKeyAge is how long cached keys remain valid while the provider is unreachable.
	maxKeyAge = 24 * time.Hour
	// minFetchInterval is the minimum time between fetches of a provider's keys. The limit is
	// needed because anyone can trigger a fetch by sending a token signed with an unknown key.
	minFetchInterval = 10 * time.Second
	// staleRetryInterval is the delay before a failed refresh is retried while the cached keys are
	// still valid. It ensures that an unresponsive provider delays at most one sign-in per minute.
	staleRetryInterval = time.Minute
	// maxKeys is the maximum number of keys per provider. The number is limited because
	// verification tries every key.
	maxKeys = 50
	// maxKeyCaches is the maximum number of providers whose keys are cached.
	maxKeyCaches = 1000
)

// keyCache caches the signing keys of one provider.
type keyCache struct {
	verifier  *Verifier
	provider  Provider
	fetchLock chan struct{} // held during a fetch

	mu          sync.Mutex
	keys        []crypto.PublicKey
	fetchedAt   time.Time // time of the last successful fetch
	lastAttempt time.Time // time of the last fetch, successful or not
	lastErr     error     // error from the last fetch
}

func (v *Verifier) keyCacheFor(p *Provider) *keyCache {
	name := p.Issuer + "\n" + strings.Join(p.Thumbprints, "\n")
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.caches[name]
	if s == nil {
		if len(v.caches) >= maxKeyCaches {
			clear(v.caches)
		}
		s = &keyCache{verifier: v, provider: *p, fetchLock: make(chan struct{}, 1)}
		v.caches[name] = s
	}
	return s
}

// cachedKeys returns the cached keys that are still valid. It also reports whether a refresh is
// due, and returns the error from the last fetch.
func (c *keyCache) cachedKeys() (keys []crypto.PublicKey, refreshDue bool, lastErr error) {
	now := c.verifier.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	age, retryInterval := now.Sub(c.fetchedAt), minFetchInterval
	if len(c.keys) > 0 && age < maxKeyAge {
		keys, retryInterval = c.keys, staleRetryInterval
	}
	return keys, age >= keyRefreshInterval && now.Sub(c.lastAttempt) >= retryInterval, c.lastErr
}

// fetch refreshes the keys. It does nothing if another attempt, successful or not, finished after
// the given time. If another fetch is in progress, the wait argument determines whether fetch
// blocks until it finishes or returns immediately.
func (c *keyCache) fetch(ctx context.Context, since time.Time, wait bool) {
	if wait {
		select {
		case c.fetchLock <- struct{}{}:
		case <-ctx.Done():
			return
		}
	} else {
		select {
		case c.fetchLock <- struct{}{}:
		default:
			return
		}
	}
	defer func() { <-c.fetchLock }()
	c.mu.Lock()
	attempted := c.lastAttempt.After(since)
	c.mu.Unlock()
	if attempted {
		return
	}
	// Do not cancel the fetch when this request is canceled, because other requests need the result
	// too.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	keys, err := c.verifier.fetchKeys(ctx, &c.provider)
	now := c.verifier.cfg.Now()
	if err != nil {
		c.verifier.cfg.Logger.Warn("cannot fetch the keys of an identity provider", "issuer", c.provider.Issuer, "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastAttempt, c.lastErr = now, err; err == nil {
		c.keys, c.fetchedAt = keys, now
	}
}

// keySet is an oidclib.KeySet that verifies a single token with the keys in a keyCache. It keeps
// its own record of the result, because the OIDC library converts errors to plain strings.
type keySet struct {
	cache    *keyCache
	verified bool
	err      error
}

// VerifySignature implements oidclib.KeySet.
func (k *keySet) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	s := k.cache
	now := s.verifier.cfg.Now()
	keys, due, _ := s.cachedKeys()
	if due {
		s.fetch(ctx, now, len(keys) == 0)
		keys, _, _ = s.cachedKeys()
	}
	payload, err := (&oidclib.StaticKeySet{PublicKeys: keys}).VerifySignature(ctx, jwt)
	if err != nil && s.canRefetch() { // the provider may have a new key
		s.fetch(ctx, now, true)
		keys, _, _ = s.cachedKeys()
		payload, err = (&oidclib.StaticKeySet{PublicKeys: keys}).VerifySignature(ctx, jwt)
	}
	switch _, _, fetchErr := s.cachedKeys(); {
	case err == nil:
		k.verified = true
	case len(keys) == 0:
		k.err = &Error{Code: CodeUnreachable, Message: "Couldn't retrieve verification key from your identity provider " + s.provider.Issuer + ".", Cause: fetchErr}
	default:
		k.err = newError(CodeInvalidToken, "The token's signature matches none of the keys that %s publishes.", s.provider.Issuer)
	}
	return payload, err
}

func (c *keyCache) canRefetch() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.verifier.cfg.Now().Sub(c.lastAttempt) >= minFetchInterval
}

// parseKeySet parses a JSON Web Key Set. It skips encryption keys, secret keys and keys of unknown
// types.
func parseKeySet(text []byte) ([]crypto.PublicKey, error) {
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
