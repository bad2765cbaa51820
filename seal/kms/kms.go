package kms

import (
	"context"
	"errors"
	"fmt"

	"holdfast/internal/kind"
	"holdfast/seal"
)

// KMS is a key management service. It uses master keys to generate and decrypt data keys, and never
// exposes the master keys. Errors are of type *Error. Implementations must be safe for concurrent
// use.
type KMS interface {
	// GenerateDataKey generates a data key and wraps it under a master key. The same encryption
	// context is required to decrypt the wrapped key.
	GenerateDataKey(ctx context.Context, keyID string, encContext seal.Context) (DataKey, error)
	// Decrypt decrypts the blob of a data key. The caller must zero the returned key.
	Decrypt(ctx context.Context, keyID string, blob []byte, encContext seal.Context) (*seal.KMSKey, error)
}

// DataKey holds a data key in plaintext and in wrapped form. The caller must zero Key.
type DataKey struct {
	Key  *seal.KMSKey
	Blob []byte // at most seal.MaxKMSBlob bytes; the first byte identifies the KMS
}

// Blob formats, stored in the first byte of a blob.
const (
	FormatBuiltin = 1
	FormatVault   = 2
)

// Code is the S3 error code returned to the client.
type Code string

// Error codes. The HTTP status is 400, except for AccessDenied (403), Unavailable (503) and
// Internal (500).
const (
	NotFound     Code = "KMS.NotFoundException"
	Disabled     Code = "KMS.DisabledException"
	InvalidState Code = "KMS.KMSInvalidStateException"
	InvalidUsage Code = "KMS.InvalidKeyUsageException"
	AccessDenied Code = "AccessDenied"
	Unavailable  Code = "ServiceUnavailable"
	Internal     Code = "InternalError" // a stored blob is corrupt or does not match the context
)

// Error is an error from a KMS. Message follows the AWS wording and is sent to the client. Err is
// only logged. Unwrapping an Error yields the error kind (see internal/kind) that matches its HTTP
// status.
type Error struct {
	Code    Code
	Message string
	Err     error
}

func (e *Error) Error() string {
	if e.Err == nil {
		return "kms: " + string(e.Code) + ": " + e.Message
	}
	return "kms: " + string(e.Code) + ": " + e.Message + ": " + e.Err.Error()
}

// Unwrap returns the underlying error, wrapped in the kind that corresponds to e.Code.
func (e *Error) Unwrap() error {
	k := kind.InvalidRequest
	switch e.Code {
	case AccessDenied:
		k = kind.AccessDenied
	case Unavailable:
		k = kind.Unavailable
	case Internal:
		k = kind.Corrupt
	}
	return &kind.Error{Kind: k, Message: e.Message, Err: e.Err}
}

// CodeOf returns the code of the first *Error in err's chain, or "" if there is none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

func notFoundError(keyID string) error {
	return &Error{Code: NotFound, Message: fmt.Sprintf("Key '%s' does not exist", keyID)}
}

// decryptError returns the error for a blob that was modified, or that belongs to a different
// context or master key.
func decryptError(keyID, reason string) error {
	return &Error{Code: Internal, Message: "We encountered an internal error. Please try again.",
		Err: fmt.Errorf("cannot decrypt data key under master key %q: %s", keyID, reason)}
}

// Mux combines several KMS implementations, so that a cluster can still read older objects after it
// switches to a different KMS. The KMS in the New field generates all new data keys. Each existing
// data key is decrypted by the KMS that created it.
type Mux struct {
	New  KMS
	Open map[byte]KMS // keyed by the first byte of the blob
}

// GenerateDataKey implements KMS.
func (m Mux) GenerateDataKey(ctx context.Context, keyID string, encContext seal.Context) (DataKey, error) {
	if m.New == nil {
		return DataKey{}, &Error{Code: Unavailable, Message: "No key management service is configured."}
	}
	return m.New.GenerateDataKey(ctx, keyID, encContext)
}

// Decrypt implements KMS.
func (m Mux) Decrypt(ctx context.Context, keyID string, blob []byte, encContext seal.Context) (*seal.KMSKey, error) {
	if len(blob) == 0 {
		return nil, decryptError(keyID, "blob is empty")
	}
	k := m.Open[blob[0]]
	if k == nil {
		return nil, &Error{Code: Unavailable, Message: "The key management service that encrypted this object is not configured.",
			Err: fmt.Errorf("blob format %d", blob[0])}
	}
	return k.Decrypt(ctx, keyID, blob, encContext)
}

// CheckKey returns an error if k cannot generate data keys with the master key identified by keyID.
func CheckKey(ctx context.Context, k KMS, names Names, keyID string) error {
	name, err := names.ParseKeyID(keyID)
	if err != nil {
		return err
	}
	d, err := k.GenerateDataKey(ctx, name, seal.Context{})
	if err == nil {
		d.Key.Zero()
	}
	return err
}
