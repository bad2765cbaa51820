package s3

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"holdfast/api/s3/s3xml"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/seal/kms"
)

// apiError is the S3 representation of an error kind. If useErrorMessage is set, the error's own
// message is sent and message is only a fallback.
type apiError struct {
	code            string
	status          int
	message         string
	useErrorMessage bool
}

// statusClientClosed is logged when the client disconnects before the response. It is never sent.
const statusClientClosed = 499

const (
	msgPrecondition = "At least one of the pre-conditions you specified did not hold"
	msgInternal     = "We encountered an internal error. Please try again."
	// msgUnavailable replaces the AWS message, which asks clients to reduce their request rate. The
	// usual cause here is an unreachable node or drive.
	msgUnavailable = "The cluster cannot serve this request now because it is overloaded or required nodes or drives are unreachable. Please try again."
	msgPartSSEC    = "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
)

// apiErrors is the only mapping from error kinds to HTTP responses. The messages match those of AWS
// where AWS has the same error.
var apiErrors = map[kind.Kind]apiError{
	kind.Unknown:        {code: "InternalError", status: 500, message: msgInternal},
	kind.Unavailable:    {code: "SlowDown", status: 503, message: msgUnavailable},
	kind.NotLeader:      {code: "SlowDown", status: 503, message: msgUnavailable},
	kind.NotImplemented: {code: "NotImplemented", status: 501, message: "A header you provided implies functionality that is not implemented.", useErrorMessage: true},
	kind.Timeout:        {code: "ServiceUnavailable", status: 503, message: "The request did not finish in time; it may or may not have taken effect."},
	kind.Full:           {code: "InsufficientStorage", status: 507, message: "There is not enough free space for this request."},
	kind.Corrupt:        {code: "InternalError", status: 500, message: msgInternal},
	kind.NotFound:       {code: "InternalError", status: 500, message: msgInternal},
	kind.Conflict:       {code: "OperationAborted", status: 409, message: "A conflicting conditional operation is currently in progress against this resource. Please try again."},
	kind.Exists:         {code: "EntityAlreadyExists", status: 409, message: "The resource already exists."},
	kind.Canceled:       {code: "ClientClosedRequest", status: statusClientClosed, message: "The client closed the connection."},

	kind.NoSuchBucket:        {code: "NoSuchBucket", status: 404, message: "The specified bucket does not exist"},
	kind.BucketExists:        {code: "BucketAlreadyExists", status: 409, message: "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again."},
	kind.BucketOwnedByYou:    {code: "BucketAlreadyOwnedByYou", status: 409, message: "Your previous request to create the named bucket succeeded and you already own it."},
	kind.BucketNotEmpty:      {code: "BucketNotEmpty", status: 409, message: "The bucket you tried to delete is not empty"},
	kind.InvalidBucketName:   {code: "InvalidBucketName", status: 400, message: "The specified bucket is not valid."},
	kind.NoSuchKey:           {code: "NoSuchKey", status: 404, message: "The specified key does not exist."},
	kind.NoSuchVersion:       {code: "NoSuchVersion", status: 404, message: "The specified version does not exist."},
	kind.NoSuchUpload:        {code: "NoSuchUpload", status: 404, message: "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed."},
	kind.KeyTooLong:          {code: "KeyTooLongError", status: 400, message: "Your key is too long"},
	kind.InvalidArgument:     {code: "InvalidArgument", status: 400, message: "Invalid Argument", useErrorMessage: true},
	kind.InvalidRequest:      {code: "InvalidRequest", status: 400, message: "Invalid Request", useErrorMessage: true},
	kind.PreconditionFailed:  {code: "PreconditionFailed", status: 412, message: msgPrecondition},
	kind.NotModified:         {code: "NotModified", status: 304},
	kind.InvalidRange:        {code: "InvalidRange", status: 416, message: "The requested range is not satisfiable"},
	kind.InvalidPart:         {code: "InvalidPart", status: 400, message: "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.", useErrorMessage: true},
	kind.InvalidPartOrder:    {code: "InvalidPartOrder", status: 400, message: "The list of parts was not in ascending order. Parts must be ordered by part number."},
	kind.EntityTooSmall:      {code: "EntityTooSmall", status: 400, message: "Your proposed upload is smaller than the minimum allowed size"},
	kind.EntityTooLarge:      {code: "EntityTooLarge", status: 400, message: "Your proposed upload exceeds the maximum allowed size"},
	kind.IncompleteBody:      {code: "IncompleteBody", status: 400, message: "You did not provide the number of bytes specified by the Content-Length HTTP header.", useErrorMessage: true},
	kind.BadDigest:           {code: "BadDigest", status: 400, message: "The Content-MD5 or checksum value that you specified did not match what the server received.", useErrorMessage: true},
	kind.InvalidDigest:       {code: "InvalidDigest", status: 400, message: "The Content-MD5 you specified was invalid."},
	kind.ContentSHA256:       {code: "XAmzContentSHA256Mismatch", status: 400, message: "The provided 'x-amz-content-sha256' header does not match what was computed."},
	kind.SignatureMismatch:   {code: "SignatureDoesNotMatch", status: 403, message: msgSignature},
	kind.AccessDenied:        {code: "AccessDenied", status: 403, message: "Access Denied", useErrorMessage: true},
	kind.MetadataTooLarge:    {code: "MetadataTooLarge", status: 400, message: "Your metadata headers exceed the maximum allowed metadata size"},
	kind.ConditionalConflict: {code: "ConditionalRequestConflict", status: 409, message: "The conditional request cannot succeed due to a conflicting operation against this resource."},
	kind.InvalidPartNumber:   {code: "InvalidPartNumber", status: 416, message: "The requested partnumber is not satisfiable"},
	kind.MalformedTrailer:    {code: "MalformedTrailerError", status: 400, message: "The request contained trailing data that was not well-formed or did not conform to our published schema.", useErrorMessage: true},
	kind.TooManyBuckets:      {code: "TooManyBuckets", status: 400, message: "You have attempted to create more buckets than allowed"},
	kind.MethodNotAllowed:    {code: "MethodNotAllowed", status: 405, message: "The specified method is not allowed against this resource."},
	kind.NoSuchKeyCondition:  {code: "NoSuchKey", status: 404, message: "The specified key does not exist."},

	// An unknown access key gets the same response as a bad signature, so that clients cannot probe
	// which keys exist. The server log distinguishes the two cases.
	kind.InvalidAccessKeyID:      {code: "SignatureDoesNotMatch", status: 403, message: msgSignature},
	kind.TimeTooSkewed:           {code: "RequestTimeTooSkewed", status: 403, message: "The difference between the request time and the current time is too large."},
	kind.AuthHeaderMalformed:     {code: "AuthorizationHeaderMalformed", status: 400, message: "The authorization header that you provided is not valid.", useErrorMessage: true},
	kind.AuthQueryMalformed:      {code: "AuthorizationQueryParametersError", status: 400, message: "The authorization query parameters that you provided are not valid.", useErrorMessage: true},
	kind.InvalidToken:            {code: "InvalidToken", status: 400, message: "The provided token is malformed or otherwise invalid."},
	kind.ExpiredToken:            {code: "ExpiredToken", status: 400, message: "The provided token has expired."},
	kind.SignatureNotImplemented: {code: "NotImplemented", status: 501, message: "This form of signature is not implemented.", useErrorMessage: true},

	kind.SSECAlgorithm:         {code: "InvalidEncryptionAlgorithmError", status: 400, message: "The Encryption request you specified is not valid. Supported value: AES256."},
	kind.SSECAlgorithmMissing:  {code: "InvalidArgument", status: 400, message: "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm."},
	kind.SSECKeyMissing:        {code: "InvalidArgument", status: 400, message: "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key."},
	kind.SSECMD5Missing:        {code: "InvalidArgument", status: 400, message: "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key."},
	kind.SSECKeyInvalid:        {code: "InvalidArgument", status: 400, message: "The secret key was invalid for the specified algorithm.", useErrorMessage: true},
	kind.SSECMD5Mismatch:       {code: "InvalidArgument", status: 400, message: "The calculated MD5 hash of the key did not match the hash that was provided."},
	kind.SSECWrongKey:          {code: "AccessDenied", status: 403, message: "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key."},
	kind.SSECRequired:          {code: "InvalidRequest", status: 400, message: "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object."},
	kind.SSECNotApplicable:     {code: "InvalidRequest", status: 400, message: "The encryption parameters are not applicable to this object."},
	kind.SSECIncompatible:      {code: "InvalidArgument", status: 400, message: "Server Side Encryption with Customer provided key is incompatible with the encryption method specified"},
	kind.SSECPartRequired:      {code: "InvalidRequest", status: 400, message: msgPartSSEC},
	kind.SSECPartMismatch:      {code: "InvalidRequest", status: 400, message: "The provided encryption parameters did not match the ones used originally."},
	kind.SSECInsecure:          {code: "InvalidRequest", status: 400, message: "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection."},
	kind.SSECBlocked:           {code: "AccessDenied", status: 403, message: "This bucket blocks uploads with Server Side Encryption with Customer provided keys (SSE-C)."},
	kind.SSECMisspelledHeaders: {code: "InvalidArgument", status: 400, message: "The SSE-C headers of a copy source must start with x-amz-copy-source-server-side-encryption-customer-.", useErrorMessage: true},

	kind.MalformedXML:         {code: "MalformedXML", status: 400, message: "The XML you provided was not well-formed or did not validate against our published schema", useErrorMessage: true},
	kind.InvalidURI:           {code: "InvalidURI", status: 400, message: "Couldn't parse the specified URI."},
	kind.MissingContentLength: {code: "MissingContentLength", status: 411, message: "You must provide the Content-Length HTTP header."},
	kind.InvalidLocation:      {code: "InvalidLocationConstraint", status: 400, message: "The specified location-constraint is not valid"},
	kind.InvalidTag:           {code: "InvalidTag", status: 400, message: "The tag provided was not a valid tag.", useErrorMessage: true},
	kind.ACLNotSupported:      {code: "AccessControlListNotSupported", status: 400, message: "The bucket does not allow ACLs"},
	kind.BucketACLNotAllowed:  {code: "InvalidBucketAclWithObjectOwnership", status: 400, message: "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting"},
	kind.RequestTimeout:       {code: "RequestTimeout", status: 400, message: "Your socket connection to the server was not read from or written to within the timeout period. Idle connections will be closed."},
	kind.InvalidStorageClass:  {code: "InvalidStorageClass", status: 400, message: "The storage class you specified is not valid"},
	kind.PreflightForbidden:   {code: "AccessForbidden", status: 403, message: "CORSResponse: CORS is not enabled for this bucket.", useErrorMessage: true},
	kind.HeadersTooLarge:      {code: "RequestHeaderSectionTooLarge", status: 400, message: "Your request header and query parameters used to make the request exceed the maximum allowed size."},

	kind.InvalidBucketOwner: {code: "InvalidBucketOwnerAWSAccountID", status: 400, message: "The value of the expected bucket owner parameter must be an AWS Account ID", useErrorMessage: true},

	kind.MalformedACL:           {code: "MalformedACLError", status: 400, message: "The XML you provided was not well-formed or did not validate against our published schema"},
	kind.BadRequest:             {code: "BadRequest", status: 400, message: "Bad Request", useErrorMessage: true},
	kind.InvalidRetentionPeriod: {code: "InvalidRetentionPeriod", status: 400, message: "Default retention period must be a positive integer value.", useErrorMessage: true},
	kind.InvalidBucketState:     {code: "InvalidBucketState", status: 409, message: "The request is not valid with the current state of the bucket.", useErrorMessage: true},
	kind.UnresolvableGrant:      {code: "UnresolvableGrantByEmailAddress", status: 400, message: "The email address you provided does not match any account on record."},
	kind.NoCORS:                 {code: "NoSuchCORSConfiguration", status: 404, message: "The CORS configuration does not exist"},
	kind.NoTagSet:               {code: "NoSuchTagSet", status: 404, message: "The TagSet does not exist"},
	kind.NoLifecycle:            {code: "NoSuchLifecycleConfiguration", status: 404, message: "The lifecycle configuration does not exist"},
	kind.NoBucketLock:           {code: "ObjectLockConfigurationNotFoundError", status: 404, message: "Object Lock configuration does not exist for this bucket"},
	kind.NoObjectLock:           {code: "NoSuchObjectLockConfiguration", status: 404, message: "The specified object does not have a ObjectLock configuration"},
	kind.NoOwnershipControls:    {code: "OwnershipControlsNotFoundError", status: 404, message: "The bucket ownership controls were not found"},
	kind.NoPublicAccessBlock:    {code: "NoSuchPublicAccessBlockConfiguration", status: 404, message: "The public access block configuration was not found"},
	kind.NoBucketEncryption:     {code: "ServerSideEncryptionConfigurationNotFoundError", status: 404, message: "The server side encryption configuration was not found"},
	kind.NoReplication:          {code: "ReplicationConfigurationNotFoundError", status: 404, message: "The replication configuration was not found"},
	kind.NoBucketPolicy:         {code: "NoSuchBucketPolicy", status: 404, message: "The bucket policy does not exist"},
	kind.Importing:              {code: "ServiceUnavailable", status: 503, message: "This bucket is being imported from another store. Write to that store until \"holdfast admin import switch\" has finished."},
	kind.InvalidLogTarget:       {code: "InvalidTargetBucketForLogging", status: 400, message: "The target bucket for logging does not exist", useErrorMessage: true},
	kind.NoWebsite:              {code: "NoSuchWebsiteConfiguration", status: 404, message: "The specified bucket does not have a website configuration"},
	kind.QuotaExceeded:          {code: "QuotaExceeded", status: 403, message: "The request would exceed the bucket quota."},
	kind.MalformedPolicy:        {code: "MalformedPolicy", status: 400, message: "Policy has invalid resource", useErrorMessage: true},
	kind.IllegalVersioning:      {code: "IllegalVersioningConfigurationException", status: 400, message: "The Versioning element must be specified"},
	kind.UnexpectedContent:      {code: "UnexpectedContent", status: 400, message: "This request does not support content"},
	kind.InvalidPolicyDocument:  {code: "InvalidPolicyDocument", status: 400, message: "The content of the form does not meet the conditions specified in the policy document.", useErrorMessage: true},
	kind.MalformedPost:          {code: "MalformedPOSTRequest", status: 400, message: "The body of your POST request is not well-formed multipart/form-data.", useErrorMessage: true},
	kind.PostFileCount:          {code: "IncorrectNumberOfFilesInPostRequest", status: 400, message: "POST requires exactly one file upload per request."},
	kind.PostFieldsTooLarge:     {code: "MaxPostPreDataLengthExceeded", status: 400, message: "Your POST request fields preceding the upload file were too large."},
	kind.PostNoForm:             {code: "PreconditionFailed", status: 412, message: msgPrecondition},
	kind.MissingSecurityHeader:  {code: "MissingSecurityHeader", status: 400, message: "Your request was missing a required header"},
}

