package secret

// Text is an externally supplied secret, such as a token or a password. It prints as REDACTED.
type Text struct{ redactedBytes }

// NewText wraps s. The original string stays in memory until it is garbage collected.
func NewText(s string) Text { return Text{newRedactedBytes([]byte(s))} }

// Reveal returns the plaintext. Use it only to send the secret to its intended recipient.
func (t Text) Reveal() string { return string(t.bytes()) }

// IsZero reports whether t is empty.
func (t Text) IsZero() bool { return len(t.bytes()) == 0 }
