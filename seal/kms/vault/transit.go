package vault

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/seal"
	"holdfast/seal/kms"
)

// Modes for binding a data key to its context, stored in the second byte of a blob.
const (
	modeDerived    = 1
	modeAssociated = 2
)

const domainContext = "holdfast/vault-context/v1"

// GenerateDataKey implements kms.KMS.
func (c *Client) GenerateDataKey(ctx context.Context, keyID string, ec seal.Context) (kms.DataKey, error) {
	if !validSegment(keyID) {
		return kms.DataKey{}, &kms.Error{Code: kms.NotFound, Message: fmt.Sprintf("Invalid keyId '%s'", keyID)}
	}
	mode, err := c.mode(ctx, keyID)
	if err != nil {
		return kms.DataKey{}, err
	}
	if mode == modeDerived {
		return c.datakey(ctx, keyID, ec)
	}
	return c.encrypt(ctx, keyID, ec)
}

// generateInVault has Vault generate a data key under a derived master key, which binds it to the
// context.
func (c *Client) datakey(ctx context.Context, keyID string, ec seal.Context) (kms.DataKey, error) {
	in := struct {
		Bits    int    `json:"bits"`
		Context []byte `json:"context"`
	}{8 * seal.KeySize, bound(ec)}
	var out struct {
		Data struct {
			Plaintext  []byte `json:"plaintext"`
			Ciphertext string `json:"ciphertext"`
		} `json:"data"`
	}
	if err := c.call(ctx, http.MethodPost, c.cfg.Mount+"/datakey/plaintext/"+keyID, in, &out); err != nil {
		return kms.DataKey{}, translate(err, keyID, false)
	}
	return dataKey(out.Data.Plaintext, modeDerived, out.Data.Ciphertext)
}

// generateLocally generates a data key and has Vault encrypt it, with the context as associated
// data.
func (c *Client) encrypt(ctx context.Context, keyID string, ec seal.Context) (kms.DataKey, error) {
	key := make([]byte, seal.KeySize)
	defer clear(key)
	if _, err := io.ReadFull(c.cfg.Rand, key); err != nil {
		return kms.DataKey{}, fmt.Errorf("vault: read random bytes: %w", err)
	}
	ciphertext, err := c.wrap(ctx, keyID, key, bound(ec))
	if err != nil {
		return kms.DataKey{}, err
	}
	return dataKey(key, modeAssociated, ciphertext)
}

func (c *Client) wrap(ctx context.Context, keyID string, plaintext, associated []byte) (string, error) {
	in := struct {
		Plaintext []byte `json:"plaintext"`
		AAD       []byte `json:"associated_data"`
	}{plaintext, associated}
	var out struct {
		Data struct {
			Ciphertext string `json:"ciphertext"`
		} `json:"data"`
	}
	if err := c.call(ctx, http.MethodPost, c.cfg.Mount+"/encrypt/"+keyID, in, &out); err != nil {
		return "", translate(err, keyID, false)
	}
	return out.Data.Ciphertext, nil
}

// newDataKey builds a kms.DataKey from a key and its Vault ciphertext, and zeroes key.
func dataKey(key []byte, mode byte, ciphertext string) (kms.DataKey, error) {
	defer clear(key)
	if !validCiphertext(ciphertext) || len(key) != seal.KeySize {
		return kms.DataKey{}, unavailable(errors.New("vault: response contains no valid data key"))
	}
	k, err := seal.NewKMSKey(key)
	if err != nil {
		return kms.DataKey{}, err
	}
	return kms.DataKey{Key: k, Blob: append([]byte{kms.FormatVault, mode}, ciphertext...)}, nil
}

