package logging

import (
	"crypto/tls"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/redact"
	"holdfast/internal/xmlio"
)

// Unknown marks a numeric field that is unknown or does not apply to the request.
const Unknown = -1

// Record holds the fields of one access log line. Strings may come from clients, so they are
// escaped when the line is written. A value therefore cannot add a line or change the number of
// fields.
type Record struct {
	Owner, Bucket string // Owner is a canonical ID
	Time          time.Time
	RemoteIP      string
	Requester     string // canonical account ID or ARN; empty for anonymous requests
	RequestID     string
	Operation     string
	Key           string
	Method, URI   string // as received; secrets in URI are redacted in the log
	Protocol      string
	Status        int
	Error         string // S3 error code
	Sent, Size    int64  // response size and object size in bytes
	// Total is the duration of the request. TurnAround is the time from the end of the request to
	// the start of the response. Both are in milliseconds.
	Total, TurnAround int64
	Referer           string
	UserAgent         string
	VersionID         string
	HostID            string
	Signature         string // SigV2 or SigV4
	AuthType          string // AuthHeader or QueryString
	Host              string
	TLS               *tls.ConnectionState
	ByACL             bool // the request was allowed by an ACL, not by a policy
}

// Append appends the log line to b. The fields for the access point and the source region are
// always "-".
func (r *Record) Append(b []byte) []byte {
	b = appendField(b, r.Owner)
	b = appendField(b, r.Bucket)
	b = r.Time.UTC().AppendFormat(b, "[02/Jan/2006:15:04:05 +0000] ")
	b = appendField(b, r.RemoteIP)
	b = appendField(b, r.Requester)
	b = appendField(b, r.RequestID)
	b = appendField(b, r.Operation)
	switch r.Key {
	case "":
		b = append(b, "- "...)
	case "-":
		b = append(b, "%2D "...)
	default:
		b = append(xmlio.AppendURL(b, redact.Text(r.Key)), ' ')
	}
	if r.URI == "" {
		b = append(b, "- "...)
	} else {
		b = appendQuoted(b, r.Method+" "+strings.ReplaceAll(redact.Text(r.URI), " ", "%20")+" "+r.Protocol)
	}
	b = appendNumber(b, int64(r.Status))
	b = appendField(b, r.Error)
	if r.Sent == 0 {
		b = append(b, "- "...)
	} else {
		b = appendNumber(b, r.Sent)
	}
	b = appendNumber(b, r.Size)
	b = appendNumber(b, r.Total)
	b = appendNumber(b, r.TurnAround)
	page, _, _ := strings.Cut(r.Referer, "?") // the query string may contain secrets
	b = appendQuoted(b, redact.Text(page))
	b = appendQuoted(b, redact.Text(r.UserAgent))
	b = appendField(b, r.VersionID)
	b = appendField(b, r.HostID)
	b = appendField(b, r.Signature)
	b = appendField(b, cipherSuiteName(r.TLS))
	b = appendField(b, r.AuthType)
	b = appendField(b, r.Host)
	b = appendField(b, tlsVersionName(r.TLS))
	b = append(b, "- "...)
	if r.ByACL {
		b = append(b, "Yes "...)
	} else {
		b = append(b, "- "...)
	}
	return append(b, "-\n"...)
}

func appendNumber(b []byte, n int64) []byte {
	if n < 0 {
		return append(b, "- "...)
	}
	return append(strconv.AppendInt(b, n, 10), ' ')
}

// appendField appends an unquoted field.
func appendField(b []byte, s string) []byte {
	if s == "" {
		return append(b, "- "...)
	}
	return append(appendEscaped(b, redact.Text(s), true), ' ')
}

// appendQuoted appends a quoted field.
func appendQuoted(b []byte, s string) []byte {
	if s == "" {
		s = "-"
	}
	b = append(b, '"')
	return append(appendEscaped(b, s, false), `" `...)
}

// appendEscaped appends s to b, percent-encoding any character that would terminate the field or
// the line. Backslashes are also encoded, because some parsers treat \" as an escape sequence.
func appendEscaped(b []byte, s string, escapeSpaces bool) []byte {
	const hex = "0123456789ABCDEF"
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' || escapeSpaces && c == ' ' {
			b = append(b, '%', hex[c>>4], hex[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}

// cipherSuiteName returns the OpenSSL name of the cipher suite, as AWS logs it.
func cipherSuiteName(state *tls.ConnectionState) string {
	if state == nil {
		return ""
	}
	name := tls.CipherSuiteName(state.CipherSuite)
	if state.Version >= tls.VersionTLS13 {
		return name
	}
	return strings.NewReplacer("TLS_", "", "_WITH_", "-", "AES_", "AES", "POLY1305_SHA256", "POLY1305", "_CBC", "", "_", "-").Replace(name)
}

func tlsVersionName(state *tls.ConnectionState) string {
	if state == nil {
		return ""
	}
	return strings.Replace(tls.VersionName(state.Version), "TLS ", "TLSv", 1)
}
