package access

import (
	"context"
	"strings"

	"holdfast/identity/sigv4"
)

// IsKeyID reports whether text is known to be an access key ID, rather than a secret key that a
// client sent by mistake. It returns true for any string in the format of generated IDs, and for
// any existing key, even if the key is disabled or has expired. It returns false if the lookup
// function fails.
func IsKeyID(ctx context.Context, lookup sigv4.Lookup, text string) bool {
	for _, prefix := range []string{prefixUserKey, prefixSession, prefixSource} {
		if id, ok := strings.CutPrefix(text, prefix); ok && len(id) == idLen && strings.Trim(id, idAlphabet) == "" {
			return true
		}
	}
	found, _, err := lookup(ctx, text)
	return err == nil && found.AccessKey == text && found.Session == nil
}
