package s3err

import (
	"cmp"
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
// Elements never contain an encryption key, a token or a signature. elementValue and echoedHeaders
// list every part of a request that may be echoed.

// errorElements lists the XML elements for each error kind. An entry of the form "name" takes its
// value from elementValue. An entry of the form "name=value" has a constant value.
var errorElements = map[kind.Kind][]string{
	kind.Importing:           {"Reason=Importing"}, // Holdfast's own; tells a client that a retry will not help soon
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

// Request describes a failed request.
type Request struct {
	Method       string
	Header       http.Header
	Query        func(name string) string
	Bucket, Key  string
	Source       object.CopySource // zero unless the request is a copy
	ResourceType string            // SERVICE, BUCKET or OBJECT
	Size         int64             // length of the decoded body in bytes
	Time         time.Time
	Routed       bool        // the request matched an S3 operation
	BucketExists func() bool // called only for a copy
}

// WriteDetails writes the detail elements of err. Values attached to err take precedence over
// values derived from the request.
func (r *Request) WriteDetails(x *xmlio.Writer, err error) {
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
			value = r.elementValue(name, k)
		}
		x.ElemIfNotEmpty(name, value)
	}
}

// elementValue derives the value of an error element from the request. Empty values are omitted.
func (r *Request) elementValue(name string, k kind.Kind) string {
	// An error of a copy refers to the source, unless the destination bucket is missing or a
	// condition on the destination failed.
	sourceMissing := r.Source.Key != "" && (k == kind.NoSuchKey || k == kind.NoSuchVersion)
	switch name {
	case "BucketName":
		if r.Source.Bucket != "" && r.BucketExists() {
			return r.Source.Bucket
		}
		return r.Bucket
	case "Key":
		if sourceMissing {
			return r.Source.Key
		}
		return r.Key
	case "VersionId":
		if sourceMissing {
			return r.Source.VersionID
		}
		return r.Query("versionId")
	case "UploadId":
		return r.Query("uploadId")
	case "PartNumberRequested":
		return r.Query("partNumber")
	case "Condition":
		return r.failedCondition()
	case "Method":
		if r.Method == http.MethodOptions { // report the method that the preflight queries
			return cmp.Or(r.Header.Get("Access-Control-Request-Method"), r.Method)
		}
		return r.Method
	case "ResourceType":
		if k == kind.MethodNotAllowed && r.Routed {
			return "DeleteMarker"
		}
		return r.ResourceType
	case "Size":
		return strconv.Itoa(len(r.Key))
	case "ProposedSize":
		if r.Size > 0 {
			return strconv.FormatInt(r.Size, 10)
		}
	case "ServerTime":
		return r.Time.UTC().Format(time.RFC3339)
	}
	return r.Header.Get(echoedHeaders[name])
}

// echoedHeaders maps error elements to the request headers that supply their values.
var echoedHeaders = map[string]string{
	"RangeRequested": "Range", "Content-MD5": "Content-Md5", "StorageClassRequested": "X-Amz-Storage-Class",
	"ArgumentValue": "X-Amz-Server-Side-Encryption-Customer-Algorithm",
}

// failedCondition returns the name of the conditional header that failed, or "" if that cannot be
// determined. It can always be determined for a read, because If-Match takes precedence over
// If-Unmodified-Since.
func (r *Request) failedCondition() string {
	var found []string
	for _, prefix := range []string{"X-Amz-Copy-Source-", ""} {
		for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"} {
			if r.Header[prefix+name] != nil {
				found = append(found, strings.ToLower(prefix)+name) // AWS spelling: x-amz-copy-source-If-Match
			}
		}
	}
	read := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case read && r.Header["If-Match"] != nil:
		return "If-Match"
	case read:
		return "If-Unmodified-Since"
	case len(found) == 1:
		return found[0]
	}
	return ""
}
