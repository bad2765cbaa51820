package vault

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"holdfast/seal"
	"holdfast/seal/kms"
)

// The modes in which a data key can be bound to its encryption context. The mode is stored in the
// second byte of a blob.
const (
	modeDerived    = 1
	modeAssociated = 2
)

const domainContext = "holdfast/vault-context/v1"

// GenerateDataKey implements kms.KMS.
func (c *Client) GenerateDataKey(ctx context.Context, keyID string, encContext seal.Context) (kms.DataKey, error) {
	if !isValidSegment(keyID) {
		return kms.DataKey{}, &kms.Error{Code: kms.NotFound, Message: fmt.Sprintf("Invalid keyId '%s'", keyID)}
	}
	mode, err := c.getMode(ctx, keyID)
	if err != nil {
		return kms.DataKey{}, err
	}
	if mode == modeDerived {
		return c.generateInVault(ctx, keyID, encContext)
	}
	return c.generateLocally(ctx, keyID, encContext)
}

// generateInVault requests a new data key from Vault. The master key must have key derivation
// enabled, which binds the data key to the encryption context.
func (c *Client) generateInVault(ctx context.Context, keyID string, encContext seal.Context) (kms.DataKey, error) {
	in := struct {
		Bits    int    `json:"bits"`
		Context []byte `json:"context"`
	}{8 * seal.KeySize, hashContext(encContext)}
	var out transitResponse
	if err := c.callWithRetry(ctx, http.MethodPost, c.cfg.Mount+"/datakey/plaintext/"+keyID, in, &out); err != nil {
		return kms.DataKey{}, toKMSError(err, keyID, false)
	}
	return newDataKey(out.Data.Plaintext, modeDerived, out.Data.Ciphertext)
}

// generateLocally generates a data key on this node and sends it to Vault for encryption. The
// encryption context is passed as associated data.
func (c *Client) generateLocally(ctx context.Context, keyID string, encContext seal.Context) (kms.DataKey, error) {
	key := make([]byte, seal.KeySize)
	defer clear(key)
	if _, err := io.ReadFull(c.cfg.Rand, key); err != nil {
		return kms.DataKey{}, fmt.Errorf("vault: read random bytes: %w", err)
	}
	ciphertext, err := c.transitEncrypt(ctx, keyID, key, hashContext(encContext))
	if err != nil {
		return kms.DataKey{}, err
	}
	return newDataKey(key, modeAssociated, ciphertext)
}

func (c *Client) transitEncrypt(ctx context.Context, keyID string, plaintext, associatedData []byte) (string, error) {
	in := struct {
		Plaintext []byte `json:"plaintext"`
		AAD       []byte `json:"associated_data"`
	}{plaintext, associatedData}
	var out transitResponse
	if err := c.callWithRetry(ctx, http.MethodPost, c.cfg.Mount+"/encrypt/"+keyID, in, &out); err != nil {
		return "", toKMSError(err, keyID, false)
	}
	return out.Data.Ciphertext, nil
}

// newDataKey builds a kms.DataKey from a plaintext key and its Vault ciphertext. It zeroes the key
// argument.
func newDataKey(key []byte, mode byte, ciphertext string) (kms.DataKey, error) {
	defer clear(key)
	if !isValidCiphertext(ciphertext) || len(key) != seal.KeySize {
		return kms.DataKey{}, unavailableError(errors.New("vault: response contains no valid data key"))
	}
	k, err := seal.NewKMSKey(key)
	if err != nil {
		return kms.DataKey{}, err
	}
	return kms.DataKey{Key: k, Blob: append([]byte{kms.FormatVault, mode}, ciphertext...)}, nil
}

