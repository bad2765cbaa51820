package admin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/api/auditing"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/internal/kind"
)

// call describes one endpoint of the API.
type call struct {
	handle func(ctx context.Context, q url.Values) (any, error)
	// stream is set instead of handle if the endpoint writes its own response, without a time limit.
	// It may return an error only before it has started the response.
	stream func(w http.ResponseWriter, r *http.Request, q url.Values) error
	// params lists the accepted query parameters. Others are rejected so that a misspelled
	// parameter is not silently ignored.
	params  []string
	mutates bool // mutating calls are logged
	// parseBody parses the request body. It is nil if the endpoint takes no body. Its errors must
	// not quote the body, which can contain secrets. (Secrets are sent in the body because query
	// parameters are logged.)
	parseBody     func(text []byte) (any, error)
	status        int  // HTTP status on success; 0 means 200
	returnsSecret bool // the response contains a new secret key
}

// operatorCalls returns the endpoints that manage drives, nodes and background tasks.
func operatorCalls(o Operator) map[string]call {
	return map[string]call{
		"GET status": {handle: func(ctx context.Context, _ url.Values) (any, error) { return o.Status(ctx), nil }},

		"GET upgrade": {handle: func(ctx context.Context, _ url.Values) (any, error) { return o.UpgradeStatus(ctx), nil }},
		"POST upgrade/finish": mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return o.FinishUpgrade(ctx)
		}),

		// Each GET endpoint previews the effect of the POST endpoint with the same path.
		"GET drives/add": {params: []string{"node", "path"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			return o.Locate(ctx, q.Get("node"), q.Get("path"))
		}},
		"GET drives/drain": {params: []string{"drive"}, handle: func(ctx context.Context, q url.Values) (any, error) { return o.PlanDrain(ctx, q.Get("drive"), "") }},
		"GET nodes/drain":  {params: []string{"node"}, handle: func(ctx context.Context, q url.Values) (any, error) { return o.PlanDrain(ctx, "", q.Get("node")) }},
		"GET scheme/set":   {params: []string{"scheme"}, handle: func(ctx context.Context, q url.Values) (any, error) { return o.PlanScheme(ctx, q.Get("scheme")) }},

		"POST drives/add": mutatingCall([]string{"node", "path"}, func(ctx context.Context, q url.Values) (any, error) {
			return o.AddDrive(ctx, q.Get("node"), q.Get("path"))
		}),
		"POST drives/drain":   driveOrNodeCall("drive", o.DrainDrive),
		"POST drives/undrain": driveOrNodeCall("drive", o.UndrainDrive),
		"POST drives/remove":  removeCall("drive", o.RemoveDrive),
		"POST drives/lose":    removeWithDataLossCall("drive", o.RemoveDriveWithDataLoss),
		"POST nodes/drain":    driveOrNodeCall("node", o.DrainNode),
		"POST nodes/undrain":  driveOrNodeCall("node", o.UndrainNode),
		"POST nodes/remove":   removeCall("node", o.RemoveNode),
		"POST nodes/lose":     removeWithDataLossCall("node", o.RemoveNodeWithDataLoss),

		"POST scheme/set": mutatingCall([]string{"scheme", "allow_weaker"}, func(ctx context.Context, q url.Values) (any, error) {
			allowWeaker, err := boolParam(q, "allow_weaker")
			if err != nil {
				return nil, err
			}
			// Only root may allow a weaker scheme, because it increases the risk of data loss.
			root := callerFromContext(ctx).root
			plan, err := o.SetScheme(ctx, q.Get("scheme"), allowWeaker && root)
			if r, ok := errors.AsType[*operations.RejectedError](err); ok && r.Code == operations.CodeLowerTolerance && !root {
				return nil, &access.Error{Code: access.CodeAccessDenied, Message: "A scheme that tolerates fewer failures requires the server's root credentials."}
			}
			return plan, err
		}),
		"POST scheme/width": mutatingCall([]string{"width"}, func(ctx context.Context, q url.Values) (any, error) {
			width := q.Get("width")
			if width != "full" && width != "by-size" {
				return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "width must be by-size or full, got " + strconv.Quote(width)}
			}
			return o.SetFullWidth(ctx, width == "full")
		}),

		"POST rebalance/pause": mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) { return o.PauseRebalance(ctx) }),
		"POST rebalance/resume": mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return o.ResumeRebalance(ctx)
		}),
		"POST rebalance/kick": mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return map[string]bool{"kicked": true}, o.TriggerRebalance(ctx)
		}),
		"POST rebalance/rate": rateCall(o.SetRebalanceRate),
		"POST repair/rate":    rateCall(o.SetRepairRate),
		"POST repair/after": mutatingCall([]string{"seconds"}, func(ctx context.Context, q url.Values) (any, error) {
			n, err := nonNegativeParam(q, "seconds")
			if err != nil {
				return nil, err
			}
			return o.SetRepairAfter(ctx, time.Duration(min(n, maxSeconds))*time.Second)
		}),
		"POST scrub/rate":   rateCall(o.SetScrubRate),
		"POST scrub/pause":  mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) { return o.SetScrubPaused(ctx, true) }),
		"POST scrub/resume": mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) { return o.SetScrubPaused(ctx, false) }),
		"POST scrub":        scrubCall(o.StartScrub),
	}
}

