package seal

import (
	"strings"

	"holdfast/internal/kind"
)

// Error messages for clients. Where AWS S3 has an equivalent message, it is copied verbatim,
// because clients match on the text.
const (
	msgMethod            = "The encryption method specified is not supported"
	msgNeedsKMS          = "Server Side Encryption with AWS KMS managed key requires HTTP header x-amz-server-side-encryption : aws:kms"
	msgIncompatible      = "Server Side Encryption with Customer provided key is incompatible with the encryption method specified"
	msgNotSupportedForOp = "x-amz-server-side-encryption header is not supported for this operation."
	msgBucketKey         = "The value of x-amz-server-side-encryption-bucket-key-enabled must be true or false"
	msgDuplicateHeader   = "A server-side encryption header was specified more than once."
)

// SSEHeaders holds the SSE-S3 and SSE-KMS headers of a request, or the equivalent POST form fields.
// An absent header is nil.
type SSEHeaders struct {
	Method    []string // x-amz-server-side-encryption
	KeyID     []string // x-amz-server-side-encryption-aws-kms-key-id
	Context   []string // x-amz-server-side-encryption-context
	BucketKey []string // x-amz-server-side-encryption-bucket-key-enabled
	Customer  bool     // the request also has an SSE-C header
}

// SSE specifies how to encrypt an object with server-managed keys. The zero value means that
// neither SSE-S3 nor SSE-KMS is used.
type SSE struct {
	Method    Method
	KeyID     string // as given by the client or bucket configuration; empty for the default key
	Context   Context
	BucketKey bool
}

// SSERequest holds the encryption settings that a request specifies.
type SSERequest struct {
	Method    Method // 0 to use the bucket's default
	KeyID     string
	Context   Context
	BucketKey *bool // nil to use the bucket's setting
}

func (s SSEHeaders) isSet() bool {
	return len(s.Method)+len(s.KeyID)+len(s.Context)+len(s.BucketKey) > 0
}

// Parse parses the headers of a request that creates an object or starts an upload. Invalid headers
// result in kind.SSECIncompatible, or in kind.InvalidArgument with the AWS error message. A request
// for aws:kms:dsse results in kind.NotImplemented.
func (s SSEHeaders) Parse() (SSERequest, error) {
	switch {
	case !s.isSet():
		return SSERequest{}, nil
	case s.Customer:
		return SSERequest{}, kind.New(kind.SSECIncompatible, msgIncompatible)
	case len(s.Method) > 1 || len(s.KeyID) > 1 || len(s.Context) > 1 || len(s.BucketKey) > 1:
		return SSERequest{}, kind.New(kind.InvalidArgument, msgDuplicateHeader)
	}
	r := SSERequest{KeyID: firstValue(s.KeyID)}
	if len(s.Method) > 0 {
		var err error
		if r.Method, err = ParseMethod(s.Method[0]); err != nil {
			return SSERequest{}, err
		}
	}
	if r.Method != SSEKMS && (r.KeyID != "" || len(s.Context) > 0) {
		return SSERequest{}, kind.New(kind.InvalidArgument, msgNeedsKMS)
	}
	if len(s.Context) > 0 {
		var err error
		if r.Context, err = ParseContext(s.Context[0]); err != nil {
			return SSERequest{}, err
		}
	}
	if len(s.BucketKey) > 0 {
		on := strings.EqualFold(s.BucketKey[0], "true")
		if !on && !strings.EqualFold(s.BucketKey[0], "false") {
			return SSERequest{}, kind.New(kind.InvalidArgument, msgBucketKey)
		}
		r.BucketKey = &on
	}
	return r, nil
}

// CheckAbsent returns an error if any SSE-S3 or SSE-KMS header is present. Operations such as
// GetObject and HeadObject call it, because they use the encryption settings of the stored object.
// The error is kind.InvalidArgument or kind.SSECIncompatible.
func (s SSEHeaders) CheckAbsent() error {
	switch {
	case !s.isSet():
		return nil
	case s.Customer:
		return kind.New(kind.SSECIncompatible, msgIncompatible)
	}
	return kind.New(kind.InvalidArgument, msgNotSupportedForOp)
}

// ParseMethod parses an x-amz-server-side-encryption header or the SSEAlgorithm of a bucket
// configuration. It returns kind.NotImplemented for dual-layer encryption and kind.InvalidArgument
// for any unknown value.
func ParseMethod(text string) (Method, error) {
	switch text {
	case SSES3.Header():
		return SSES3, nil
	case SSEKMS.Header():
		return SSEKMS, nil
	case "aws:kms:dsse":
		return 0, kind.New(kind.NotImplemented, "Dual-layer server-side encryption (aws:kms:dsse) is not implemented")
	}
	return 0, kind.New(kind.InvalidArgument, msgMethod)
}

// Resolve merges the request with the bucket's default encryption, following the AWS rules:
//
//   - Settings in the request take precedence.
//   - aws:kms without a key ID selects the default key, not the key configured on the bucket.
//   - The bucket's BucketKey setting applies unless the request overrides it.
//
// Do not call it for SSE-C requests, which override any default.
func (s SSERequest) Resolve(bucketDefault SSE) SSE {
	out := SSE{Method: s.Method, KeyID: s.KeyID, Context: s.Context, BucketKey: bucketDefault.BucketKey}
	if s.Method == 0 {
		out.Method, out.KeyID = bucketDefault.Method, bucketDefault.KeyID
	}
	if s.BucketKey != nil {
		out.BucketKey = *s.BucketKey
	}
	if out.Method != SSEKMS { // AWS ignores bucket keys unless the method is SSE-KMS
		out.BucketKey, out.KeyID = false, ""
	}
	return out
}

func firstValue(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[0]
}
