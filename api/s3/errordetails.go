package s3

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// In addition to its code and message, an S3 error has elements that identify the bucket, argument,
// size and so on. SDKs and tools depend on some of them. For example, the AWS Common Runtime has no
// other way to learn the size of an empty object. The elements have two sources:
//
//   - errorElements, which lists the elements that can be derived from the request for each error
//     kind.
//   - kind.WithDetails, which attaches values that only the failing code knows.
//
// Elements never contain an encryption key, a token or a signature. elementValues lists every part
// of a request that may be echoed.

// errorElements lists the XML elements for each error kind. An entry of the form "name" takes its
// value from elementValues. An entry of the form "name=value" has a constant value.
var errorElements = map[kind.Kind][]string{
	kind.NoSuchBucket:        {"BucketName"},
	kind.BucketExists:        {"BucketName"},
	kind.BucketOwnedByYou:    {"BucketName"},
	kind.BucketNotEmpty:      {"BucketName"},
	kind.InvalidBucketName:   {"BucketName"},
	kind.NoCORS:              {"BucketName"},
	kind.NoTagSet:            {"BucketName"},
	kind.NoLifecycle:         {"BucketName"},
	kind.NoBucketLock:        {"BucketName"},
	kind.NoOwnershipControls: {"BucketName"},
	kind.NoPublicAccessBlock: {"BucketName"},
	kind.NoBucketEncryption:  {"BucketName"},
	kind.NoReplication:       {"BucketName"},
	kind.NoBucketPolicy:      {"BucketName"},
	kind.NoWebsite:           {"BucketName"},

	kind.NoSuchKey:             {"Key"},
	kind.NoSuchKeyCondition:    {"Key"},
	kind.NoSuchVersion:         {"Key", "VersionId"},
	kind.NoSuchUpload:          {"UploadId"},
	kind.InvalidPart:           {"UploadId"},
	kind.InvalidPartOrder:      {"UploadId"},
	kind.InvalidPartNumber:     {"PartNumberRequested"},
	kind.InvalidRange:          {"RangeRequested"},
	kind.PreconditionFailed:    {"Condition"},
	kind.ConditionalConflict:   {"Condition", "Key"},
	kind.MethodNotAllowed:      {"Method", "ResourceType"},
	kind.PreflightForbidden:    {"Method", "ResourceType"},
	kind.KeyTooLong:            {"Size", "MaxSizeAllowed=" + strconv.Itoa(object.MaxKeyLen)},
	kind.MetadataTooLarge:      {"MaxSizeAllowed=" + strconv.Itoa(object.MaxMetadata)},
	kind.EntityTooLarge:        {"ProposedSize", "MaxSizeAllowed=" + strconv.Itoa(object.MaxPutSize)},
	kind.InvalidDigest:         {"Content-MD5"},
	kind.InvalidStorageClass:   {"StorageClassRequested"},
	kind.TimeTooSkewed:         {"ServerTime"},
	kind.MissingSecurityHeader: {"MissingHeaderName=x-amz-acl"},
	kind.PostNoForm:            {"Condition=Bucket POST must be of the enclosure-type multipart/form-data"},

	kind.SSECAlgorithm:        {"ArgumentName=x-amz-server-side-encryption", "ArgumentValue"},
	kind.SSECAlgorithmMissing: {"ArgumentName=x-amz-server-side-encryption"},
	kind.SSECKeyMissing:       {"ArgumentName=x-amz-server-side-encryption"},
	kind.SSECMD5Missing:       {"ArgumentName=x-amz-server-side-encryption"},
	kind.SSECKeyInvalid:       {"ArgumentName=x-amz-server-side-encryption"},
	kind.SSECMD5Mismatch:      {"ArgumentName=x-amz-server-side-encryption"},
	kind.SSECIncompatible:     {"ArgumentName=x-amz-server-side-encryption"},
}

