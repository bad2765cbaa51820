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

	"holdfast/api/audited"
	"holdfast/cluster/operate"
	"holdfast/identity/access"
	"holdfast/internal/kind"
)

// call describes one endpoint of the API.
type call struct {
	do func(ctx context.Context, q url.Values) (any, error)
	// params lists the accepted query parameters. Others are rejected so that a misspelled
	// parameter is not silently ignored.
	takes   []string
	changes bool // mutating calls are logged
	// parseBody parses the request body, and is nil if the call has none. Secrets are sent in the
	// body because query parameters are logged. Its errors must not quote the body.
	body   func(text []byte) (any, error)
	status int  // HTTP status on success; 0 means 200
	secret bool // the response contains a new secret key
}

// operatorCalls returns the calls that operate on drives, nodes and background tasks.
func calls(o Operator) map[string]call {
	return map[string]call{
		"GET status": {do: func(ctx context.Context, _ url.Values) (any, error) { return o.Status(ctx), nil }},

		"GET upgrade": {do: func(ctx context.Context, _ url.Values) (any, error) { return o.Upgrade(ctx), nil }},
		"POST upgrade/finish": change(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return o.FinishUpgrade(ctx)
		}),

		// The GET variants preview the effect of the corresponding POST calls.
		"GET drives/add": {takes: []string{"node", "path"}, do: func(ctx context.Context, q url.Values) (any, error) {
			return o.Place(ctx, q.Get("node"), q.Get("path"))
		}},
		"GET drives/drain": {takes: []string{"drive"}, do: func(ctx context.Context, q url.Values) (any, error) { return o.PlanDrain(ctx, q.Get("drive"), "") }},
		"GET nodes/drain":  {takes: []string{"node"}, do: func(ctx context.Context, q url.Values) (any, error) { return o.PlanDrain(ctx, "", q.Get("node")) }},

		"POST drives/add": change([]string{"node", "path"}, func(ctx context.Context, q url.Values) (any, error) {
			return o.AddDrive(ctx, q.Get("node"), q.Get("path"))
		}),
		"POST drives/drain":   named("drive", o.DrainDrive),
		"POST drives/undrain": named("drive", o.UndrainDrive),
		"POST drives/remove":  removed("drive", o.RemoveDrive),
		"POST drives/lose":    lose("drive", o.LoseDrive),
		"POST nodes/drain":    named("node", o.DrainNode),
		"POST nodes/undrain":  named("node", o.UndrainNode),
		"POST nodes/remove":   removed("node", o.RemoveNode),
		"POST nodes/lose":     lose("node", o.LoseNode),

		"POST rebalance/pause": change(nil, func(ctx context.Context, _ url.Values) (any, error) { return o.PauseRebalance(ctx) }),
		"POST rebalance/resume": change(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return o.ResumeRebalance(ctx)
		}),
		"POST rebalance/kick": change(nil, func(ctx context.Context, _ url.Values) (any, error) {
			return map[string]bool{"kicked": true}, o.KickRebalance(ctx)
		}),
		"POST rebalance/rate": change([]string{"bytes_per_second"}, func(ctx context.Context, q url.Values) (any, error) {
			n, err := number(q, "bytes_per_second")
			if err != nil {
				return nil, err
			}
			return o.SetRebalanceRate(ctx, n)
		}),
		"POST repair/after": change([]string{"seconds"}, func(ctx context.Context, q url.Values) (any, error) {
			n, err := number(q, "seconds")
			if err != nil {
				return nil, err
			}
			return o.SetRepairAfter(ctx, time.Duration(min(n, maxSeconds))*time.Second)
		}),
		"POST scrub": started(o.StartScrub),
	}
}

// maxSeconds caps a number of seconds so that it fits in a time.Duration.
const maxSeconds = 1 << 33

func change(takes []string, do func(context.Context, url.Values) (any, error)) call {
	return call{do: do, takes: takes, changes: true}
}

// withSecretResponse marks c as returning a new secret key.
func secretly(c call) call {
	c.secret = true
	return c
}

func named(arg string, do func(context.Context, string) (operate.Change, error)) call {
	return change([]string{arg}, func(ctx context.Context, q url.Values) (any, error) { return do(ctx, q.Get(arg)) })
}

func removed(arg string, do func(context.Context, string, bool) (operate.Change, error)) call {
	return change([]string{arg, "force"}, func(ctx context.Context, q url.Values) (any, error) {
		force, err := boolean(q, "force")
		if err != nil {
			return nil, err
		}
		return do(ctx, q.Get(arg), force)
	})
}

func lose(arg string, do func(ctx context.Context, name, cluster string) (operate.Change, error)) call {
	return change([]string{arg, "cluster"}, func(ctx context.Context, q url.Values) (any, error) {
		return do(ctx, q.Get(arg), q.Get("cluster"))
	})
}

// scrubCall returns the call that starts a scrub. It responds with 202 without waiting for the
// scrub to finish.
func started(do func(ctx context.Context, deep bool) (operate.Started, error)) call {
	c := change([]string{"deep"}, func(ctx context.Context, q url.Values) (any, error) {
		deep, err := boolean(q, "deep")
		if err != nil {
			return nil, err
		}
		s, err := do(ctx, deep)
		return struct {
			Scrub string `json:"scrub"`
			operate.Started
		}{"under way", s}, err
	})
	c.status = http.StatusAccepted
	return c
}

