package params

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/acl"
	"holdfast/bucket/lock"
	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/object"
)

// StoredHeaders lists the headers that are stored with an object. They are sent in responses under
// their canonical names.
var StoredHeaders = []string{"Content-Type", "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires"}

// Request headers and their prefixes.
const (
	prefixMeta = "X-Amz-Meta-"
	PrefixAmz  = "X-Amz-"

	headerStorageClass = "X-Amz-Storage-Class"
)

// StorageClasses lists the accepted AWS storage classes. The cheaper classes are accepted because
// some tools request them by default. The class is only a label: all data is stored in the same way.
var StorageClasses = []string{"", "STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"}

// unsupportedHeaders lists the headers of S3 features that are not implemented. They are rejected,
// because silently ignoring them would wrongly indicate that the feature took effect.
var unsupportedHeaders = []struct{ header, feature string }{
	{"X-Amz-Website-Redirect-Location", "Website redirection (x-amz-website-redirect-location)"},
	{"X-Amz-Write-Offset-Bytes", "Appending to objects (x-amz-write-offset-bytes)"},
	{"X-Amz-Object-Lock-Event-Hold", "Event-based object lock (x-amz-object-lock-event-hold)"},
	{"X-Amz-Object-Lock-Event-Hold-Duration-Days", "Event-based object lock (x-amz-object-lock-event-hold-duration-days)"},
	{"X-Amz-Object-Lock-Event-Hold-Duration-Years", "Event-based object lock (x-amz-object-lock-event-hold-duration-years)"},
}

// RejectUnsupported returns an error if an upload requests a feature that is not implemented.
func RejectUnsupported(h http.Header) error {
	for _, f := range unsupportedHeaders {
		if _, ok := h[f.header]; ok {
			return kind.WithDetails(s3err.NotImplemented(f.feature), "Header", strings.ToLower(f.header))
		}
	}
	return nil
}

// ParseObjectHeaders parses the standard headers, storage class, user metadata and tags into attrs.
// It does not handle encryption, object lock or ACLs.
func ParseObjectHeaders(attrs *object.Attributes, h http.Header) (err error) {
	class := First(h[headerStorageClass])
	if !slices.Contains(StorageClasses, class) {
		return s3err.Standard(kind.InvalidStorageClass)
	}
	if class != "STANDARD" {
		attrs.StorageClass = class
	}
	for _, name := range StoredHeaders {
		v := First(h[name])
		if name == "Content-Encoding" {
			v = stripAWSChunked(v)
		}
		if v == "" {
			continue
		}
		if !ValidHeaderValue(v) {
			return s3err.BadArgument("The header %s contains invalid characters.", name)
		}
		if attrs.Headers == nil {
			attrs.Headers = make(map[string]string, len(StoredHeaders))
		}
		attrs.Headers[name] = v
	}
	if attrs.Metadata, err = userMetadata(h); err != nil {
		return err
	}
	attrs.Tags, err = ParseTaggingHeader(h)
	return err
}

// UploadHeaders returns the request headers that an upload would need in order to produce the given
// attributes.
func UploadHeaders(attrs *object.Attributes) http.Header {
	h := http.Header{headerStorageClass: {attrs.StorageClass}, authz.HeaderTagging: {attrs.Tags}}
	for _, name := range StoredHeaders {
		h[name] = []string{attrs.Headers[name]}
	}
	for name, v := range attrs.Metadata {
		h[prefixMeta+name] = []string{v}
	}
	return h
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
		v := strings.Join(values, ",")
		if !ValidHeaderValue(v) {
			return nil, s3err.BadArgument("The metadata header %s contains invalid characters or is not UTF-8.", strings.ToLower(name))
		}
		name = strings.ToLower(name[len(prefixMeta):])
		size += len(name) + len(v)
		if m == nil {
			m = make(map[string]string)
		}
		m[name] = v
	}
	if size > object.MaxMetadata { // checked after the loop so that the error reports the total size
		return nil, kind.WithDetails(s3err.Standard(kind.MetadataTooLarge), "Size", strconv.Itoa(size))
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

// ParseTaggingHeader parses x-amz-tagging and returns the tags in their stored encoding.
func ParseTaggingHeader(h http.Header) (string, error) {
	set, err := tagging.ParseHeader(First(h[authz.HeaderTagging]))
	return set.Header(), err
}

// ACL returns the canned ACL and the grant headers.
func ACL(h http.Header) acl.Headers {
	return acl.Headers{
		Canned: First(h[authz.HeaderACL]), Read: First(h[authz.HeaderGrantRead]),
		Write: First(h[authz.HeaderGrantWrite]), ReadACP: First(h[authz.HeaderGrantReadACP]),
		WriteACP: First(h[authz.HeaderGrantWriteACP]), FullControl: First(h[authz.HeaderGrantFullControl]),
	}
}

// Lock returns the object lock headers.
func Lock(h http.Header) lock.Headers {
	return lock.Headers{Mode: First(h[authz.HeaderLockMode]), Until: First(h[authz.HeaderLockUntil]), Hold: First(h[authz.HeaderLockHold])}
}

// RequestedAttributes returns the attributes that GetObjectAttributes requests.
func RequestedAttributes(h http.Header) (map[string]bool, error) {
	wanted := map[string]bool{}
	for _, v := range h["X-Amz-Object-Attributes"] {
		for name := range strings.SplitSeq(v, ",") {
			switch name = strings.TrimSpace(name); name {
			case "ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize":
				wanted[name] = true
			default:
				return nil, s3err.BadArgument("Invalid attribute name specified.")
			}
		}
	}
	if len(wanted) == 0 {
		return nil, s3err.BadRequest("The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty")
	}
	return wanted, nil
}

// PartsPage returns the maximum number of parts to list and the part number to start after.
func PartsPage(h http.Header) (limit, after int, err error) {
	if limit, err = NonNegative("x-amz-max-parts", First(h["X-Amz-Max-Parts"]), object.MaxListKeys); err == nil {
		after, err = NonNegative("x-amz-part-number-marker", First(h["X-Amz-Part-Number-Marker"]), 0)
	}
	return min(limit, object.MaxListKeys), after, err
}
