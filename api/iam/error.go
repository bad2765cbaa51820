package iam

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"holdfast/api/auditing"
	"holdfast/identity/access"
	"holdfast/identity/oidc"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
)

// Error codes that are not defined in package access.
const (
	codeAccessDenied     = access.CodeAccessDenied
	codeInvalidAction    = "InvalidAction"
	codeInvalidParameter = "InvalidParameterValue"
	codeMalformedQuery   = "MalformedQueryString"
	codeMissingToken     = "MissingAuthenticationToken"
	codeNotImplemented   = "NotImplemented"
	codeRequestTooLarge  = "RequestEntityTooLarge"
	codeServiceFailure   = "ServiceFailure"
	codeUnavailable      = access.CodeUnavailable
	codeMissingParameter = "MissingParameter"
	codeBadSignature     = "SignatureDoesNotMatch"
)

func newAPIError(code, format string, args ...any) error {
	return &access.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// statusByCode maps error codes to HTTP statuses. Unlisted codes map to 400.
var statusByCode = map[string]int{
	access.CodeNoSuchEntity: 404, access.CodeAlreadyExists: 409, access.CodeDeleteConflict: 409, access.CodeLimitExceeded: 409, access.CodeConcurrent: 409,
	codeAccessDenied: 403, codeMissingToken: 403, codeBadSignature: 403, "ExpiredToken": 403, "RequestTimeTooSkewed": 403, "InvalidToken": 403,
	oidc.CodeRejected: 403, codeNotImplemented: 501, codeServiceFailure: 500, codeUnavailable: 503, codeRequestTooLarge: 413, access.CodeThrottling: 429,
}

// writeError writes the error response for err.
func (s *Server) writeError(w http.ResponseWriter, c *call, err error) {
	code, message := codeServiceFailure, "The request processing has failed because of an unknown error, exception or failure."
	if e, ok := access.AsError(err); ok {
		code, message = e.Code, e.Message
	} else if signature, ok := errors.AsType[*sigv4.Error](err); ok {
		code, message = signature.CodeAndMessage()
	} else {
		switch kind.Of(err) {
		case kind.Unavailable, kind.NotLeader, kind.Timeout, kind.Canceled, kind.Full:
			code, message = codeUnavailable, "The request has failed due to a temporary failure of the server. It may be sent again."
		}
		s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, "IAM request failed on a metadata read or update: check the metadata groups with \"holdfast admin status\"",
			slog.String("action", c.action), slog.String("request", c.out.requestID), slog.Any("error", err))
	}
	auditing.EntryFromContext(c.ctx).Error = code
	c.out.sendError(w, c.service, cmp.Or(statusByCode[code], http.StatusBadRequest), code, message)
}