// elementValues derives the value of each error element from the request. Empty values are omitted.
var elementValues = map[string]func(c *call, k kind.Kind) string{
	"BucketName":            func(c *call, _ kind.Kind) string { return c.missingBucket() },
	"Key":                   func(c *call, k kind.Kind) string { return c.missingObject(k).Key },
	"VersionId":             func(c *call, k kind.Kind) string { return c.missingObject(k).VersionID },
	"UploadId":              func(c *call, _ kind.Kind) string { return c.query.get("uploadId") },
	"PartNumberRequested":   func(c *call, _ kind.Kind) string { return c.query.get("partNumber") },
	"RangeRequested":        func(c *call, _ kind.Kind) string { return c.header("Range") },
	"Condition":             func(c *call, _ kind.Kind) string { return c.failedCondition() },
	"Method":                func(c *call, _ kind.Kind) string { return c.rejectedMethod() },
	"ResourceType":          func(c *call, k kind.Kind) string { return c.resourceType(k) },
	"Size":                  func(c *call, _ kind.Kind) string { return strconv.Itoa(len(c.key)) },
	"ProposedSize":          func(c *call, _ kind.Kind) string { return formatIfPositive(c.payload.DecodedLength) },
	"Content-MD5":           func(c *call, _ kind.Kind) string { return c.header("Content-Md5") },
	"StorageClassRequested": func(c *call, _ kind.Kind) string { return c.header(headerStorageClass) },
	"ServerTime":            func(c *call, _ kind.Kind) string { return c.s.cfg.Now().UTC().Format(time.RFC3339) },
	"ArgumentValue":         func(c *call, _ kind.Kind) string { return c.header(prefixCustomer + suffixAlgorithm) },
}

// writeErrorDetails writes the detail elements of err. Values attached to err take precedence over
// values derived from the request.
func (c *call) writeErrorDetails(x *xmlio.Writer, err error) {
	explicit := kind.Details(err)
	written := make(map[string]bool, len(explicit)/2)
	for i := 0; i+1 < len(explicit); i += 2 {
		if name := explicit[i]; !written[name] {
			written[name] = true
			x.Elem(name, explicit[i+1])
		}
	}
	k := kind.Of(err)
	for _, item := range errorElements[k] {
		name, value, constant := strings.Cut(item, "=")
		if written[name] {
			continue
		}
		if !constant {
			value = elementValues[name](c, k)
		}
		x.ElemIfNotEmpty(name, value)
	}
}

func formatIfPositive(n int64) string {
	if n <= 0 {
		return ""
	}
	return itoa(n)
}

// missingBucket returns the bucket that an error refers to. For a copy, this is the source bucket
// if the destination bucket exists.
func (c *call) missingBucket() string {
	if src := c.copySourceOrZero(); src.Bucket != "" {
		if _, err := c.bucketInfo(); err == nil {
			return src.Bucket
		}
	}
	return c.bucket
}

// missingObject returns the object version that an error refers to. For a copy, this is the source,
// unless a condition on the destination failed.
func (c *call) missingObject(k kind.Kind) object.CopySource {
	if src := c.copySourceOrZero(); src.Key != "" && (k == kind.NoSuchKey || k == kind.NoSuchVersion) {
		return src
	}
	return object.CopySource{Bucket: c.bucket, Key: c.key, VersionID: c.query.get("versionId")}
}

// copySourceOrZero returns the source of a copy, or the zero value for other requests.
func (c *call) copySourceOrZero() object.CopySource {
	if c.r.Header[headerCopySource] == nil {
		return object.CopySource{}
	}
	src, err := parseCopySource(c.header(headerCopySource))
	if err != nil {
		return object.CopySource{}
	}
	return src
}

// failedCondition returns the name of the conditional header that failed, or "" if that cannot be
// determined. It can always be determined for a read, because If-Match takes precedence over
// If-Unmodified-Since.
func (c *call) failedCondition() string {
	var found []string
	for _, prefix := range []string{prefixCopySource, ""} {
		for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"} {
			if c.r.Header[prefix+name] != nil {
				found = append(found, strings.ToLower(prefix)+name) // AWS spelling: x-amz-copy-source-If-Match
			}
		}
	}
	read := c.r.Method == http.MethodGet || c.r.Method == http.MethodHead
	switch {
	case read && c.r.Header["If-Match"] != nil:
		return "If-Match"
	case read:
		return "If-Unmodified-Since"
	case len(found) == 1:
		return found[0]
	}
	return ""
}

// rejectedMethod returns the request method or, for a preflight, the method that it asks about.
func (c *call) rejectedMethod() string {
	if v := c.header(headerRequestMethod); c.r.Method == options && v != "" {
		return v
	}
	return c.r.Method
}

func (c *call) resourceType(k kind.Kind) string {
	if k == kind.MethodNotAllowed && c.route != c.s.router.unknown {
		return "DeleteMarker"
	}
	return [...]string{levelService: "SERVICE", levelBucket: "BUCKET", levelObject: "OBJECT"}[c.level]
}

// invalidArgumentValue returns an InvalidArgument error that includes the name and value of a
// parameter or header. Do not use it for secrets.
func invalidArgumentValue(name, value, format string, args ...any) error {
	return kind.WithDetails(badArgument(format, args...), "ArgumentName", name, "ArgumentValue", value)
}
