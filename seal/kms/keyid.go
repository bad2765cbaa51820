package kms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Reserved master key names. Both keys are created on first use.
const (
	// KeyS3 is the master key for SSE-S3. Clients cannot refer to it.
	KeyS3 = "sse-s3"
	// KeyDefault is the master key for aws:kms requests without a key ID, as on AWS.
	KeyDefault = "aws/s3"
)

// MaxNameLen is the maximum length of a master key name in bytes.
const MaxNameLen = 128

const maxKeyIDLen = 2048 // bytes, as on AWS

// Names converts between the key IDs that clients send, master key names and ARNs. A key has a
// single name, which serves as both its ID and its alias.
type Names struct {
	Region  string // region in ARNs, such as "us-east-1"
	Account string // twelve-digit account ID in ARNs
	// Default is the key to use if the client does not specify one. If it is empty, KeyDefault is
	// used, which is not a valid key name in Vault.
	Default string
	// MinIOKey is the name of MinIO's master key, or "". It selects the default key, which every user
	// may use, as in MinIO.
	MinIOKey string
}

// ParseKeyID extracts the master key name from a key ID sent by a client. The ID may be NAME,
// key/NAME or alias/NAME. The last two forms may have the prefix "arn:aws:kms:REGION:ACCOUNT:". An
// empty ID selects the default key. ParseKeyID does not check that the key exists. Its errors have
// the code NotFound and the AWS error message.
func (n Names) ParseKeyID(keyID string) (string, error) {
	if slices.Contains(n.defaultKeyIDs(), keyID) {
		return cmp.Or(n.Default, KeyDefault), nil
	}
	if len(keyID) > maxKeyIDLen {
		return "", &Error{Code: NotFound, Message: "Invalid keyId"}
	}
	name := keyID
	if strings.HasPrefix(keyID, "arn:") {
		parts := strings.SplitN(keyID, ":", 6)
		switch {
		case len(parts) != 6 || parts[1] != "aws" || parts[2] != "kms":
			return "", &Error{Code: NotFound, Message: fmt.Sprintf("Invalid arn %s", keyID)}
		case parts[3] != n.Region:
			return "", &Error{Code: NotFound, Message: fmt.Sprintf("Invalid arn %s", parts[3])}
		case parts[4] != n.Account:
			return "", notFoundError(keyID)
		case !strings.HasPrefix(parts[5], "key/") && !strings.HasPrefix(parts[5], "alias/"):
			return "", &Error{Code: NotFound, Message: fmt.Sprintf("Invalid arn %s", keyID)}
		}
		name = parts[5]
	}
	if rest, ok := strings.CutPrefix(name, "key/"); ok {
		name = rest
	} else if rest, ok := strings.CutPrefix(name, "alias/"); ok {
		name = rest
	}
	if !IsValidName(name) {
		return "", &Error{Code: NotFound, Message: fmt.Sprintf("Invalid keyId '%s'", keyID)}
	}
	if name == KeyS3 {
		return "", notFoundError(keyID)
	}
	return name, nil
}

// defaultKeyIDs returns the key IDs that select the default key without naming it.
func (n Names) defaultKeyIDs() []string {
	if n.MinIOKey == "" {
		return []string{""}
	}
	return []string{"", n.MinIOKey, "arn:aws:kms:" + n.MinIOKey}
}

// ARN returns the ARN of the named key, as it appears in responses.
func (n Names) ARN(name string) string {
	return "arn:aws:kms:" + n.Region + ":" + n.Account + ":key/" + name
}

// KeyIDs returns every key ID that ParseKeyID resolves to name.
func (n Names) KeyIDs(name string) []string {
	arn := n.ARN(name)
	ids := []string{arn, name, "key/" + name, "alias/" + name, strings.Replace(arn, ":key/", ":alias/", 1)}
	if name == cmp.Or(n.Default, KeyDefault) {
		ids = append(ids, n.defaultKeyIDs()...)
	}
	return ids
}

// IsValidName reports whether name is a valid master key name. A name has 1 to 128 characters,
// which may be letters, digits, '-', '_', '.' or '/'. It must start and end with a letter or digit.
// Dots and slashes must not be adjacent to other dots or slashes. The prefixes "key/" and "alias/"
// are reserved for key IDs.
func IsValidName(name string) bool {
	if name == "" || len(name) > MaxNameLen || strings.HasPrefix(name, "key/") || strings.HasPrefix(name, "alias/") {
		return false
	}
	afterSeparator := true // a separator cannot come first or follow another separator
	for i := range len(name) {
		c := name[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
			afterSeparator = false
		case c == '-' || c == '_':
			if i == 0 || i == len(name)-1 {
				return false
			}
			afterSeparator = false
		case (c == '.' || c == '/') && !afterSeparator && i < len(name)-1:
			afterSeparator = true
		default:
			return false
		}
	}
	return true
}
