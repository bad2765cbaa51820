package access

import (
	"errors"
	"fmt"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
)

// Error describes a rejected request. Code and Message follow AWS IAM and STS.
type Error struct {
	Code    string // a Code constant of this package or of package policy
	Message string // shown to the client; must not mention resources that the request did not name
	// Missing is the type of the resource that was not found, such as "user", "group", "policy" or
	// "access key". It is empty for other errors.
	Missing string
}

func (e *Error) Error() string { return "access: " + e.Code + ": " + e.Message }

// Error codes, with their HTTP status.
const (
	CodeAccessDenied         = "AccessDenied"           // 403
	CodeNoSuchEntity         = "NoSuchEntity"           // 404
	CodeAlreadyExists        = "EntityAlreadyExists"    // 409
	CodeDeleteConflict       = "DeleteConflict"         // 409
	CodeLimitExceeded        = "LimitExceeded"          // 409
	CodeInvalidInput         = "InvalidInput"           // 400
	CodeValidation           = "ValidationError"        // 400
	CodeUnmodifiable         = "UnmodifiableEntity"     // 400
	CodeConcurrent           = "ConcurrentModification" // 409
	CodeNoPolicies           = "InvalidParameterValue"  // 400; none of the policies listed in the token exists
	CodeThrottling           = "Throttling"             // 429
	CodeUnavailable          = "ServiceUnavailable"     // 503
	CodeDirectoryFailure     = "IDPCommunicationError"  // 400
	CodePackedPolicyTooLarge = policy.CodePackedPolicyTooLarge
)

// IsNotFound reports whether err has the code CodeNoSuchEntity.
func IsNotFound(err error) bool {
	e, ok := AsError(err)
	return ok && e.Code == CodeNoSuchEntity
}

// AsError returns the Error in err's chain. If the chain contains a *policy.Error or an *oidc.Error
// instead, AsError converts it to an Error.
func AsError(err error) (*Error, bool) {
	if e, ok := errors.AsType[*Error](err); ok {
		return e, true
	}
	if t, ok := oidc.AsError(err); ok {
		if t.Cause != nil {
			return &Error{Code: t.Code, Message: t.Message + " See the server log for details."}, true
		}
		return &Error{Code: t.Code, Message: t.Message}, true
	}
	if p, ok := policy.AsError(err); ok {
		return &Error{Code: p.Code, Message: p.ClientMessage()}, true
	}
	return nil, false
}

func newError(code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func errNotFound(resource, name string) error {
	return &Error{Code: CodeNoSuchEntity, Message: fmt.Sprintf("The %s with name %s cannot be found.", resource, name), Missing: resource}
}

// MsgSecretsRequireTLS is the error message for a request that is rejected because the response
// would expose a new secret key on an unencrypted connection.
const MsgSecretsRequireTLS = "New secret keys are only returned over HTTPS. Use https://. If a proxy terminates TLS in front of this server, specify it with --trusted-proxy. " +
	"To allow plain HTTP, start the server with --secrets-over-http."
