// Package s3err maps error kinds to the codes, statuses, messages and detail elements of S3 error
// responses, and creates the errors that the S3 handlers return.
package s3err

import (
	"context"
	"errors"
	"net/http"

	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal/kms"
)

// Response is the S3 representation of an error kind. If useErrorMessage is set, the error's own
// message is sent and Message is only a fallback.
type Response struct {
	Code            string
	Status          int
	Message         string
	useErrorMessage bool
}

// StatusClientClosed is logged when the client disconnects before the response. It is never sent.
const StatusClientClosed = 499

const (
	msgPrecondition = "At least one of the pre-conditions you specified did not hold"
	msgInternal     = "We encountered an internal error. Please try again."
	// msgUnavailable replaces the AWS message, which asks clients to reduce their request rate. The
	// usual cause here is an unreachable node or drive.
	msgUnavailable = "The cluster cannot serve this request now because it is overloaded or required nodes or drives are unreachable. Please try again."
	msgPartSSEC    = "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
	msgSignature   = "The request signature we calculated does not match the signature you provided. Check your key and signing method."
)

// apiErrors is the only mapping from error kinds to HTTP responses. The messages match those of AWS
// where AWS has the same error.
var apiErrors = map[kind.Kind]Response{
	kind.Unknown:        {"InternalError", 500, msgInternal, false},
	kind.Unavailable:    {"SlowDown", 503, msgUnavailable, false},
	kind.NotLeader:      {"SlowDown", 503, msgUnavailable, false},
	kind.NotImplemented: {"NotImplemented", 501, "A header you provided implies functionality that is not implemented.", true},
	kind.Timeout:        {"ServiceUnavailable", 503, "The request did not finish in time; it may or may not have taken effect.", false},
	kind.Full:           {"InsufficientStorage", 507, "There is not enough free space for this request.", false},
	kind.Corrupt:        {"InternalError", 500, msgInternal, false},
	kind.NotFound:       {"InternalError", 500, msgInternal, false},
	kind.Conflict:       {"OperationAborted", 409, "A conflicting conditional operation is currently in progress against this resource. Please try again.", false},
	kind.Exists:         {"EntityAlreadyExists", 409, "The resource already exists.", false},
	kind.Canceled:       {"ClientClosedRequest", StatusClientClosed, "The client closed the connection.", false},

	kind.NoSuchBucket:        {"NoSuchBucket", 404, "The specified bucket does not exist", false},
	kind.BucketExists:        {"BucketAlreadyExists", 409, "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again.", false},
	kind.BucketOwnedByYou:    {"BucketAlreadyOwnedByYou", 409, "Your previous request to create the named bucket succeeded and you already own it.", false},
	kind.BucketNotEmpty:      {"BucketNotEmpty", 409, "The bucket you tried to delete is not empty", false},
	kind.InvalidBucketName:   {"InvalidBucketName", 400, "The specified bucket is not valid.", false},
	kind.NoSuchKey:           {"NoSuchKey", 404, "The specified key does not exist.", false},
	kind.NoSuchVersion:       {"NoSuchVersion", 404, "The specified version does not exist.", false},
	kind.NoSuchUpload:        {"NoSuchUpload", 404, "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.", false},
	kind.KeyTooLong:          {"KeyTooLongError", 400, "Your key is too long", false},
	kind.InvalidArgument:     {"InvalidArgument", 400, "Invalid Argument", true},
	kind.InvalidRequest:      {"InvalidRequest", 400, "Invalid Request", true},
	kind.PreconditionFailed:  {"PreconditionFailed", 412, msgPrecondition, false},
	kind.NotModified:         {"NotModified", 304, "", false},
	kind.InvalidRange:        {"InvalidRange", 416, "The requested range is not satisfiable", false},
	kind.InvalidPart:         {"InvalidPart", 400, "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.", true},
	kind.InvalidPartOrder:    {"InvalidPartOrder", 400, "The list of parts was not in ascending order. Parts must be ordered by part number.", false},
	kind.EntityTooSmall:      {"EntityTooSmall", 400, "Your proposed upload is smaller than the minimum allowed size", false},
	kind.EntityTooLarge:      {"EntityTooLarge", 400, "Your proposed upload exceeds the maximum allowed size", false},
	kind.IncompleteBody:      {"IncompleteBody", 400, "You did not provide the number of bytes specified by the Content-Length HTTP header.", true},
	kind.BadDigest:           {"BadDigest", 400, "The Content-MD5 or checksum value that you specified did not match what the server received.", true},
	kind.InvalidDigest:       {"InvalidDigest", 400, "The Content-MD5 you specified was invalid.", false},
	kind.ContentSHA256:       {"XAmzContentSHA256Mismatch", 400, "The provided 'x-amz-content-sha256' header does not match what was computed.", false},
	kind.SignatureMismatch:   {"SignatureDoesNotMatch", 403, msgSignature, false},
	kind.AccessDenied:        {"AccessDenied", 403, "Access Denied", true},
	kind.MetadataTooLarge:    {"MetadataTooLarge", 400, "Your metadata headers exceed the maximum allowed metadata size", false},
	kind.ConditionalConflict: {"ConditionalRequestConflict", 409, "The conditional request cannot succeed due to a conflicting operation against this resource.", false},
	kind.InvalidPartNumber:   {"InvalidPartNumber", 416, "The requested partnumber is not satisfiable", false},
	kind.MalformedTrailer:    {"MalformedTrailerError", 400, "The request contained trailing data that was not well-formed or did not conform to our published schema.", true},
	kind.TooManyBuckets:      {"TooManyBuckets", 400, "You have attempted to create more buckets than allowed", false},
	kind.MethodNotAllowed:    {"MethodNotAllowed", 405, "The specified method is not allowed against this resource.", false},
	kind.NoSuchKeyCondition:  {"NoSuchKey", 404, "The specified key does not exist.", false},

	// An unknown access key gets the same response as a bad signature, so that clients cannot probe
	// which keys exist. The server log distinguishes the two cases.
	kind.InvalidAccessKeyID:      {"SignatureDoesNotMatch", 403, msgSignature, false},
	kind.TimeTooSkewed:           {"RequestTimeTooSkewed", 403, "The difference between the request time and the current time is too large.", false},
	kind.AuthHeaderMalformed:     {"AuthorizationHeaderMalformed", 400, "The authorization header that you provided is not valid.", true},
	kind.AuthQueryMalformed:      {"AuthorizationQueryParametersError", 400, "The authorization query parameters that you provided are not valid.", true},
	kind.InvalidToken:            {"InvalidToken", 400, "The provided token is malformed or otherwise invalid.", false},
	kind.ExpiredToken:            {"ExpiredToken", 400, "The provided token has expired.", false},
	kind.SignatureNotImplemented: {"NotImplemented", 501, "This form of signature is not implemented.", true},

	kind.SSECAlgorithm:         {"InvalidEncryptionAlgorithmError", 400, "The Encryption request you specified is not valid. Supported value: AES256.", false},
	kind.SSECAlgorithmMissing:  {"InvalidArgument", 400, "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm.", false},
	kind.SSECKeyMissing:        {"InvalidArgument", 400, "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key.", false},
	kind.SSECMD5Missing:        {"InvalidArgument", 400, "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key.", false},
	kind.SSECKeyInvalid:        {"InvalidArgument", 400, "The secret key was invalid for the specified algorithm.", true},
	kind.SSECMD5Mismatch:       {"InvalidArgument", 400, "The calculated MD5 hash of the key did not match the hash that was provided.", false},
	kind.SSECWrongKey:          {"AccessDenied", 403, "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key.", false},
	kind.SSECRequired:          {"InvalidRequest", 400, "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object.", false},
	kind.SSECNotApplicable:     {"InvalidRequest", 400, "The encryption parameters are not applicable to this object.", false},
	kind.SSECIncompatible:      {"InvalidArgument", 400, "Server Side Encryption with Customer provided key is incompatible with the encryption method specified", false},
	kind.SSECPartRequired:      {"InvalidRequest", 400, msgPartSSEC, false},
	kind.SSECPartMismatch:      {"InvalidRequest", 400, "The provided encryption parameters did not match the ones used originally.", false},
	kind.SSECInsecure:          {"InvalidRequest", 400, "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection.", false},
	kind.SSECBlocked:           {"AccessDenied", 403, "This bucket blocks uploads with Server Side Encryption with Customer provided keys (SSE-C).", false},
	kind.SSECMisspelledHeaders: {"InvalidArgument", 400, "The SSE-C headers of a copy source must start with x-amz-copy-source-server-side-encryption-customer-.", true},

	kind.MalformedXML:         {"MalformedXML", 400, "The XML you provided was not well-formed or did not validate against our published schema", true},
	kind.InvalidURI:           {"InvalidURI", 400, "Couldn't parse the specified URI.", false},
	kind.MissingContentLength: {"MissingContentLength", 411, "You must provide the Content-Length HTTP header.", false},
	kind.InvalidLocation:      {"InvalidLocationConstraint", 400, "The specified location-constraint is not valid", false},
	kind.InvalidTag:           {"InvalidTag", 400, "The tag provided was not a valid tag.", true},
	kind.ACLNotSupported:      {"AccessControlListNotSupported", 400, "The bucket does not allow ACLs", false},
	kind.BucketACLNotAllowed:  {"InvalidBucketAclWithObjectOwnership", 400, "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting", false},
	kind.RequestTimeout:       {"RequestTimeout", 400, "Your socket connection to the server was not read from or written to within the timeout period. Idle connections will be closed.", false},
	kind.InvalidStorageClass:  {"InvalidStorageClass", 400, "The storage class you specified is not valid", false},
	kind.PreflightForbidden:   {"AccessForbidden", 403, "CORSResponse: CORS is not enabled for this bucket.", true},
	kind.HeadersTooLarge:      {"RequestHeaderSectionTooLarge", 400, "Your request header and query parameters used to make the request exceed the maximum allowed size.", false},

	kind.InvalidBucketOwner: {"InvalidBucketOwnerAWSAccountID", 400, "The value of the expected bucket owner parameter must be an AWS Account ID", true},

	kind.MalformedACL:           {"MalformedACLError", 400, "The XML you provided was not well-formed or did not validate against our published schema", false},
	kind.BadRequest:             {"BadRequest", 400, "Bad Request", true},
	kind.InvalidRetentionPeriod: {"InvalidRetentionPeriod", 400, "Default retention period must be a positive integer value.", true},
	kind.InvalidBucketState:     {"InvalidBucketState", 409, "The request is not valid with the current state of the bucket.", true},
	kind.UnresolvableGrant:      {"UnresolvableGrantByEmailAddress", 400, "The email address you provided does not match any account on record.", false},
	kind.NoCORS:                 {"NoSuchCORSConfiguration", 404, "The CORS configuration does not exist", false},
	kind.NoTagSet:               {"NoSuchTagSet", 404, "The TagSet does not exist", false},
	kind.NoLifecycle:            {"NoSuchLifecycleConfiguration", 404, "The lifecycle configuration does not exist", false},
	kind.NoBucketLock:           {"ObjectLockConfigurationNotFoundError", 404, "Object Lock configuration does not exist for this bucket", false},
	kind.NoObjectLock:           {"NoSuchObjectLockConfiguration", 404, "The specified object does not have a ObjectLock configuration", false},
	kind.NoOwnershipControls:    {"OwnershipControlsNotFoundError", 404, "The bucket ownership controls were not found", false},
	kind.NoPublicAccessBlock:    {"NoSuchPublicAccessBlockConfiguration", 404, "The public access block configuration was not found", false},
	kind.NoBucketEncryption:     {"ServerSideEncryptionConfigurationNotFoundError", 404, "The server side encryption configuration was not found", false},
	kind.NoReplication:          {"ReplicationConfigurationNotFoundError", 404, "The replication configuration was not found", false},
	kind.NoBucketPolicy:         {"NoSuchBucketPolicy", 404, "The bucket policy does not exist", false},
	kind.Importing:              {"ServiceUnavailable", 503, "This bucket is being imported from another store. Write to that store until \"holdfast admin import switch\" has finished.", false},
	kind.InvalidLogTarget:       {"InvalidTargetBucketForLogging", 400, "The target bucket for logging does not exist", true},
	kind.NoWebsite:              {"NoSuchWebsiteConfiguration", 404, "The specified bucket does not have a website configuration", false},
	kind.QuotaExceeded:          {"QuotaExceeded", 403, "The request would exceed the bucket quota.", false},
	kind.MalformedPolicy:        {"MalformedPolicy", 400, "Policy has invalid resource", true},
	kind.IllegalVersioning:      {"IllegalVersioningConfigurationException", 400, "The Versioning element must be specified", false},
	kind.UnexpectedContent:      {"UnexpectedContent", 400, "This request does not support content", false},
	kind.InvalidPolicyDocument:  {"InvalidPolicyDocument", 400, "The content of the form does not meet the conditions specified in the policy document.", true},
	kind.MalformedPost:          {"MalformedPOSTRequest", 400, "The body of your POST request is not well-formed multipart/form-data.", true},
	kind.PostFileCount:          {"IncorrectNumberOfFilesInPostRequest", 400, "POST requires exactly one file upload per request.", false},
	kind.PostFieldsTooLarge:     {"MaxPostPreDataLengthExceeded", 400, "Your POST request fields preceding the upload file were too large.", false},
	kind.PostNoForm:             {"PreconditionFailed", 412, msgPrecondition, false},
	kind.MissingSecurityHeader:  {"MissingSecurityHeader", 400, "Your request was missing a required header", false},
}

