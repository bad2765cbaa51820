package access

import (
	"context"
	"strings"

	"holdfast/identity/sigv4"
)

// IsKeyID reports whether text is known to be an access key ID, as opposed to a secret key that a
// client sent by mistake. It returns true if text has the format of a generated ID, or if it is the
// ID of an existing key, even a disabled or expired one. It returns false if the lookup fails.
func IsKeyID(ctx context.Context, lookup sigv4.Lookup, text string) bool {
	for _, prefix := range []string{prefixUserKey, prefixSession, sourceKeyPrefix} {
		if id, ok := strings.CutPrefix(text, prefix); ok && len(id) == idLen && strings.Trim(id, idAlphabet) == "" {
			return true
		}
	}
	found, _, err := lookup(ctx, text)
	return err == nil && found.AccessKey == text && found.Session == nil
}