func number(q url.Values, name string) (int64, error) {
	n, err := strconv.ParseInt(q.Get(name), 10, 64)
	if err != nil || n < 0 {
		return 0, &operate.Refused{Code: operate.CodeInvalid, Why: name + " must be a non-negative integer"}
	}
	return n, nil
}

func boolean(q url.Values, name string) (bool, error) {
	if !q.Has(name) {
		return false, nil
	}
	b, err := strconv.ParseBool(q.Get(name))
	if err != nil {
		return false, &operate.Refused{Code: operate.CodeInvalid, Why: name + " must be true or false"}
	}
	return b, nil
}

// serve looks up the requested call and executes it on behalf of an authenticated user.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, user string) {
	what := strings.TrimPrefix(r.URL.Path, Prefix)
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	c, ok := s.calls[method+" "+what]
	if !ok {
		s.unknown(w, what)
		return
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err == nil {
		err = onlyKnown(query, c.takes)
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, operate.CodeInvalid, err.Error())
		return
	}
	if c.secret && !s.cfg.Private(r) {
		refuse(w, http.StatusBadRequest, "InvalidRequest", access.SecretsNeedTLS)
		return
	}
	if c.changes && s.cfg.Audit.Refuses() {
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable", "Changes are rejected because the audit log cannot be written. Free disk space for it and retry the command.")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	e := audited.Of(ctx)
	e.Changes, e.Request = c.changes, arguments(query)
	answer, err := c.do(ctx, query)
	if c.changes {
		s.log(r, what, user, query, answer, err)
	}
	if err != nil {
		status, code, message := fault(err)
		refuse(w, status, code, message)
		return
	}
	c.status = cmp.Or(c.status, http.StatusOK)
	reply(w, c.status, answer)
}

func (s *Server) unknown(w http.ResponseWriter, what string) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if _, ok := s.calls[method+" "+what]; ok {
			w.Header().Set("Allow", method)
			refuse(w, http.StatusMethodNotAllowed, "MethodNotAllowed", what+" requires method "+method+".")
			return
		}
	}
	refuse(w, http.StatusNotFound, "NotFound", "The admin call "+strconv.Quote(what)+" does not exist in this version.")
}

// checkParams rejects unknown and duplicate query parameters. It ignores the X-Amz-* parameters of
// a presigned request.
func onlyKnown(q url.Values, takes []string) error {
	for name, values := range q {
		if strings.HasPrefix(name, "X-Amz-") {
			continue
		}
		known := false
		for _, t := range takes {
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

// loggableParams returns the query parameters other than the X-Amz-* signature parameters. They are
// safe to log because secrets are sent only in the body.
func arguments(q url.Values) map[string]string {
	all := map[string]string{}
	for name, values := range q {
		if !strings.HasPrefix(name, "X-Amz-") {
			all[name] = values[0]
		}
	}
	return all
}

// logCall logs a mutating call with its caller, arguments and result.
func (s *Server) log(r *http.Request, what, user string, q url.Values, answer any, err error) {
	attrs := []slog.Attr{slog.String("call", what), slog.String("user", user), slog.String("peer", r.RemoteAddr)}
	for name, value := range arguments(q) {
		attrs = append(attrs, slog.String(name, value))
	}
	if c, ok := answer.(operate.Change); ok && err == nil {
		attrs = append(attrs, slog.Bool("changed", c.Changed), slog.String("id", c.ID), slog.String("state", c.State))
	}
	if err != nil {
		s.cfg.Logger.LogAttrs(r.Context(), slog.LevelWarn, "admin call failed", append(attrs, slog.Any("error", err))...)
		return
	}
	s.cfg.Logger.LogAttrs(r.Context(), slog.LevelInfo, "admin call succeeded", attrs...)
}

// errorResponse maps err to an HTTP status, error code and message.
func fault(err error) (status int, code, message string) {
	var r *operate.Refused
	if errors.As(err, &r) {
		switch r.Code {
		case operate.CodeInvalid, operate.CodeAmbiguous:
			return http.StatusBadRequest, r.Code, r.Why
		case operate.CodeUnknownDrive, operate.CodeUnknownNode:
			return http.StatusNotFound, r.Code, r.Why
		case operate.CodeUnsupported:
			return http.StatusNotImplemented, r.Code, r.Why
		}
		return http.StatusConflict, r.Code, r.Why
	}
	if e, ok := access.AsError(err); ok {
		return accessFault(e)
	}
	if status, code, message, ok := keyFault(err); ok {
		return status, code, message
	}
	switch kind.Of(err) {
	case kind.NoSuchBucket:
		return http.StatusNotFound, "NoSuchBucket", err.Error()
	case kind.NotFound:
		return http.StatusNotFound, "NotFound", err.Error()
	case kind.InvalidArgument:
		return http.StatusBadRequest, operate.CodeInvalid, err.Error()
	case kind.Unavailable, kind.NotLeader, kind.Timeout, kind.Canceled, kind.Full:
		return http.StatusServiceUnavailable, "ServiceUnavailable", "The cluster is temporarily unavailable. The operation may or may not have been applied, and is safe to retry: " + err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return http.StatusServiceUnavailable, "ServiceUnavailable", "The request timed out. The operation may or may not have been applied, and is safe to retry."
	}
	return http.StatusInternalServerError, "InternalError", err.Error()
}
