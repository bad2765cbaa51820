// Package redact removes secrets from text before it is logged: the signatures of presigned URLs,
// passwords in addresses, and secrets that were entered in place of a file name.
//
// If a client double-encodes a presigned URL, the query ends up in the object key or in the value
// of another parameter. From there it reaches URIs, resource names and error messages. This package
// therefore assumes that any such text may contain a query, and that the query may have been
// encoded any number of times.
package redact

import (
	"bytes"
	"strings"
)

// placeholder replaces a secret value.
const placeholder = "REDACTED"

// Text returns s with the credentials of every URL and the value of every secret parameter replaced
// by REDACTED. The rest of s is unchanged. Parameter names are matched without regard to case, after
// decoding %XX and \u00XX escapes repeatedly. Text takes time linear in len(s).
//
// An encoded separator does not end a value, because it cannot be distinguished from a part of the
// value. Everything up to the next literal separator is removed. After LDAPPassword, the rest of s
// is removed.
func Text(s string) string {
	if s = redactUserInfo(s); !strings.ContainsAny(s, `=%\`) {
		return s
	}
	var out strings.Builder
	copied := 0                     // s[:copied] has been handled
	decoded := make([]byte, 0, 256) // the text since the last '=', decoded and in lower case
	for i := 0; i < len(s); {
		decoded = appendDecoded(decoded, s[i])
		i++
		before, ok := bytes.CutSuffix(decoded, []byte("="))
		if !ok {
			continue
		}
		if bytes.HasSuffix(before, []byte("ldappassword")) && i < len(s) {
			// A password that the client did not encode can contain any separator.
			return out.String() + s[copied:i] + placeholder
		}
		if endsWithSecretName(before) {
			if n := valueLen(s[i:]); n > 0 {
				out.WriteString(s[copied:i])
				out.WriteString(placeholder)
				i += n
				copied = i
			}
		}
		decoded = decoded[:0]
	}
	if copied == 0 {
		return s
	}
	return out.String() + s[copied:]
}

// appendDecoded appends the lower-case form of c to b. If c completes an escape sequence, the
// sequence is replaced with the byte that it encodes. That byte can in turn complete another escape
// sequence, so one pass removes any number of encoding layers.
func appendDecoded(b []byte, c byte) []byte {
	for {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		const digits = "0123456789abcdef"
		low := strings.IndexByte(digits, c)
		if low < 0 || len(b) < 2 {
			return append(b, c)
		}
		high := strings.IndexByte(digits, b[len(b)-1])
		rest, escaped := bytes.CutSuffix(b[:len(b)-1], []byte("%"))
		if !escaped {
			rest, escaped = bytes.CutSuffix(rest, []byte(`\u00`))
			if escaped && high >= 0 {
				rest = bytes.TrimRight(rest, `\`) // quoting the text again doubles the backslash
			}
		}
		if high < 0 || !escaped {
			return append(b, c)
		}
		b, c = rest, byte(high<<4|low) //nolint:gosec // two hexadecimal digits
	}
}

// endsWithSecretName reports whether decoded text ends with the name of a secret parameter.
func endsWithSecretName(text []byte) bool {
	start := len(text)
	for start > 0 && isNameByte(text[start-1]) {
		start--
	}
	name := text[start:]
	if i := bytes.LastIndex(name, []byte("x-amz-")); i >= 0 {
		// A client can move any header into the query, even the header that holds an SSE-C key.
		switch string(name[i:]) {
		case "x-amz-algorithm", "x-amz-date", "x-amz-expires", "x-amz-signedheaders":
			return false
		}
		return true
	}
	if bytes.HasSuffix(name, []byte("awsaccesskeyid")) || bytes.HasSuffix(name, []byte("webidentitytoken")) {
		return true
	}
	// The remaining names mark a secret only if they appear inside a query, because text such as
	// "signature=1" could also be part of an object key. A name with an invalid escape sequence
	// cannot be identified, so its value is treated as a secret.
	inQuery := start > 0 && strings.IndexByte(`?&;," `, text[start-1]) >= 0
	isKeyName := bytes.HasSuffix(name, []byte("-customer-key")) // the client may have sent the key as its name
	return inQuery && (string(name) == "signature" || isKeyName || bytes.HasPrefix(name, []byte("%")))
}

func isNameByte(c byte) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '%'
}

// valueLen returns the length of the parameter value at the start of s. A value ends at the next
// parameter, at a closing quote, or at the ": " that separates an error message from its cause. A
// space does not end a value, because query decoding turns each '+' in a base64 value into a space.
func valueLen(s string) int {
	for i := len(s) - len(strings.TrimLeft(s, `\" `)); i < len(s); i++ {
		if s[i] == '&' || s[i] == '"' || strings.HasPrefix(s[i:], ": ") {
			return i
		}
	}
	return len(s)
}