// rateCall returns a call that passes its bytes_per_second parameter to set.
func rateCall(set func(context.Context, int64) (operations.Settings, error)) call {
	return mutatingCall([]string{"bytes_per_second"}, func(ctx context.Context, q url.Values) (any, error) {
		n, err := nonNegativeParam(q, "bytes_per_second")
		if err != nil {
			return nil, err
		}
		return set(ctx, n)
	})
}

// maxSeconds is the upper limit for parameters that hold a number of seconds. It prevents overflow
// in the conversion to time.Duration.
const maxSeconds = 1 << 33

func mutatingCall(params []string, handle func(context.Context, url.Values) (any, error)) call {
	return call{handle: handle, params: params, mutates: true}
}

// withSecretResponse marks c as an endpoint whose response contains a new secret key.
func withSecretResponse(c call) call {
	c.returnsSecret = true
	return c
}

func driveOrNodeCall(param string, apply func(context.Context, string) (operations.Change, error)) call {
	return mutatingCall([]string{param}, func(ctx context.Context, q url.Values) (any, error) { return apply(ctx, q.Get(param)) })
}

func removeCall(param string, remove func(context.Context, string, bool) (operations.Change, error)) call {
	return mutatingCall([]string{param, "force"}, func(ctx context.Context, q url.Values) (any, error) {
		force, err := boolParam(q, "force")
		if err != nil {
			return nil, err
		}
		return remove(ctx, q.Get(param), force)
	})
}

func removeWithDataLossCall(param string, remove func(ctx context.Context, name, cluster string) (operations.Change, error)) call {
	return mutatingCall([]string{param, "cluster"}, func(ctx context.Context, q url.Values) (any, error) {
		return remove(ctx, q.Get(param), q.Get("cluster"))
	})
}

// scrubCall returns the endpoint that starts a scrub. The endpoint responds with 202 without
// waiting for the scrub to finish.
func scrubCall(startScrub func(ctx context.Context, deep bool) (operations.StartResult, error)) call {
	c := mutatingCall([]string{"deep"}, func(ctx context.Context, q url.Values) (any, error) {
		deep, err := boolParam(q, "deep")
		if err != nil {
			return nil, err
		}
		s, err := startScrub(ctx, deep)
		return struct {
			Scrub string `json:"scrub"`
			operations.StartResult
		}{"under way", s}, err
	})
	c.status = http.StatusAccepted
	return c
}

func nonNegativeParam(q url.Values, name string) (int64, error) {
	n, err := strconv.ParseInt(q.Get(name), 10, 64)
	if err != nil || n < 0 {
		return 0, &operations.RejectedError{Code: operations.CodeInvalid, Reason: name + " must be a non-negative integer"}
	}
	return n, nil
}

func boolParam(q url.Values, name string) (bool, error) {
	if !q.Has(name) {
		return false, nil
	}
	b, err := strconv.ParseBool(q.Get(name))
	if err != nil {
		return false, &operations.RejectedError{Code: operations.CodeInvalid, Reason: name + " must be true or false"}
	}
	return b, nil
}

