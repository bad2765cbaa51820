package sigv4

import (
	"bytes"
	"cmp"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"holdfast/internal/buffer"
)

// param is a decoded query parameter.
type param struct{ name, value string }

// encodedParam is a query parameter in canonical encoding. Both slices point into scratch.enc.
type encodedParam struct{ name, value []byte }

// scratch holds the temporary buffers for one call to Verify.
type scratch struct {
	pooled *[]byte // initial backing array of buf and enc
	buf    []byte  // canonical request, then string to sign
	enc    []byte  // encoded query
	query  []param
	sorted []encodedParam
}

// scratchPool is a pool of scratch values. Their byte buffers are pooled separately, by package
// buffer.
var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

const (
	// scratchSize is the size of a scratch buffer, which is large enough for most requests. It
	// includes encodedQuerySize bytes for the encoded query.
	scratchSize, encodedQuerySize = 4 << 10, 1 << 10
	// maxPooledParams limits the memory that the pool retains. A scratch is not returned to the
	// pool if the capacity of its query slice exceeds this value.
	maxPooledParams = 1 << 10
)

func newScratch() *scratch {
	s := scratchPool.Get().(*scratch)
	s.pooled = buffer.Get(scratchSize)
	s.enc, s.buf = (*s.pooled)[:0:encodedQuerySize], (*s.pooled)[encodedQuerySize:encodedQuerySize]
	return s
}

func (s *scratch) release() {
	clear(*s.pooled) // canonical requests contain signed headers, which may include an SSE-C key
	if cap(s.buf) > scratchSize-encodedQuerySize {
		clear(s.buf[:cap(s.buf)]) // buf has outgrown the pooled buffer
	}
	buffer.Put(s.pooled)
	s.pooled, s.buf, s.enc = nil, nil, nil
	clear(s.query[:cap(s.query)])
	clear(s.sorted[:cap(s.sorted)])
	if cap(s.query) <= maxPooledParams {
		scratchPool.Put(s)
	}
}

// parseQuery decodes a raw query exactly like net/url, but rejects input that net/url would
// silently drop. This ensures that the signed query equals r.URL.Query().
func parseQuery(dst []param, raw string) ([]param, *Error) {
	for raw != "" {
		var part string
		part, raw, _ = strings.Cut(raw, "&")
		if part == "" {
			continue
		}
		if strings.IndexByte(part, ';') >= 0 {
			return dst, invalidURI()
		}
		name, value, _ := strings.Cut(part, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return dst, invalidURI()
		}
		dst = append(dst, param{name, value})
	}
	return dst, nil
}

// isUnreserved reports whether c needs no escaping in the canonical encoding (RFC 3986, section
// 2.3).
func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' ||
		c == '-' || c == '_' || c == '.' || c == '~'
}

// EscapePath returns the canonical encoding of a request path.
func EscapePath(path string) string { return string(appendEscaped(nil, path, true)) }

