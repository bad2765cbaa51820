// Package secret manages the two secrets that a cluster starts with, each stored in a file with
// mode 0600:
//
//	cluster secret     32 random bytes, as one line of base64; authenticates nodes and unseals the root key
//	root credentials   the first user's name and password, in a format that a shell can source
//
// Both print as REDACTED with every fmt verb, even inside another struct. Files that other users
// can read are rejected, because failing to start is safer than running with a leaked secret.
package secret

import (
	"fmt"
	"io"
	"log/slog"
)

// Redacted is printed in place of a secret.
const Redacted = "REDACTED"

// redactedBytes holds a secret behind two levels of pointers, so that fmt can never print it.
// Methods such as Format are not enough, because fmt cannot call the methods of an unexported
// field. One pointer is not enough either, because fmt dereferences it if the verb does not match
// the type. It never dereferences two pointers.
type redactedBytes struct{ p **[]byte }

func newRedactedBytes(b []byte) redactedBytes {
	p := &b
	return redactedBytes{&p}
}

func (b redactedBytes) bytes() []byte {
	if b.p == nil {
		return nil
	}
	return **b.p
}

func (redactedBytes) String() string   { return Redacted }
func (redactedBytes) GoString() string { return Redacted }

// Format implements fmt.Formatter for every verb and flag.
func (redactedBytes) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, Redacted) }

// MarshalJSON and MarshalText redact the secret for encoders.
func (redactedBytes) MarshalJSON() ([]byte, error) { return []byte(`"` + Redacted + `"`), nil }
func (redactedBytes) MarshalText() ([]byte, error) { return []byte(Redacted), nil }

// LogValue implements slog.LogValuer.
func (redactedBytes) LogValue() slog.Value { return slog.StringValue(Redacted) }
