// Package kind classifies errors with a numeric code that is preserved across packages and nodes.
// Codes are never changed or reused. Only package api/s3 maps them to HTTP responses.
package kind

import (
	"errors"
	"fmt"
)

// Kind is the category of an error.
type Kind uint16

// Error kinds. The values are part of the wire format and must never change.
const (
	// Unknown is the kind of an unclassified error, such as a bug or a hardware fault.
	Unknown Kind = 0

	// Unavailable indicates a temporary failure, such as no leader, too few drives or overload. A
	// retry may succeed.
	Unavailable Kind = 1
	// NotLeader means that the caller should try another replica. It is used only within the meta
	// packages.
	NotLeader Kind = 2
	// NotImplemented indicates a documented operation that this version of Holdfast does not
	// support.
	NotImplemented Kind = 3
	// Timeout means that a deadline expired. The operation may or may not have taken effect.
	Timeout Kind = 4
	// Full means that too many drives are out of space.
	Full Kind = 5
	// Corrupt means that stored data failed its checksum and could not be reconstructed.
	Corrupt Kind = 6
	// NotFound means that a shard, record or drive does not exist. It is for internal use. The
	// kinds that are reported to S3 clients are defined below.
	NotFound Kind = 7
	// Conflict indicates a concurrent modification. The caller should read again and retry.
	Conflict Kind = 8
	// Canceled means that the caller canceled the operation.
	Canceled Kind = 9
	// Exists means that the item to be created already exists.
	Exists Kind = 10

	// NoSuchBucket and the following kinds describe errors caused by S3 clients.
	NoSuchBucket        Kind = 100
	BucketExists        Kind = 101
	BucketOwnedByYou    Kind = 102
	BucketNotEmpty      Kind = 103
	InvalidBucketName   Kind = 104
	NoSuchKey           Kind = 105
	NoSuchVersion       Kind = 106
	NoSuchUpload        Kind = 107
	KeyTooLong          Kind = 108
	InvalidArgument     Kind = 109
	InvalidRequest      Kind = 110
	PreconditionFailed  Kind = 111
	NotModified         Kind = 112
	InvalidRange        Kind = 113
	InvalidPart         Kind = 114
	InvalidPartOrder    Kind = 115
	EntityTooSmall      Kind = 116
	EntityTooLarge      Kind = 117
	IncompleteBody      Kind = 118
	BadDigest           Kind = 119 // Content-MD5 or a flexible checksum differs from the body
	InvalidDigest       Kind = 120
	ContentSHA256       Kind = 121 // x-amz-content-sha256 differs from the body
	SignatureMismatch   Kind = 122
	AccessDenied        Kind = 123
	MetadataTooLarge    Kind = 124
	ConditionalConflict Kind = 125 // 409 ConditionalRequestConflict
	InvalidPartNumber   Kind = 126
	MalformedTrailer    Kind = 127
	TooManyBuckets      Kind = 128
	MethodNotAllowed    Kind = 129 // the requested version is a delete marker
	NoSuchKeyCondition  Kind = 130 // If-Match on a key that does not exist: 404 NoSuchKey

	// InvalidAccessKeyID and the following kinds come from request authentication (identity/sigv4).
	InvalidAccessKeyID      Kind = 140
	TimeTooSkewed           Kind = 141
	AuthHeaderMalformed     Kind = 142
	AuthQueryMalformed      Kind = 143 // AuthorizationQueryParametersError
	InvalidToken            Kind = 145 // session token
	SignatureNotImplemented Kind = 148 // an unsupported variant of SigV4 (SigV4A)
	ExpiredToken            Kind = 149 // session token

	// SSECAlgorithm and the following kinds correspond to the rows of the SSE-C error table.
	SSECAlgorithm         Kind = 200 // algorithm is not AES256
	SSECAlgorithmMissing  Kind = 201
	SSECKeyMissing        Kind = 202
	SSECMD5Missing        Kind = 203
	SSECKeyInvalid        Kind = 204 // not base64, or not 32 bytes
	SSECMD5Mismatch       Kind = 205
	SSECWrongKey          Kind = 206
	SSECRequired          Kind = 207 // SSE-C object accessed without SSE-C headers
	SSECNotApplicable     Kind = 208 // SSE-C headers for an object without SSE-C
	SSECIncompatible      Kind = 209 // combined with SSE-S3 or SSE-KMS
	SSECPartRequired      Kind = 210 // only one of the part and its upload uses SSE-C
	SSECPartMismatch      Kind = 211 // the part's key differs from the upload's
	SSECInsecure          Kind = 212 // over plain HTTP
	SSECBlocked           Kind = 213 // blocked by the bucket
	SSECMisspelledHeaders Kind = 214 // the copy-source SSE-C headers use the incorrect short names

	// MalformedXML and the following kinds are returned by api/s3 when it rejects a request before
	// calling the storage engine.
	MalformedXML         Kind = 300
	InvalidURI           Kind = 301 // the path or the query is not percent-encoded UTF-8
	MissingContentLength Kind = 302
	InvalidLocation      Kind = 303 // the location constraint is not this cluster's region
	InvalidTag           Kind = 304
	ACLNotSupported      Kind = 305
	BucketACLNotAllowed  Kind = 306 // ACL on a bucket with BucketOwnerEnforced
	RequestTimeout       Kind = 307 // the client stopped sending
	InvalidStorageClass  Kind = 308
	PreflightForbidden   Kind = 309 // CORS is not enabled for the bucket
	HeadersTooLarge      Kind = 310
	InvalidBucketOwner   Kind = 311 // x-amz-expected-bucket-owner is not a valid account ID

	// MalformedACL and the following kinds indicate that the configuration of a bucket or object is
	// invalid or missing. See the packages under bucket/.
	MalformedACL           Kind = 320
	BadRequest             Kind = 321
	InvalidRetentionPeriod Kind = 322
	InvalidBucketState     Kind = 323 // object lock conflicts with the versioning state
	UnresolvableGrant      Kind = 324 // grant to an unknown email address
	NoCORS                 Kind = 325
	NoTagSet               Kind = 326
	NoLifecycle            Kind = 327
	NoBucketLock           Kind = 328
	NoObjectLock           Kind = 329
	NoOwnershipControls    Kind = 330
	NoPublicAccessBlock    Kind = 331
	NoBucketEncryption     Kind = 332
	NoReplication          Kind = 333
	NoBucketPolicy         Kind = 334
	IllegalVersioning      Kind = 335
	QuotaExceeded          Kind = 338 // the bucket quota is exceeded
	UnexpectedContent      Kind = 336 // the request has both a body and the equivalent headers
	MissingSecurityHeader  Kind = 337 // the request has neither a body nor the equivalent headers
	MalformedPolicy        Kind = 339 // the message has the details
	NoWebsite              Kind = 340
	Importing              Kind = 341 // the bucket is being imported from a source that clients still write to
	InvalidLogTarget       Kind = 342 // a bucket that access logs cannot be written to

	// InvalidPolicyDocument and the following kinds come from browser-based POST uploads.
	InvalidPolicyDocument Kind = 380
	MalformedPost         Kind = 381 // malformed multipart/form-data
	PostFileCount         Kind = 382 // a form without a file
	PostFieldsTooLarge    Kind = 383 // the fields before the file are too large
	PostNoForm            Kind = 384 // a POST to a bucket without a form body
)

// Error is an error with a kind, a human-readable message and an optional cause. Neither the
// message nor the cause may contain a secret key.
type Error struct {
	Kind    Kind
	Message string
	Err     error
}

func (e *Error) Error() string {
	if e.Err == nil {
		return e.Message
	}
	return e.Message + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// New returns an error of kind k with a formatted message.
func New(k Kind, format string, args ...any) error {
	return &Error{Kind: k, Message: fmt.Sprintf(format, args...)}
}

// Wrap returns an error of kind k that wraps err with a formatted message.
func Wrap(k Kind, err error, format string, args ...any) error {
	return &Error{Kind: k, Message: fmt.Sprintf(format, args...), Err: err}
}

// Of returns the kind of the outermost Error in err's chain, or Unknown.
func Of(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	return Unknown
}

// Is reports whether err has kind k.
func Is(err error, k Kind) bool { return err != nil && Of(err) == k }
