package s3

import (
	"encoding/base64"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast/api/s3/checksums"
	"holdfast/internal/kind"
	"holdfast/object"
)

// headers sets response headers. It stores the values in a shared slice, so that most responses
// need only one allocation.
type headers struct {
	h   http.Header
	buf []string
}

func newHeaders(h http.Header) headers { return headers{h: h, buf: make([]string, 0, 16)} }

// set sets a header without canonicalizing its name.
func (h *headers) set(name, value string) {
	if len(h.buf) == cap(h.buf) {
		h.buf = make([]string, 0, 16)
	}
	h.buf = append(h.buf, value)
	n := len(h.buf)
	h.h[name] = h.buf[n-1 : n : n]
}

// storedHeaders lists the headers that are stored with an object. They are sent in responses under
// their canonical names.
var storedHeaders = []string{"Content-Type", "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires"}

const (
	prefixMeta = "X-Amz-Meta-"
	prefixAmz  = "X-Amz-"

	headerStorageClass = "X-Amz-Storage-Class"
)

// storageClasses lists the accepted AWS storage classes. The cheaper classes are accepted because
// some tools request them by default. The class is only a label: all data is stored in the same way.
var storageClasses = []string{"", "STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"}

// checkHeaders performs the header validation that is common to all operations, and records whether
// the request uses TLS and SSE-C.
func (c *call) checkHeaders() error {
	size := len(c.r.URL.RawQuery)
	for name, values := range c.r.Header {
		for _, v := range values {
			size += len(name) + len(v) + len(": \r\n")
		}
		if strings.HasPrefix(name, prefixAmz) {
			if err := c.detectSSECHeader(name); err != nil {
				return err
			}
		}
	}
	if size > maxHeaders {
		return standardError(kind.HeadersTooLarge)
	}
	if c.secure = c.s.overTLS(c.r); c.customerSent && !c.secure {
		return standardError(kind.SSECInsecure)
	}
	if v, ok := c.r.Header[headerRequestPayer]; ok && firstValue(v) != "requester" {
		return badArgument("Invalid value for x-amz-request-payer.")
	}
	return c.checkExpectedOwner()
}

// signatureParams lists the query parameters that make up the signature of a presigned URL.
const signatureParams = " x-amz-algorithm x-amz-credential x-amz-date x-amz-expires x-amz-signedheaders x-amz-signature x-amz-security-token x-amz-content-sha256 "

// copyQueryToHeaders turns the x-amz- query parameters of a presigned URL into headers, because
// SDKs move headers into the query when they presign a request. These parameters are signed, like
// the rest of the query. An SSE-C key in the query is rejected, because URLs end up in logs and
// browser histories.
func (c *call) copyQueryToHeaders() error {
	bodiless := false
	for _, p := range c.query {
		if c.identity.Presigned && c.r.Method == http.MethodPut && (strings.EqualFold(p.name, "If-Match") || strings.EqualFold(p.name, "If-None-Match")) {
			// Treat the condition as a header. Otherwise a URL that was presigned only to create an
			// object would allow overwrites.
			c.r.Header[textproto.CanonicalMIMEHeaderKey(p.name)] = []string{p.value}
			continue
		}
		if len(p.name) < len(prefixAmz) || !strings.EqualFold(p.name[:len(prefixAmz)], prefixAmz) {
			continue
		}
		name := textproto.CanonicalMIMEHeaderKey(p.name)
		switch {
		case strings.HasSuffix(name, "Customer-Key"):
			return badRequest("An SSE-C key must be sent in a header, never in a URL. Consider this key exposed and stop using it.")
		case !c.identity.Presigned || strings.Contains(signatureParams, " "+strings.ToLower(p.name)+" "):
			continue
		case name == headerCopySource || name == "X-Amz-Trailer" || name == "X-Amz-Decoded-Content-Length":
			return badArgument("%s must be sent as a header.", strings.ToLower(name))
		case isEmptyBodyChecksum(name, p.value):
			bodiless = true
			continue
		case slices.Equal(c.r.Header[name], []string{p.value}):
			continue
		case len(c.r.Header[name]) > 0:
			return badArgument("%s has different values in the header and in the query.", strings.ToLower(name))
		case !validHeaderValue(p.value):
			return badArgument("%s contains characters that are not valid in a header.", strings.ToLower(name))
		}
		c.r.Header[name] = []string{p.value}
	}
	if bodiless {
		delete(c.r.Header, headerSDKChecksumAlgorithm)
	}
	return nil
}

// isEmptyBodyChecksum reports whether a query parameter is the checksum of an empty body. SDKs add
// it when they presign a PUT without a body. AWS ignores it and accepts any body.
func isEmptyBodyChecksum(name, value string) bool {
	for _, a := range checksums.All {
		if a.Header == name {
			return value == base64.StdEncoding.EncodeToString(a.ID.NewHash().Sum(nil))
		}
	}
	return false
}

