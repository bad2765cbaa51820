package oidc

import (
	"errors"
	"fmt"
)

// Error codes, matching AWS STS.
const (
	CodeInvalidToken = "InvalidIdentityToken"
	CodeExpired      = "ExpiredTokenException"
	CodeRejected     = "IDPRejectedClaim"
	CodeUnreachable  = "IDPCommunicationError"
)

// Error describes why a token was rejected. It contains no part of the token except its issuer,
// audience and timestamps.
type Error struct {
	Code    string // one of the Code constants
	Message string // shown to the client
	Cause   error  // why the provider's keys could not be fetched, if applicable; for operators only
}

func (e *Error) Error() string {
	if e.Cause != nil {
		return fmt.Sprintf("oidc: %s: %s: %v", e.Code, e.Message, e.Cause)
	}
	return "oidc: " + e.Code + ": " + e.Message
}

func (e *Error) Unwrap() error { return e.Cause }

// AsError returns the Error in err's chain.
func AsError(err error) (*Error, bool) {
	return errors.AsType[*Error](err)
}

func newError(code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
