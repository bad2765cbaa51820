package vault

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"holdfast/seal/kms"
)

// Limits for the cache of key modes. A key's type never changes, but entries must expire because a
// key can be deleted and recreated. If a key is rejected, that result is cached only briefly. This
// limits the load on Vault, yet the key becomes usable soon after it is fixed.
const (
	modeCacheTTL      = 5 * time.Minute
	rejectionCacheTTL = 10 * time.Second
	maxCachedModes    = 1024
)

// keyMode records how a master key binds data keys to their context.
type keyMode struct {
	mode        byte
	expires     time.Time
	aadVerified bool  // Vault is known to enforce associated data
	err         error // non-nil if the key was rejected
}

// modeLookup is an in-flight query for the mode of a key. Concurrent callers share one lookup.
type modeLookup struct {
	done chan struct{}
	mode byte
	err  error
}

// getMode returns the mode in which a master key binds data keys to their encryption context. It
// uses the cached mode if possible.
func (c *Client) getMode(ctx context.Context, keyID string) (byte, error) {
	c.mu.Lock()
	known := c.modes[keyID]
	if c.cfg.Now().Before(known.expires) {
		c.mu.Unlock()
		return known.mode, known.err
	}
	q := c.modeLookups[keyID]
	if q == nil {
		q = &modeLookup{done: make(chan struct{})}
		c.modeLookups[keyID] = q
		// Detach the lookup from ctx, so that other callers are not affected if the first caller is
		// canceled. Each request to Vault has its own timeout.
		go c.runModeLookup(context.WithoutCancel(ctx), keyID, known.aadVerified, q)
	}
	c.mu.Unlock()
	select {
	case <-q.done:
		return q.mode, q.err
	case <-ctx.Done():
		return 0, unavailableError(ctx.Err())
	}
}

func (c *Client) runModeLookup(ctx context.Context, keyID string, aadVerified bool, lookup *modeLookup) {
	m, err := c.fetchKeyMode(ctx, keyID, aadVerified)
	lookup.mode, lookup.err = m.mode, err
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.modeLookups, keyID)
	close(lookup.done)
	switch {
	case kms.CodeOf(err) == kms.InvalidUsage:
		m = keyMode{expires: c.cfg.Now().Add(rejectionCacheTTL), err: err}
	case err != nil:
		return
	}
	if len(c.modes) >= maxCachedModes {
		clear(c.modes)
	}
	c.modes[keyID] = m
}

// fetchKeyMode reads a key's type from Vault and determines its mode. If aadVerified is true, Vault
// is already known to enforce associated data, so that check is skipped.
func (c *Client) fetchKeyMode(ctx context.Context, keyID string, aadVerified bool) (keyMode, error) {
	var out struct {
		Data struct {
			Type    string `json:"type"`
			Derived bool   `json:"derived"`
			Deleted bool   `json:"soft_deleted"` // OpenBao
		} `json:"data"`
	}
	if err := c.callWithRetry(ctx, http.MethodGet, c.cfg.Mount+"/keys/"+keyID, nil, &out); err != nil {
		return keyMode{}, toKMSError(err, keyID, false)
	}
	m := keyMode{mode: modeAssociated, expires: c.cfg.Now().Add(modeCacheTTL), aadVerified: aadVerified}
	switch {
	case out.Data.Deleted:
		return keyMode{}, &kms.Error{Code: kms.InvalidState, Message: fmt.Sprintf("%s is pending deletion.", keyID)}
	case !isAEADKeyType(out.Data.Type):
		return keyMode{}, &kms.Error{Code: kms.InvalidUsage, Message: fmt.Sprintf("%s cannot wrap data keys with an encryption context.", keyID),
			Err: fmt.Errorf("vault: unsupported key type %.40q; create a key of type aes256-gcm96", out.Data.Type)}
	case out.Data.Derived:
		m.mode = modeDerived
	case !aadVerified:
		var err error
		if m.aadVerified, err = c.probeAssociatedData(ctx, keyID); err != nil {
			return keyMode{}, err
		}
	}
	return m, nil
}

// probeAssociatedData checks whether Vault enforces associated data. Versions before 1.13 silently
// ignore associated data, so their ciphertexts would decrypt under any context. The check is
// impossible if the token has permission to encrypt but not to decrypt. In that case, the key is
// accepted without verification.
func (c *Client) probeAssociatedData(ctx context.Context, keyID string) (verified bool, err error) {
	const text = "holdfast probe"
	ciphertext, err := c.transitEncrypt(ctx, keyID, []byte(text), []byte("one context"))
	if err != nil {
		return false, err
	}
	plain, err := c.transitDecrypt(ctx, keyID, decryptRequest{Ciphertext: ciphertext, AAD: []byte("another context")})
	switch code := kms.CodeOf(err); {
	case code == kms.Internal: // decryption failed, as it should
		return true, nil
	case code == kms.AccessDenied:
		return false, nil
	case err != nil:
		return false, err
	case string(plain) != text:
		return false, unavailableError(errors.New("vault: test decryption returned the wrong plaintext"))
	}
	return false, &kms.Error{Code: kms.InvalidUsage, Message: fmt.Sprintf("%s cannot wrap data keys with an encryption context: "+
		"its Vault ignores associated data. Upgrade Vault to version 1.13 or later, or use a key with derived=true.", keyID)}
}