// unsupportedHeaders lists the headers of S3 features that are not implemented. They are rejected,
// because silently ignoring them would wrongly indicate that the feature took effect.
var unsupportedHeaders = []struct{ header, feature string }{
	{"X-Amz-Website-Redirect-Location", "Website redirection (x-amz-website-redirect-location)"},
	{"X-Amz-Write-Offset-Bytes", "Appending to objects (x-amz-write-offset-bytes)"},
	{"X-Amz-Object-Lock-Event-Hold", "Event-based object lock (x-amz-object-lock-event-hold)"},
	{"X-Amz-Object-Lock-Event-Hold-Duration-Days", "Event-based object lock (x-amz-object-lock-event-hold-duration-days)"},
	{"X-Amz-Object-Lock-Event-Hold-Duration-Years", "Event-based object lock (x-amz-object-lock-event-hold-duration-years)"},
}

// parseAttributes returns the attributes of a new object from the request headers.
func (c *call) parseAttributes() (object.Attributes, error) {
	var a object.Attributes
	for _, f := range unsupportedHeaders {
		if _, ok := c.r.Header[f.header]; ok {
			return a, kind.WithDetails(notImplemented(f.feature), "Header", strings.ToLower(f.header))
		}
	}
	a.Writer = c.writerID()
	if err := c.applyObjectACL(&a); err != nil {
		return a, err
	}
	if err := parseObjectHeaders(&a, c.r.Header); err != nil {
		return a, err
	}
	var err error
	a.Protection, err = c.parseProtection()
	return a, err
}

// parseObjectHeaders parses the standard headers, storage class, user metadata and tags into attrs.
// It does not handle encryption, object lock or ACLs.
func parseObjectHeaders(attrs *object.Attributes, h http.Header) (err error) {
	class := firstValue(h[headerStorageClass])
	if !slices.Contains(storageClasses, class) {
		return standardError(kind.InvalidStorageClass)
	}
	if class != "STANDARD" {
		attrs.StorageClass = class
	}
	for _, name := range storedHeaders {
		v := firstValue(h[name])
		if name == "Content-Encoding" {
			v = stripAWSChunked(v)
		}
		if v == "" {
			continue
		}
		if !validHeaderValue(v) {
			return badArgument("The header %s contains invalid characters.", name)
		}
		if attrs.Headers == nil {
			attrs.Headers = make(map[string]string, len(storedHeaders))
		}
		attrs.Headers[name] = v
	}
	if attrs.Metadata, err = userMetadata(h); err != nil {
		return err
	}
	attrs.Tags, err = parseTaggingHeader(h)
	return err
}

// userMetadata collects the x-amz-meta- headers. Other custom headers, such as those that some
// servers use to mark internal requests, are ignored.
func userMetadata(h http.Header) (map[string]string, error) {
	var m map[string]string
	size := 0
	for name, values := range h {
		if len(name) <= len(prefixMeta) || !strings.HasPrefix(name, prefixMeta) {
			continue
		}
		v := values[0]
		if len(values) > 1 {
			v = strings.Join(values, ",")
		}
		if !validHeaderValue(v) {
			return nil, badArgument("The metadata header %s contains invalid characters or is not UTF-8.", strings.ToLower(name))
		}
		name = strings.ToLower(name[len(prefixMeta):])
		size += len(name) + len(v)
		if m == nil {
			m = make(map[string]string)
		}
		m[name] = v
	}
	if size > object.MaxMetadata { // checked after the loop so that the error reports the total size
		return nil, kind.WithDetails(standardError(kind.MetadataTooLarge), "Size", strconv.Itoa(size))
	}
	return m, nil
}

// stripAWSChunked removes aws-chunked from a Content-Encoding value, because it describes the
// request framing and not the object.
func stripAWSChunked(v string) string {
	if !strings.Contains(v, "aws-chunked") {
		return v
	}
	var kept []string
	for _, e := range strings.Split(v, ",") {
		if e = strings.TrimSpace(e); e != "" && e != "aws-chunked" {
			kept = append(kept, e)
		}
	}
	return strings.Join(kept, ", ")
}

// validHeaderName reports whether s is a valid header name (RFC 9110, section 5.6.2).
func validHeaderName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("!#$%&'*+-.^_`|~", c)
	})
}

// validHeaderValue reports whether s is safe as a response header value: valid UTF-8 without
// control characters other than tab.
func validHeaderValue(s string) bool {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < 0x20 && c != '\t' || c == 0x7f {
			return false
		}
	}
	return utf8.ValidString(s)
}
