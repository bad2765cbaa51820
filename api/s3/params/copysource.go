package params

import (
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/object"
)

// HeaderCopySource identifies the source object of a copy.
const HeaderCopySource = "X-Amz-Copy-Source"

// PrefixCopySource is the prefix of the conditional headers for a copy source.
const PrefixCopySource = "X-Amz-Copy-Source-"

// ParseCopySource parses x-amz-copy-source, which has the form [/]bucket/key[?versionId=id] with
// bucket and key percent-encoded. Like a request path, it is decoded once and then split at the
// first '/'. As on AWS, '+' decodes to a space. Authorization and the engine both use this result.
func ParseCopySource(v string) (object.CopySource, error) {
	var src object.CopySource
	path, query, hasQuery := strings.Cut(v, "?")
	if hasQuery {
		id, ok := strings.CutPrefix(query, "versionId=")
		if id, err := url.PathUnescape(id); ok && err == nil && id != "" && len(id) <= MaxVersionID {
			src.VersionID = id
		} else {
			return src, InvalidCopySource("Copy Source must mention the source bucket and key: sourcebucket/sourcekey, optionally followed by ?versionId=id")
		}
	}
	path, err := url.QueryUnescape(path)
	if err != nil || !utf8.ValidString(path) {
		return src, InvalidCopySource("Invalid copy source encoding.")
	}
	bucket, key, ok := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !ok {
		return src, InvalidCopySource("Invalid copy source object key")
	}
	if bucket == "" || key == "" {
		return src, InvalidCopySource("Copy Source must mention the source bucket and key: sourcebucket/sourcekey")
	}
	if !ValidBucketName(bucket) {
		return src, InvalidCopySource("Invalid copy source bucket name")
	}
	if len(key) > object.MaxKeyLen {
		return src, s3err.Standard(kind.KeyTooLong)
	}
	src.Bucket, src.Key = bucket, key
	return src, nil
}

// InvalidCopySource returns an InvalidArgument error for x-amz-copy-source. As on AWS,
// ArgumentValue holds the header name instead of its value.
func InvalidCopySource(message string) error {
	return s3err.InvalidValue("x-amz-copy-source", "x-amz-copy-source", "%s", message)
}

// Directive reports whether a directive header has the value REPLACE rather than COPY. For any
// other value it returns an error with the message errorMessage.
func Directive(h http.Header, header, errorMessage string) (replace bool, err error) {
	switch First(h[header]) {
	case "", "COPY":
		return false, nil
	case "REPLACE":
		return true, nil
	}
	return false, s3err.BadArgument("%s", errorMessage)
}