const msgSignature = "The request signature we calculated does not match the signature you provided. Check your key and signing method."

// toAPIError returns the S3 code, status and message for err.
func toAPIError(err error) apiError {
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
		r = apiError{code: "ObjectDataLost", status: http.StatusGone, message: "The object's data was permanently lost with the drives that stored it. Restore the object from a backup, or delete it."}
	}
	if errors.Is(err, object.ErrMetadataFull) {
		r.message = "A drive that holds metadata is full. Delete objects, or add metadata capacity."
	}
	if code := kms.CodeOf(err); code != "" {
		r.code, r.useErrorMessage = string(code), true
	}
	if e := (*kind.Error)(nil); r.useErrorMessage && errors.As(err, &e) && e.Message != "" {
		r.message = e.Message
	}
	return r
}

// sendError writes an error response. If the response has already started, it aborts the connection
// so that the client sees a truncated body.
func (c *call) sendError(err error) {
	r := toAPIError(err)
	if c.w.writeErr != nil || c.ctx.Err() != nil && r.status >= http.StatusInternalServerError {
		// Report the disconnect instead of the engine's error. A stalled request body also cancels
		// the context, but never reaches this branch because it causes a 4xx error, which the
		// client can still read.
		err = kind.Wrap(kind.Canceled, err, "client disconnected")
		r = toAPIError(err)
	}
	c.err = err
	if c.w.started || r.status == statusClientClosed {
		c.w.status = abortedStatus(c.w, r)
		panic(http.ErrAbortHandler)
	}
	if r.status == http.StatusNotModified { // keep the ETag and other validators that the handler set
		c.w.WriteHeader(r.status)
		return
	}
	c.w.dropObjectHeaders()
	for _, o := range c.errorHeaders {
		c.w.Header()[o.header] = []string{o.value}
	}
	switch r.status {
	case http.StatusServiceUnavailable:
		c.w.Header()["Retry-After"] = []string{"1"}
	case http.StatusMethodNotAllowed:
		c.w.Header()["Allow"] = []string{c.allowHeader()}
	case http.StatusNotFound: // AWS omits this header, but some clients use it to rule out a delete marker
		if r.code == "NoSuchKey" && len(c.errorHeaders) == 0 && (c.route.op == "HeadObject" || c.route.op == "GetObject") {
			c.w.Header()["x-amz-delete-marker"] = []string{"false"}
		}
	}
	c.sendEncoded(r.status, c.encodeError(r, err))
}