// Decrypt implements kms.KMS.
func (c *Client) Decrypt(ctx context.Context, keyID string, blob []byte, encContext seal.Context) (*seal.KMSKey, error) {
	if !isValidSegment(keyID) || len(blob) < 2 || len(blob) > seal.MaxKMSBlob || blob[0] != kms.FormatVault || !isValidCiphertext(string(blob[2:])) {
		return nil, corruptBlobError(errors.New("vault: invalid key name or malformed wrapped data key"))
	}
	in := decryptRequest{Ciphertext: string(blob[2:])}
	switch blob[1] {
	case modeDerived:
		in.Context = hashContext(encContext)
	case modeAssociated:
		in.AAD = hashContext(encContext)
	default:
		return nil, corruptBlobError(fmt.Errorf("vault: wrapped data key has unknown mode %d", blob[1]))
	}
	key, err := c.transitDecrypt(ctx, keyID, in)
	if in.AAD != nil && kms.CodeOf(err) == kms.Internal {
		// The blob may come from an older Vault version that ignored associated data, so retry with
		// none. This is safe, because decryption will still fail if the ciphertext was created with
		// associated data.
		in.AAD = nil
		if unbound, retryErr := c.transitDecrypt(ctx, keyID, in); retryErr == nil {
			key, err = unbound, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if len(key) != seal.KeySize {
		clear(key)
		return nil, unavailableError(errors.New("vault: response contains no valid data key"))
	}
	return seal.NewKMSKey(key)
}

// decryptRequest is the body of a Transit decrypt request.
type decryptRequest struct {
	Ciphertext string `json:"ciphertext"`
	Context    []byte `json:"context,omitempty"`
	AAD        []byte `json:"associated_data,omitempty"`
}

func (c *Client) transitDecrypt(ctx context.Context, keyID string, in decryptRequest) ([]byte, error) {
	var out transitResponse
	if err := c.callWithRetry(ctx, http.MethodPost, c.cfg.Mount+"/decrypt/"+keyID, in, &out); err != nil {
		return nil, toKMSError(err, keyID, true)
	}
	return out.Data.Plaintext, nil
}

func isAEADKeyType(keyType string) bool {
	return slices.Contains([]string{"aes128-gcm96", "aes256-gcm96", "chacha20-poly1305", "xchacha20-poly1305"}, keyType)
}

// isValidCiphertext reports whether s has the form "vault:v<key version>:<base64>" and fits in a
// blob.
func isValidCiphertext(s string) bool {
	rest, ok := strings.CutPrefix(s, "vault:v")
	version, text, colon := strings.Cut(rest, ":")
	return ok && colon && version != "" && text != "" && len(s) <= seal.MaxKMSBlob-2 &&
		strings.Trim(version, "0123456789") == "" &&
		strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=") == ""
}

// hashContext returns the hash that is sent to Vault in place of the encryption context.
func hashContext(encContext seal.Context) []byte {
	sum := sha256.Sum256(append([]byte(domainContext), encContext.Canonical()...))
	return sum[:]
}

// toKMSError maps a Vault error response to an S3 error code. Vault returns only an HTTP status and
// a message, so the message is used to distinguish errors with the same status.
func toKMSError(err error, keyID string, decrypting bool) error {
	s, ok := errors.AsType[*statusError](err)
	if !ok || kms.CodeOf(err) != "" {
		return err
	}
	contains := func(part string) bool { return strings.Contains(s.message, part) }
	switch {
	case s.status == http.StatusForbidden || s.status == http.StatusUnauthorized:
		return &kms.Error{Code: kms.AccessDenied, Message: "Access Denied", Err: err}
	case s.status == http.StatusNotFound, contains("encryption key not found"), contains("key not found"):
		return &kms.Error{Code: kms.NotFound, Message: fmt.Sprintf("Key '%s' does not exist", keyID), Err: err}
	case s.status == http.StatusBadRequest && (contains("disallowed by policy") || contains("soft deleted") || contains("soft-deleted")):
		return &kms.Error{Code: kms.InvalidState, Message: fmt.Sprintf("%s is not in a valid state for this request.", keyID), Err: err}
	case s.status == http.StatusBadRequest && decrypting:
		return corruptBlobError(err)
	case s.status == http.StatusBadRequest:
		return &kms.Error{Code: kms.InvalidUsage, Message: fmt.Sprintf("%s cannot be used for this request.", keyID), Err: err}
	}
	return unavailableError(err)
}

func corruptBlobError(err error) error {
	return &kms.Error{Code: kms.Internal, Message: "We encountered an internal error. Please try again.", Err: err}
}

// transitResponse is the response to a datakey, encrypt or decrypt request.
type transitResponse struct {
	Data struct {
		Plaintext  []byte `json:"plaintext"`
		Ciphertext string `json:"ciphertext"`
	} `json:"data"`
}