// Decrypt implements kms.KMS.
func (c *Client) Decrypt(ctx context.Context, keyID string, blob []byte, ec seal.Context) (*seal.KMSKey, error) {
	if !validSegment(keyID) || len(blob) < 2 || len(blob) > seal.MaxKMSBlob || blob[0] != kms.FormatVault || !validCiphertext(string(blob[2:])) {
		return nil, damaged(errors.New("vault: invalid key name or blob format"))
	}
	in := wrapped{Ciphertext: string(blob[2:])}
	switch blob[1] {
	case modeDerived:
		in.Context = bound(ec)
	case modeAssociated:
		in.AAD = bound(ec)
	default:
		return nil, damaged(fmt.Errorf("vault: unknown blob mode %d", blob[1]))
	}
	key, err := c.unwrap(ctx, keyID, in)
	if in.AAD != nil && kms.CodeOf(err) == kms.Internal {
		// The blob may come from an older Vault that ignored associated data, so retry without it.
		// This is safe, because a ciphertext created with associated data does not decrypt without
		// it.
		in.AAD = nil
		if unbound, again := c.unwrap(ctx, keyID, in); again == nil {
			key, err = unbound, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if len(key) != seal.KeySize {
		clear(key)
		return nil, unavailable(errors.New("vault: response contains no valid data key"))
	}
	return seal.NewKMSKey(key)
}

// decryptRequest is the body of a Transit decrypt request.
type wrapped struct {
	Ciphertext string `json:"ciphertext"`
	Context    []byte `json:"context,omitempty"`
	AAD        []byte `json:"associated_data,omitempty"`
}

func (c *Client) unwrap(ctx context.Context, keyID string, in wrapped) ([]byte, error) {
	var out struct {
		Data struct {
			Plaintext []byte `json:"plaintext"`
		} `json:"data"`
	}
	if err := c.call(ctx, http.MethodPost, c.cfg.Mount+"/decrypt/"+keyID, in, &out); err != nil {
		return nil, translate(err, keyID, true)
	}
	return out.Data.Plaintext, nil
}

func aead(keyType string) bool {
	switch keyType {
	case "aes128-gcm96", "aes256-gcm96", "chacha20-poly1305", "xchacha20-poly1305":
		return true
	}
	return false
}

// isValidCiphertext reports whether s has the form "vault:v<key version>:<base64>" and fits in a
// blob.
func validCiphertext(s string) bool {
	rest, ok := strings.CutPrefix(s, "vault:v")
	version, text, colon := strings.Cut(rest, ":")
	return ok && colon && version != "" && text != "" && len(s) <= seal.MaxKMSBlob-2 &&
		strings.Trim(version, "0123456789") == "" &&
		strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=") == ""
}

// hashContext returns the hash of the encryption context that is sent to Vault.
func bound(ec seal.Context) []byte {
	sum := sha256.Sum256(append([]byte(domainContext), ec.Canonical()...))
	return sum[:]
}

// toKMSError maps a Vault error response to an S3 error code. Vault returns only an HTTP status and
// a message, so the message is used to distinguish errors with the same status.
func translate(err error, keyID string, opening bool) error {
	var s *statusError
	if !errors.As(err, &s) || kms.CodeOf(err) != "" {
		return err
	}
	says := func(part string) bool { return strings.Contains(s.text, part) }
	switch {
	case s.status == http.StatusForbidden || s.status == http.StatusUnauthorized:
		return &kms.Error{Code: kms.AccessDenied, Message: "Access Denied", Err: err}
	case s.status == http.StatusNotFound, says("encryption key not found"), says("key not found"):
		return &kms.Error{Code: kms.NotFound, Message: fmt.Sprintf("Key '%s' does not exist", keyID), Err: err}
	case s.status == http.StatusBadRequest && (says("disallowed by policy") || says("soft deleted") || says("soft-deleted")):
		return &kms.Error{Code: kms.InvalidState, Message: fmt.Sprintf("%s is not in a valid state for this request.", keyID), Err: err}
	case s.status == http.StatusBadRequest && opening:
		return damaged(err)
	case s.status == http.StatusBadRequest:
		return &kms.Error{Code: kms.InvalidUsage, Message: fmt.Sprintf("%s cannot be used for this request.", keyID), Err: err}
	}
	return unavailable(err)
}

func damaged(err error) error {
	return &kms.Error{Code: kms.Internal, Message: "We encountered an internal error. Please try again.", Err: err}
}
