package admin

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/api/auditing"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/internal/kind"
	"holdfast/seal/kms"
)

// serve runs the handler of an authorized call, and writes the response.
func (c *call) serve(path string) {
	w, r := c.writer, c.request
	if c.route == nil {
		c.rejectUnknownCall(w, path)
		return
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err == nil {
		err = checkParams(query, c.route.params)
	}
	if err != nil {
		writeError(w, http.StatusBadRequest, operations.CodeInvalid, err.Error())
		return
	}
	if c.route.is(returnsSecret) && !c.cfg.CanSendSecrets(r) {
		writeError(w, http.StatusBadRequest, "InvalidRequest", access.MsgSecretsRequireTLS)
		return
	}
	if c.route.mutates() && c.cfg.Audit.RejectsChanges() {
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "Changes are rejected because the audit log cannot be written. Free disk space for the audit log and retry the command.")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), CallTimeout)
	defer cancel()
	e := auditing.EntryFromContext(ctx)
	e.Changes, e.Request = c.route.mutates(), loggableParams(query)
	if c.route.is(streaming) {
		ctx = r.Context()
	}
	result, err := c.route.handle(ctx, c, query)
	if c.route.mutates() {
		c.logCall(path, query, result, err)
	}
	switch {
	case err != nil:
		status, code, message := errorResponse(err)
		writeError(w, status, code, message)
	case c.route.is(asynchronous):
		writeJSON(w, http.StatusAccepted, result)
	case !c.route.is(streaming):
		writeJSON(w, http.StatusOK, result)
	}
}

func (s *Server) rejectUnknownCall(w http.ResponseWriter, path string) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if _, ok := s.routes[method+" "+path]; ok {
			w.Header().Set("Allow", method)
			writeError(w, http.StatusMethodNotAllowed, "MethodNotAllowed", path+" requires method "+method+".")
			return
		}
	}
	writeError(w, http.StatusNotFound, "NotFound", "The admin call "+strconv.Quote(path)+" does not exist in this version.")
}

// checkParams rejects unknown and duplicate query parameters. It ignores the X-Amz-* parameters of
// a presigned request.
func checkParams(q url.Values, allowed []string) error {
	for name, values := range q {
		if strings.HasPrefix(name, "X-Amz-") {
			continue
		}
		switch {
		case !slices.Contains(allowed, name):
			return errors.New("unknown argument " + strconv.Quote(name))
		case len(values) > 1:
			return errors.New("argument " + strconv.Quote(name) + " is specified more than once")
		}
	}
	return nil
}

// logCall logs a mutating call with its caller, arguments and result.
func (c *call) logCall(path string, q url.Values, result any, err error) {
	attrs := []slog.Attr{slog.String("call", path), slog.String("user", c.identity.AccessKey), slog.String("peer", c.request.RemoteAddr)}
	for name, value := range loggableParams(q) {
		attrs = append(attrs, slog.String(name, value))
	}
	if change, ok := result.(operations.Change); ok && err == nil {
		attrs = append(attrs, slog.Bool("changed", change.Changed), slog.String("id", change.ID), slog.String("state", change.State))
	}
	if err != nil {
		c.cfg.Logger.LogAttrs(c.request.Context(), slog.LevelWarn, "admin call failed", append(attrs, slog.Any("error", err))...)
		return
	}
	c.cfg.Logger.LogAttrs(c.request.Context(), slog.LevelInfo, "admin call succeeded", attrs...)
}

// errorResponse maps err to an HTTP status, error code and message.
func errorResponse(err error) (status int, code, message string) {
	var r *operations.RejectedError
	if errors.As(err, &r) {
		switch r.Code {
		case operations.CodeInvalid, operations.CodeAmbiguous:
			return http.StatusBadRequest, r.Code, r.Reason
		case operations.CodeUnknownDrive, operations.CodeUnknownNode:
			return http.StatusNotFound, r.Code, r.Reason
		case operations.CodeUnsupported:
			return http.StatusNotImplemented, r.Code, r.Reason
		}
		return http.StatusConflict, r.Code, r.Reason
	}
	if e, ok := access.AsError(err); ok {
		return accessErrorResponse(e)
	}
	if code := kms.CodeOf(err); code == kms.NotFound {
		return http.StatusNotFound, string(code), err.Error()
	} else if code != "" {
		return http.StatusConflict, string(code), err.Error()
	}
	switch kind.Of(err) {
	case kind.Conflict:
		return http.StatusConflict, "AlreadyExists", err.Error()
	case kind.NoSuchBucket:
		return http.StatusNotFound, "NoSuchBucket", err.Error()
	case kind.NotFound:
		return http.StatusNotFound, "NotFound", err.Error()
	case kind.InvalidArgument:
		return http.StatusBadRequest, operations.CodeInvalid, err.Error()
	case kind.Unavailable, kind.NotLeader, kind.Timeout, kind.Canceled, kind.Full:
		return http.StatusServiceUnavailable, "ServiceUnavailable",
			"The cluster is temporarily unavailable. The operation may or may not have been applied, and is safe to retry: " + err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return http.StatusServiceUnavailable, "ServiceUnavailable", "The request timed out. The operation may or may not have been applied, and is safe to retry."
	}
	return http.StatusInternalServerError, "InternalError", err.Error()
}