// Of returns the S3 code, status and message for err.
func Of(err error) Response {
	k := kind.Of(err)
	if k == kind.Unknown {
		switch {
		case errors.Is(err, context.Canceled):
			k = kind.Canceled
		case errors.Is(err, context.DeadlineExceeded):
			k = kind.Timeout
		}
	}
	r, ok := apiErrors[k]
	if !ok {
		r = apiErrors[kind.Unknown]
	}
	// Use status 410, so that clients neither retry nor assume that the object was deleted.
	if errors.Is(err, object.ErrDataLost) {
		r = Response{Code: "ObjectDataLost", Status: http.StatusGone,
			Message: "The object's data was permanently lost with the drives that stored it. Restore the object from a backup, or delete it."}
	}
	if errors.Is(err, object.ErrMetadataFull) {
		r.Message = "A drive that holds metadata is full. Delete objects, or add metadata capacity."
	}
	if code := kms.CodeOf(err); code != "" {
		r.Code, r.useErrorMessage = string(code), true
	}
	if e := (*kind.Error)(nil); r.useErrorMessage && errors.As(err, &e) && e.Message != "" {
		r.Message = e.Message
	}
	return r
}

// NotImplemented returns the error for a documented S3 feature that is not supported.
func NotImplemented(feature string) error {
	return kind.New(kind.NotImplemented, "%s is not implemented yet", feature)
}

// BadArgument returns an InvalidArgument error.
func BadArgument(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, format, args...)
}

// InvalidValue returns an InvalidArgument error that includes the name and value of a
// parameter or header. Do not use it for secrets.
func InvalidValue(name, value, format string, args ...any) error {
	return kind.WithDetails(BadArgument(format, args...), "ArgumentName", name, "ArgumentValue", value)
}

// BadRequest returns an InvalidRequest error.
func BadRequest(format string, args ...any) error {
	return kind.New(kind.InvalidRequest, format, args...)
}

// Standard returns an error of kind k with the default message from apiErrors.
func Standard(k kind.Kind) error { return &kind.Error{Kind: k, Message: apiErrors[k].Message} }
