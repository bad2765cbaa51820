package seal

import (
	"strings"

	"holdfast/internal/kind"
)

// Error messages for clients. The messages that AWS S3 also returns are copied verbatim, because
// clients match on them.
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

// SSE specifies how to encrypt an object with server-managed keys. The zero value means no managed
// encryption.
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

func (h SSEHeaders) isSet() bool {
	return len(h.Method)+len(h.KeyID)+len(h.Context)+len(h.BucketKey) > 0
}

// Parse parses the headers of a request that creates an object or starts an upload. Errors are
// kind.SSECIncompatible, kind.InvalidArgument with the AWS error message, or kind.NotImplemented
// for aws:kms:dsse.
func (h SSEHeaders) Parse() (SSERequest, error) {
	switch {
	case !h.isSet():
		return SSERequest{}, nil
	case h.Customer:
		return SSERequest{}, kind.New(kind.SSECIncompatible, msgIncompatible)
	case len(h.Method) > 1 || len(h.KeyID) > 1 || len(h.Context) > 1 || len(h.BucketKey) > 1:
		return SSERequest{}, kind.New(kind.InvalidArgument, msgDuplicateHeader)
	}
	r := SSERequest{KeyID: firstValue(h.KeyID)}
	if len(h.Method) > 0 {
		var err error
		if r.Method, err = ParseMethod(h.Method[0]); err != nil {
			return SSERequest{}, err
		}
	}
	if r.Method != SSEKMS && (r.KeyID != "" || len(h.Context) > 0) {
		return SSERequest{}, kind.New(kind.InvalidArgument, msgNeedsKMS)
	}
	if len(h.Context) > 0 {
		var err error
		if r.Context, err = ParseContext(h.Context[0]); err != nil {
			return SSERequest{}, err
		}
	}
	if len(h.BucketKey) > 0 {
		on := strings.EqualFold(h.BucketKey[0], "true")
		if !on && !strings.EqualFold(h.BucketKey[0], "false") {
			return SSERequest{}, kind.New(kind.InvalidArgument, msgBucketKey)
		}
		r.BucketKey = &on
	}
	return r, nil
}

// CheckAbsent returns an error if any managed encryption header is present. It is for operations
// such as Get and Head, which use the encryption settings of the stored object. The error is
// kind.InvalidArgument or kind.SSECIncompatible.
func (h SSEHeaders) CheckAbsent() error {
	switch {
	case !h.isSet():
		return nil
	case h.Customer:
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
func (r SSERequest) Resolve(bucket SSE) SSE {
	out := SSE{Method: r.Method, KeyID: r.KeyID, Context: r.Context, BucketKey: bucket.BucketKey}
	if r.Method == 0 {
		out.Method, out.KeyID = bucket.Method, bucket.KeyID
	}
	if r.BucketKey != nil {
		out.BucketKey = *r.BucketKey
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
