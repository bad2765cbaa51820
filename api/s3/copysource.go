package s3

import (
	"io"
	"net/url"
	"strings"
	"unicode/utf8"

	"holdfast/internal/kind"
	"holdfast/object"
)

// prefixCopySource is the prefix of the conditional headers for a copy source.
const prefixCopySource = "X-Amz-Copy-Source-"

// parseCopySource parses x-amz-copy-source, which has the form [/]bucket/key[?versionId=id] with
// bucket and key percent-encoded. Like a request path, it is decoded once and then split at the
// first '/'. As on AWS, '+' decodes to a space. Authorization and the engine both use this result.
func parseCopySource(v string) (object.CopySource, error) {
	var src object.CopySource
	path, query, hasQuery := strings.Cut(v, "?")
	if hasQuery {
		id, ok := strings.CutPrefix(query, "versionId=")
		if id, err := url.PathUnescape(id); ok && err == nil && id != "" && len(id) <= maxVersionID {
			src.VersionID = id
		} else {
			return src, invalidCopySource("Copy Source must mention the source bucket and key: sourcebucket/sourcekey, optionally followed by ?versionId=id")
		}
	}
	path, err := url.QueryUnescape(path)
	if err != nil || !utf8.ValidString(path) {
		return src, invalidCopySource("Invalid copy source encoding.")
	}
	bucket, key, ok := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !ok {
		return src, invalidCopySource("Invalid copy source object key")
	}
	if bucket == "" || key == "" {
		return src, invalidCopySource("Copy Source must mention the source bucket and key: sourcebucket/sourcekey")
	}
	if !validBucketName(bucket) {
		return src, invalidCopySource("Invalid copy source bucket name")
	}
	if len(key) > object.MaxKeyLen {
		return src, standardError(kind.KeyTooLong)
	}
	src.Bucket, src.Key = bucket, key
	return src, nil
}

// parseSourceHeaders parses all headers that describe the source of a copy.
func (c *call) parseSourceHeaders() (object.CopySource, error) {
	if len(c.r.Header[headerCopySource]) > 1 {
		return object.CopySource{}, invalidCopySource("x-amz-copy-source was given more than once.")
	}
	if c.hasBody() {
		return object.CopySource{}, badRequest("The request included a body. Requests of this type must not include a non-empty body.")
	}
	src, err := parseCopySource(c.header(headerCopySource))
	if err != nil {
		return src, err
	}
	if err := c.checkSourceOwner(src.Bucket); err != nil {
		return src, err
	}
	if err := c.parseSourceCustomerKey(); err != nil {
		return src, err
	}
	src.Customer = c.sourceCustomer
	src.Condition = c.parseReadCondition(prefixCopySource)
	src.Authorize = c.reauthorizeSource
	return src, nil
}

// hasBody reports whether the request has a non-empty body. If the length is unknown, it consumes
// the first byte.
func (c *call) hasBody() bool {
	if c.payload.DecodedLength >= 0 || c.r.Body == nil {
		return c.payload.DecodedLength > 0
	}
	n, _ := io.ReadFull(c.r.Body, make([]byte, 1))
	return n > 0
}

// invalidCopySource returns an InvalidArgument error for x-amz-copy-source. As on AWS,
// ArgumentValue holds the header name instead of its value.
func invalidCopySource(message string) error {
	return invalidArgumentValue("x-amz-copy-source", "x-amz-copy-source", "%s", message)
}