// appendEscaped appends s to b, percent-encoding all bytes except unreserved characters. If
// keepSlashes is true, '/' is not encoded either.
func appendEscaped(b []byte, s string, keepSlashes bool) []byte {
	const digits = "0123456789ABCDEF"
	for i := 0; i < len(s); i++ {
		if c := s[i]; isUnreserved(c) || c == '/' && keepSlashes {
			b = append(b, c)
		} else {
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return b
}

// appendCanonical appends the canonical request, which consists of the method, path, query,
// headers, header names and payload hash, separated by newlines. Unlike other services, S3 encodes
// the path only once and does not normalize it.
func appendCanonical(b []byte, r *http.Request, a *auth, s *scratch, payloadHash string) []byte {
	b = append(b, r.Method...)
	b = append(b, '\n')
	if r.URL.Path == "" {
		b = append(b, '/')
	}
	b = appendEscaped(b, r.URL.Path, true)
	b = append(b, '\n')
	b = appendQuery(b, s, a.method == authQuery)
	b = append(b, '\n')
	for _, name := range a.signedHeaders {
		if v, ok := hoistedHeader(r, a, s, name); ok {
			b = append(appendFolded(append(append(b, name...), ':'), v), '\n')
			continue
		}
		b = appendHeader(b, r, name)
	}
	b = append(b, '\n')
	for i, name := range a.signedHeaders {
		if i > 0 {
			b = append(b, ';')
		}
		b = append(b, name...)
	}
	b = append(b, '\n')
	return append(b, payloadHash...)
}

// appendQuery appends the query parameters, sorted by encoded name and then by encoded value. It
// omits the signature of a presigned query.
func appendQuery(b []byte, s *scratch, presigned bool) []byte {
	need := 0
	for _, p := range s.query {
		need += 3 * (len(p.name) + len(p.value))
	}
	s.enc = slices.Grow(s.enc[:0], need) // grow first, so that slices into s.enc stay valid
	s.sorted = s.sorted[:0]
	for _, p := range s.query {
		if presigned && p.name == argSignature {
			continue
		}
		at := len(s.enc)
		s.enc = appendEscaped(s.enc, p.name, false)
		mid := len(s.enc)
		s.enc = appendEscaped(s.enc, p.value, false)
		s.sorted = append(s.sorted, encodedParam{s.enc[at:mid:mid], s.enc[mid:]})
	}
	slices.SortFunc(s.sorted, func(x, y encodedParam) int {
		return cmp.Or(bytes.Compare(x.name, y.name), bytes.Compare(x.value, y.value))
	})
	for i, e := range s.sorted {
		if i > 0 {
			b = append(b, '&')
		}
		b = append(b, e.name...)
		b = append(b, '=')
		b = append(b, e.value...)
	}
	return b
}

// hoistedHeader returns the value of a signed header that was moved into the query of a presigned
// URL. Some SDKs move a header into the query but still list it as a signed header.
func hoistedHeader(r *http.Request, a *auth, s *scratch, name string) (value string, ok bool) {
	if a.method != authQuery || !strings.HasPrefix(name, "x-amz-") || len(r.Header[textproto.CanonicalMIMEHeaderKey(name)]) > 0 {
		return "", false
	}
	i := slices.IndexFunc(s.query, func(p param) bool { return strings.EqualFold(p.name, name) })
	if i < 0 {
		return "", false
	}
	return s.query[i].value, true
}

// appendHeader appends "name:value\n" to b. The values of a repeated header are joined with commas.
// It also handles the headers that net/http removes from r.Header, such as Host, Content-Length and
// Expect.
func appendHeader(b []byte, r *http.Request, name string) []byte {
	b = append(b, name...)
	b = append(b, ':')
	values := r.Header[textproto.CanonicalMIMEHeaderKey(name)]
	switch {
	case name == "host":
		b = appendFolded(b, r.Host)
	case len(values) > 0:
		for i, v := range values {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendFolded(b, v)
		}
	case name == "content-length" && r.ContentLength >= 0:
		b = strconv.AppendInt(b, r.ContentLength, 10)
	case name == "expect":
		b = append(b, "100-continue"...)
	case name == "transfer-encoding":
		b = append(b, strings.Join(r.TransferEncoding, ",")...)
	}
	return append(b, '\n')
}

// appendFolded appends v with surrounding white space trimmed and runs of spaces collapsed.
func appendFolded(b []byte, v string) []byte {
	v = strings.Trim(v, " \t\r\n")
	if !strings.Contains(v, "  ") {
		return append(b, v...)
	}
	for i := 0; i < len(v); i++ {
		if v[i] == ' ' && v[i-1] == ' ' { // i > 0, because v was trimmed
			continue
		}
		b = append(b, v[i])
	}
	return b
}

// findUnsignedHeader returns the name of an x-amz-* header that must be signed but is not, or ""
// if there is none.
func (v *Verifier) findUnsignedHeader(h http.Header, a *auth, query []param) string {
	const prefix = "x-amz-"
	for name := range h {
		if len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) && !isSigned(a.signedHeaders, name) && !v.mayBeUnsigned(name, a, query) {
			return name
		}
	}
	return ""
}

// dropUnsignedHash removes the x-amz-content-sha256 header from a presigned request if the header
// is not signed and has the default value, UNSIGNED-PAYLOAD. AWS also ignores the header in this
// case. If the unsigned header has any other value, dropUnsignedHash returns an error.
func dropUnsignedHash(h http.Header, a *auth) *Error {
	hash := h.Get(argSHA256)
	if a.method != authQuery || hash == "" || isSigned(a.signedHeaders, argSHA256) {
		return nil
	}
	if hash != UnsignedPayload {
		return headerNotSigned(argSHA256)
	}
	h.Del(argSHA256)
	return nil
}

// listValuedHeaders contains the x-amz-* headers whose value is a list. Clients may repeat such a
// header for each element of the list.
var listValuedHeaders = [...]string{"X-Amz-Trailer", "X-Amz-Object-Attributes", "X-Amz-Optional-Object-Attributes"}

// checkRepeatedAmzHeaders rejects repeated x-amz-* headers. One header with the value "a,b" has the
// same signature as two headers with the values "a" and "b". An intermediary could therefore
// truncate a value by splitting the header in two.
//
// Metadata headers are exempt because the server joins their values. Checksum headers are exempt
// because the code that parses them rejects duplicates.
func checkRepeatedAmzHeaders(h http.Header) *Error {
	for name, values := range h {
		if len(values) < 2 || !strings.HasPrefix(name, "X-Amz-") || slices.Contains(listValuedHeaders[:], name) ||
			strings.HasPrefix(name, "X-Amz-Meta-") || strings.HasPrefix(name, "X-Amz-Checksum-") {
			continue
		}
		return invalidArgument("The request has more than one "+name+" header.", name)
	}
	return nil
}

// isSigned reports whether name is in the list of signed headers, ignoring the case of name. The
// list must be sorted and in lower case.
func isSigned(signed []string, name string) bool {
	_, found := slices.BinarySearchFunc(signed, name, func(e, t string) int {
		for i := 0; i < len(e) && i < len(t); i++ {
			if c := int(e[i]) - int(toLowerASCII(t[i])); c != 0 {
				return c
			}
		}
		return len(e) - len(t)
	})
	return found
}

func toLowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