// serve looks up the requested endpoint and runs its handler on behalf of an authenticated user.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, user string) {
	route := strings.TrimPrefix(r.URL.Path, Prefix)
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	c, ok := s.calls[method+" "+route]
	if !ok {
		s.rejectUnknownCall(w, route)
		return
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err == nil {
		err = checkParams(query, c.params)
	}
	if err != nil {
		writeError(w, http.StatusBadRequest, operations.CodeInvalid, err.Error())
		return
	}
	if c.returnsSecret && !s.cfg.CanSendSecrets(r) {
		writeError(w, http.StatusBadRequest, "InvalidRequest", access.MsgSecretsRequireTLS)
		return
	}
	if c.mutates && s.cfg.Audit.RejectsChanges() {
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "Changes are rejected because the audit log cannot be written. Free disk space for the audit log and retry the command.")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	e := auditing.EntryFromContext(ctx)
	e.Changes, e.Request = c.mutates, loggableParams(query)
	var result any
	if c.stream == nil {
		result, err = c.handle(ctx, query)
	} else if err = c.stream(w, r, query); err == nil {
		return
	}
	if c.mutates {
		s.logCall(r, route, user, query, result, err)
	}
	if err != nil {
		status, code, message := errorResponse(err)
		writeError(w, status, code, message)
		return
	}
	c.status = cmp.Or(c.status, http.StatusOK)
	writeJSON(w, c.status, result)
}

func (s *Server) rejectUnknownCall(w http.ResponseWriter, route string) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if _, ok := s.calls[method+" "+route]; ok {
			w.Header().Set("Allow", method)
			writeError(w, http.StatusMethodNotAllowed, "MethodNotAllowed", route+" requires method "+method+".")
			return
		}
	}
	writeError(w, http.StatusNotFound, "NotFound", "The admin call "+strconv.Quote(route)+" does not exist in this version.")
}

// checkParams rejects unknown and duplicate query parameters. It ignores the X-Amz-* parameters of
// a presigned request.
func checkParams(q url.Values, allowed []string) error {
	for name, values := range q {
		if strings.HasPrefix(name, "X-Amz-") {
			continue
		}
		known := false
		for _, t := range allowed {
			known = known || t == name
		}
		switch {
		case !known:
			return errors.New("unknown argument " + strconv.Quote(name))
		case len(values) > 1:
			return errors.New("argument " + strconv.Quote(name) + " is specified more than once")
		}
	}
	return nil
}

// logCall logs a mutating call with its caller, arguments and result.
func (s *Server) logCall(r *http.Request, route, user string, q url.Values, result any, err error) {
	attrs := []slog.Attr{slog.String("call", route), slog.String("user", user), slog.String("peer", r.RemoteAddr)}
	for name, value := range loggableParams(q) {
		attrs = append(attrs, slog.String(name, value))
	}
	if c, ok := result.(operations.Change); ok && err == nil {
		attrs = append(attrs, slog.Bool("changed", c.Changed), slog.String("id", c.ID), slog.String("state", c.State))
	}
	if err != nil {
		s.cfg.Logger.LogAttrs(r.Context(), slog.LevelWarn, "admin call failed", append(attrs, slog.Any("error", err))...)
		return
	}
	s.cfg.Logger.LogAttrs(r.Context(), slog.LevelInfo, "admin call succeeded", attrs...)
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
	if status, code, message, ok := kmsErrorResponse(err); ok {
		return status, code, message
	}
	switch kind.Of(err) {
	case kind.NoSuchBucket:
		return http.StatusNotFound, "NoSuchBucket", err.Error()
	case kind.NotFound:
		return http.StatusNotFound, "NotFound", err.Error()
	case kind.InvalidArgument:
		return http.StatusBadRequest, operations.CodeInvalid, err.Error()
	case kind.Unavailable, kind.NotLeader, kind.Timeout, kind.Canceled, kind.Full:
		return http.StatusServiceUnavailable, "ServiceUnavailable", "The cluster is temporarily unavailable. The operation may or may not have been applied, and is safe to retry: " + err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return http.StatusServiceUnavailable, "ServiceUnavailable", "The request timed out. The operation may or may not have been applied, and is safe to retry."
	}
	return http.StatusInternalServerError, "InternalError", err.Error()
}
