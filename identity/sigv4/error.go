package sigv4

import (
	"holdfast/internal/kind"
)

// Error describes why a request failed authentication or why its body was rejected. It never
// contains a secret or a signature computed by the server. The only header value that it may
// contain is the credential scope.
type Error struct {
	Code    string    // S3 error code for the XML response
	Kind    kind.Kind // the kind that corresponds to Code
	Message string    // for the client; matches AWS where AWS documents it
	Region  string    // the expected region, if the request was signed for the wrong region
	Header  string    // the offending header or query parameter, if any

	err error // underlying error from reading the body
}

func (e *Error) Error() string {
	if e.err != nil {
		return "sigv4: " + e.Message + ": " + e.err.Error()
	}
	return "sigv4: " + e.Message
}

// Unwrap exposes the kind to kind.Of and the cause to errors.Is.
func (e *Error) Unwrap() []error {
	k := &kind.Error{Kind: e.Kind, Message: e.Message}
	if e.err == nil {
		return []error{k}
	}
	return []error{k, e.err}
}

// These error messages match the ones that AWS documents or that its servers return.
const (
	msgSignature     = "The request signature we calculated does not match the signature you provided. Check your key and signing method."
	msgAccessKey     = "The AWS Access Key Id you provided does not exist in our records."
	msgSkewed        = "The difference between the request time and the current time is too large."
	msgNoDate        = "AWS authentication requires a valid Date or x-amz-date header"
	msgNotSigned     = "There were headers present in the request which were not signed"
	msgExpired       = "Request has expired"
	msgNotYet        = "Request is not yet valid"
	msgTwoMechanisms = "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string parameter or the Authorization header should be specified"
	msgSignatureV2   = "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256."
	msgUnsupported   = "Unsupported Authorization Type"
	msgToken         = "The provided token is malformed or otherwise invalid."
	msgTokenExpired  = "The provided token has expired."
	msgMissingQuery  = "Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, X-Amz-Signature, X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters."
	msgQueryAlgo     = "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256 and AWS4-ECDSA-P256-SHA256\""
	msgQueryDate     = "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\""
	msgExpiresNumber = "X-Amz-Expires should be a number"
	msgExpiresSign   = "X-Amz-Expires must be non-negative"
	msgExpiresWeek   = "X-Amz-Expires must be less than a week (in seconds); that is, the given X-Amz-Expires must be less than 604800 seconds"
	msgCredential    = "the Credential is mal-formed; expecting \"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request\"."
	msgExpiresV2     = "Invalid date (should be seconds since epoch): "
	msgMissingV2     = "Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters"
	msgNoSHA256      = "Missing required header for this request: x-amz-content-sha256"
	msgBadSHA256     = "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD, or a valid sha256 value."
	msgSHA256        = "The provided 'x-amz-content-sha256' header does not match what was computed."
	msgLength        = "You must provide the Content-Length HTTP header."
	msgIncomplete    = "The request body terminated unexpectedly"
	msgWrongLength   = "You did not provide the number of bytes specified by the x-amz-decoded-content-length HTTP header"
	msgTrailer       = "The request contained trailing data that was not well-formed or did not conform to our published schema."
	msgTimeout       = "Your socket connection to the server was not read from or written to within the timeout period. Idle connections will be closed."
	msgURI           = "Couldn't parse the specified URI."
)

func accessDenied(msg string) *Error {
	return &Error{Code: "AccessDenied", Kind: kind.AccessDenied, Message: msg}
}

func headerNotSigned(header string) *Error {
	e := accessDenied(msgNotSigned)
	e.Header = header
	return e
}

func signatureMismatch() *Error {
	return &Error{Code: "SignatureDoesNotMatch", Kind: kind.SignatureMismatch, Message: msgSignature}
}

// CodeAndMessage returns the code and message to send to a client. It reports an unknown key as a
// signature mismatch, so that clients cannot probe for valid keys.
func (e *Error) CodeAndMessage() (code, message string) {
	if e.Code == unknownKey().Code {
		e = signatureMismatch()
	}
	return e.Code, e.Message
}

func unknownKey() *Error {
	return &Error{Code: "InvalidAccessKeyId", Kind: kind.InvalidAccessKeyID, Message: msgAccessKey}
}

func timeTooSkewed() *Error {
	return &Error{Code: "RequestTimeTooSkewed", Kind: kind.TimeTooSkewed, Message: msgSkewed}
}

func headerMalformed(detail string) *Error {
	return &Error{
		Code: "AuthorizationHeaderMalformed", Kind: kind.AuthHeaderMalformed,
		Message: "The authorization header is malformed; " + detail, Header: "Authorization",
	}
}

func queryMalformed(msg, arg string) *Error {
	return &Error{Code: "AuthorizationQueryParametersError", Kind: kind.AuthQueryMalformed, Message: msg, Header: arg}
}

func invalidRequest(msg string) *Error {
	return &Error{Code: "InvalidRequest", Kind: kind.InvalidRequest, Message: msg}
}

func invalidArgument(msg, header string) *Error {
	return &Error{Code: "InvalidArgument", Kind: kind.InvalidArgument, Message: msg, Header: header}
}

func invalidURI() *Error {
	return &Error{Code: "InvalidURI", Kind: kind.InvalidURI, Message: msgURI}
}

func missingLength() *Error {
	return &Error{Code: "MissingContentLength", Kind: kind.MissingContentLength, Message: msgLength}
}

func malformedTrailer() *Error {
	return &Error{Code: "MalformedTrailerError", Kind: kind.MalformedTrailer, Message: msgTrailer}
}

func incompleteBody(msg string, err error) *Error {
	return &Error{Code: "IncompleteBody", Kind: kind.IncompleteBody, Message: msg, err: err}
}

func invalidToken() *Error {
	return &Error{Code: "InvalidToken", Kind: kind.InvalidToken, Message: msgToken}
}

func expiredToken() *Error {
	return &Error{Code: "ExpiredToken", Kind: kind.ExpiredToken, Message: msgTokenExpired}
}

// InvalidToken returns the error for a session token that is not authentic or that belongs to
// another access key. It is intended for implementations of Lookup.
func InvalidToken() error { return invalidToken() }

func notImplemented(msg string) *Error {
	return &Error{Code: "NotImplemented", Kind: kind.SignatureNotImplemented, Message: msg}
}
