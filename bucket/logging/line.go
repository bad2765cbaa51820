package logging

import (
	"crypto/tls"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/redact"
	"holdfast/internal/xmlio"
)

// None is a number that is not known, or that the request does not have.
const None = -1

// Record is what a line says of a request. Texts may come from clients: whatever is in them, a line stays one line, with as many fields.
type Record struct {
	Owner, Bucket string // the owner's canonical ID
	Time          time.Time
	RemoteIP      string
	Requester     string // canonical ID of an account, or ARN; "": nobody signed the request
	RequestID     string
	Operation     string
	Key           string
	Method, URI   string // as they were sent; the line has no secrets of URI
	Protocol      string
	Status        int
	Error         string // code
	Sent, Size    int64  // bytes: of the answer, and of the object
	Total, Turn   int64  // milliseconds: in all, and from the end of the request to the beginning of the answer
	Referer       string
	UserAgent     string
	VersionID     string
	HostID        string
	Signature     string // SigV2 or SigV4
	Authorised    string // AuthHeader or QueryString
	Host          string
	TLS           *tls.ConnectionState
	ByACL         bool // no policy allowed it, but an access control list did
}

// Append adds the line to b. Access points and the region that a request comes from are not known here.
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
	page, _, _ := strings.Cut(r.Referer, "?") // a page's query can have its own secrets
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

// word adds a field without quotes.
func word(b []byte, s string) []byte {
	if s == "" {
		return append(b, "- "...)
	}
	return append(clean(b, redact.Text(s), true), ' ')
}

// phrase adds a field in quotes.
func phrase(b []byte, s string) []byte {
	if s == "" {
		s = "-"
	}
	b = append(b, '"')
	return append(clean(b, s, false), `" `...)
}

// clean adds a text with those characters percent-encoded that would end its field or line, also for parsers that know \".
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

// cipher is the cipher suite as OpenSSL names it, like AWS.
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
