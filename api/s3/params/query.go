package params

import (
	"encoding/base64"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
)

// MaxVersionID is the maximum length of a version ID or upload ID in a request.
const MaxVersionID = 1024

// QueryListen is the query parameter that identifies a MinIO event stream request.
const QueryListen = "events"

// Param is a decoded query parameter.
type Param struct{ Name, Value string }

// Query holds the parameters in request order. Requests have few parameters, so a slice is cheaper
// than a map.
type Query []Param

// ParseQuery decodes a raw query in the same way as net/url and sigv4, but rejects input that
// net/url would silently drop. It also rejects duplicate parameter names, because the signature
// does not cover their order and an intermediary could swap them. The exception is MinIO's
// "events" parameter, whose values are never read.
func ParseQuery(dst Query, raw string) (Query, error) {
	for raw != "" {
		var part string
		part, raw, _ = strings.Cut(raw, "&")
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		var err1, err2 error
		name, err1 = url.QueryUnescape(name)
		value, err2 = url.QueryUnescape(value)
		if err1 != nil || err2 != nil || strings.IndexByte(part, ';') >= 0 || !utf8.ValidString(name) || !utf8.ValidString(value) {
			return nil, s3err.Standard(kind.InvalidURI)
		}
		if dst.Has(name) && name != QueryListen {
			return nil, s3err.BadArgument("The query parameter %q was given more than once.", name)
		}
		dst = append(dst, Param{name, value})
	}
	return dst, nil
}

// Has reports whether the query contains a parameter.
func (q Query) Has(name string) bool {
	return slices.ContainsFunc(q, func(p Param) bool { return p.Name == name })
}

// Get returns the value of a parameter, or "" if it is absent.
func (q Query) Get(name string) string {
	for i := range q {
		if q[i].Name == name {
			return q[i].Value
		}
	}
	return ""
}

// Matches reports whether the query contains want, given as "name" or "name=value".
func (q Query) Matches(want string) bool {
	if len(q) == 0 {
		return false
	}
	name, value, exact := strings.Cut(want, "=")
	return q.Has(name) && (!exact || q.Get(name) == value)
}

// VersionID returns the versionId query parameter. As on AWS, it must not be empty if present.
func (q Query) VersionID() (string, error) {
	v := q.Get("versionId")
	if v == "" && q.Has("versionId") {
		return "", s3err.InvalidValue("versionId", "", "Version id cannot be the empty string")
	}
	if len(v) > MaxVersionID {
		return "", s3err.InvalidValue("versionId", v, "Invalid version id specified")
	}
	return v, nil
}

// UploadID returns the uploadId query parameter, which must not be empty.
func (q Query) UploadID() (string, error) {
	id := q.Get("uploadId")
	if id == "" || len(id) > MaxVersionID {
		return "", s3err.BadArgument("The upload ID is missing or too long.")
	}
	return id, nil
}

// Part returns the upload ID and part number from the query.
func (q Query) Part() (id string, number int, err error) {
	if id, err = q.UploadID(); err != nil {
		return "", 0, err
	}
	number, err = s3xml.ParsePartNumber(q.Get("partNumber"))
	return id, number, err
}

// PageSize parses a page size query parameter. The result defaults to maxSize and is capped at
// maxSize.
func (q Query) PageSize(paramName string, maxSize int) (n int, present bool, err error) {
	v := q.Get(paramName)
	if v == "" {
		return maxSize, false, nil
	}
	n64, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n64 < 0 {
		return 0, true, s3err.BadArgument("Argument %s must be an integer between 0 and 2147483647", paramName)
	}
	return min(int(n64), maxSize), true, nil
}

// Override is a response header whose value replaces the default.
type Override struct{ Header, Value string }

// Overridable lists the query parameters that replace a response header.
var Overridable = []struct{ Argument, Header string }{
	{"response-content-type", "Content-Type"},
	{"response-content-language", "Content-Language"},
	{"response-expires", "Expires"},
	{"response-cache-control", "Cache-Control"},
	{"response-content-disposition", "Content-Disposition"},
	{"response-content-encoding", "Content-Encoding"},
}

// ResponseOverrides parses the response-* query parameters. They require a signed request,
// because otherwise any link could change how browsers interpret a public object.
func (q Query) ResponseOverrides(anonymous bool) ([]Override, error) {
	if len(q) == 0 {
		return nil, nil
	}
	var list []Override
	for _, o := range Overridable {
		if !q.Has(o.Argument) {
			continue
		}
		if anonymous {
			return nil, s3err.BadRequest("Request specific response headers cannot be used for anonymous GET requests.")
		}
		v := q.Get(o.Argument)
		if !ValidHeaderValue(v) {
			return nil, s3err.BadArgument("%s contains characters that are not valid in a header.", o.Argument)
		}
		list = append(list, Override{o.Header, v})
	}
	return list, nil
}

// signatureParams lists the query parameters that make up the signature of a presigned URL.
const signatureParams = " x-amz-algorithm x-amz-credential x-amz-date x-amz-expires x-amz-signedheaders x-amz-signature x-amz-security-token x-amz-content-sha256 "

// CopyToHeaders turns the x-amz- query parameters of a presigned URL into headers, because
// SDKs move headers into the query when they presign a request. These parameters are signed, like
// the rest of the query. An SSE-C key in the query is rejected, because URLs end up in logs and
// browser histories.
func (q Query) CopyToHeaders(h http.Header, method string, presigned bool) error {
	bodiless := false
	for _, p := range q {
		if presigned && method == http.MethodPut && (strings.EqualFold(p.Name, "If-Match") || strings.EqualFold(p.Name, "If-None-Match")) {
			// Treat the condition as a header. Otherwise a URL that was presigned only to create an
			// object would allow overwrites.
			h[textproto.CanonicalMIMEHeaderKey(p.Name)] = []string{p.Value}
			continue
		}
		if len(p.Name) < len(PrefixAmz) || !strings.EqualFold(p.Name[:len(PrefixAmz)], PrefixAmz) {
			continue
		}
		name := textproto.CanonicalMIMEHeaderKey(p.Name)
		switch {
		case strings.HasSuffix(name, "Customer-Key"):
			return s3err.BadRequest("An SSE-C key must be sent in a header, never in a URL. Consider this key exposed and stop using it.")
		case !presigned || strings.Contains(signatureParams, " "+strings.ToLower(p.Name)+" "):
			continue
		case name == HeaderCopySource || name == "X-Amz-Trailer" || name == "X-Amz-Decoded-Content-Length":
			return s3err.BadArgument("%s must be sent as a header.", strings.ToLower(name))
		case isEmptyBodyChecksum(name, p.Value):
			bodiless = true
			continue
		case slices.Equal(h[name], []string{p.Value}):
			continue
		case len(h[name]) > 0:
			return s3err.BadArgument("%s has different values in the header and in the query.", strings.ToLower(name))
		case !ValidHeaderValue(p.Value):
			return s3err.BadArgument("%s contains characters that are not valid in a header.", strings.ToLower(name))
		}
		h[name] = []string{p.Value}
	}
	if bodiless {
		delete(h, headerSDKChecksumAlgorithm)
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
