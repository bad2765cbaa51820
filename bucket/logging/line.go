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
const None = -1

// Record holds the fields of one access log line. Strings may come from clients, so they are
// escaped: no value can add a line or change the number of fields.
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
	Total, Turn   int64  // total time, and time from end of request to start of response, in milliseconds
	Referer       string
	UserAgent     string
	VersionID     string
	HostID        string
	Signature     string // SigV2 or SigV4
	Authorised    string // AuthHeader or QueryString
	Host          string
	TLS           *tls.ConnectionState
	ByACL         bool // the request was allowed by an ACL, not by a policy
}

// Append appends the log line to b. The access point and source region fields are always "-".
func (r *Record) Append(b []byte) []byte {
	b = word(b, r.Owner)
	b = word(b, r.Bucket)
	b = r.Time.UTC().AppendFormat(b, "[02/Jan/2006:15:04:05 +0000] ")
	b = word(b, r.RemoteIP)
	b = word(b, r.Requester)
	b = word(b, r.RequestID)
	b = word(b, r.Operation)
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
		b = phrase(b, r.Method+" "+strings.ReplaceAll(redact.Text(r.URI), " ", "%20")+" "+r.Protocol)
	}
	b = number(b, int64(r.Status))
	b = word(b, r.Error)
	if r.Sent == 0 {
		b = append(b, "- "...)
	} else {
		b = number(b, r.Sent)
	}
	b = number(b, r.Size)
	b = number(b, r.Total)
	b = number(b, r.Turn)
	page, _, _ := strings.Cut(r.Referer, "?") // the query string may contain secrets
	b = phrase(b, redact.Text(page))
	b = phrase(b, redact.Text(r.UserAgent))
	b = word(b, r.VersionID)
	b = word(b, r.HostID)
	b = word(b, r.Signature)
	b = word(b, cipher(r.TLS))
	b = word(b, r.Authorised)
	b = word(b, r.Host)
	b = word(b, version(r.TLS))
	b = append(b, "- "...)
	if r.ByACL {
		b = append(b, "Yes "...)
	} else {
		b = append(b, "- "...)
	}
	return append(b, "-\n"...)
}

func number(b []byte, n int64) []byte {
	if n < 0 {
		return append(b, "- "...)
	}
	return append(strconv.AppendInt(b, n, 10), ' ')
}

// appendField appends an unquoted field.
func word(b []byte, s string) []byte {
	if s == "" {
		return append(b, "- "...)
	}
	return append(clean(b, redact.Text(s), true), ' ')
}

// appendQuoted appends a quoted field.
func phrase(b []byte, s string) []byte {
	if s == "" {
		s = "-"
	}
	b = append(b, '"')
	return append(clean(b, s, false), `" `...)
}

// appendEscaped appends s, percent-encoding characters that would end the field or line.
// Backslashes are also encoded, because some parsers treat \" as an escape sequence.
func clean(b []byte, s string, spaces bool) []byte {
	const hex = "0123456789ABCDEF"
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' || spaces && c == ' ' {
			b = append(b, '%', hex[c>>4], hex[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}

// cipherSuiteName returns the OpenSSL name of the cipher suite, as AWS logs it.
func cipher(t *tls.ConnectionState) string {
	if t == nil {
		return ""
	}
	name := tls.CipherSuiteName(t.CipherSuite)
	if t.Version >= tls.VersionTLS13 {
		return name
	}
	return strings.NewReplacer("TLS_", "", "_WITH_", "-", "AES_", "AES", "POLY1305_SHA256", "POLY1305", "_CBC", "", "_", "-").Replace(name)
}

func version(t *tls.ConnectionState) string {
	if t == nil {
		return ""
	}
	return strings.Replace(tls.VersionName(t.Version), "TLS ", "TLSv", 1)
}