// encodeError returns the XML body of an error response.
func (c *call) encodeError(apiErr apiError, err error) *xmlio.Writer {
	doc := c.errorDocument(apiErr, err)
	return doc.Encode(func(x *xmlio.Writer) { c.writeErrorDetails(x, err) })
}

func (c *call) errorDocument(apiErr apiError, err error) s3xml.Error {
	doc := s3xml.Error{Code: apiErr.code, Message: apiErr.message, Resource: c.r.URL.Path, RequestID: c.id, HostID: hostID}
	if e := (*sigv4.Error)(nil); errors.As(err, &e) {
		doc.Region = e.Region
	}
	return doc
}

// allowHeader returns the value of the Allow header for a 405 response. That status is sent when a
// request addresses a delete marker by version ID or matches no operation.
func (c *call) allowHeader() string {
	if c.route != c.s.router.unknown {
		return del
	}
	return c.s.router.allowedMethods(c)
}

// abortedStatus returns the status to log for an aborted response.
func abortedStatus(w *response, apiErr apiError) int {
	if w.started {
		return w.status
	}
	return apiErr.status
}

// notImplemented returns the error for a documented S3 feature that is not supported.
func notImplemented(feature string) error {
	return kind.New(kind.NotImplemented, "%s is not implemented yet", feature)
}

func badArgument(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, format, args...)
}

func badRequest(format string, args ...any) error {
	return kind.New(kind.InvalidRequest, format, args...)
}

// standardError returns an error of kind k with the default message from apiErrors.
func standardError(k kind.Kind) error { return &kind.Error{Kind: k, Message: apiErrors[k].message} }

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
