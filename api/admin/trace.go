package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
)

// Traces provides request traces from all nodes. It is implemented by *operations.Operator.
type Traces interface {
	Trace(ctx context.Context, f trace.Filter, send func([]operations.TraceEvent) error) error
	RecentRequests(ctx context.Context, q *trace.Query) operations.RecentRequests
}

func (s *Server) traceCalls() map[string]call {
	filters := []string{"errors", "slower_than", "bucket", "user"}
	return map[string]call{
		"GET trace": {params: filters, stream: s.streamTrace},
		"GET trace/recent": {params: append([]string{"since", "until"}, filters...), handle: func(ctx context.Context, q url.Values) (any, error) {
			var query trace.Query
			var err error
			if query.Filter, err = parseTraceFilter(q); err != nil {
				return nil, err
			}
			if err := parseTimeRange(q, &query.Since, &query.Until); err != nil {
				return nil, err
			}
			return s.cfg.Traces.RecentRequests(ctx, &query), nil
		}},
	}
}

func parseTraceFilter(q url.Values) (f trace.Filter, err error) {
	f.Bucket, f.User = q.Get("bucket"), q.Get("user")
	if text := q.Get("slower_than"); text != "" {
		if f.SlowerThan, err = time.ParseDuration(text); err != nil || f.SlowerThan < 0 {
			return f, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "slower_than must be a duration such as 200ms, got " + strconv.Quote(text)}
		}
	}
	f.Errors, err = boolParam(q, "errors")
	return f, err
}

// parseTimeRange parses the optional "since" and "until" query parameters.
func parseTimeRange(q url.Values, since, until *time.Time) (err error) {
	for name, t := range map[string]*time.Time{"since": since, "until": until} {
		if text := q.Get(name); text != "" {
			if *t, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return &operations.RejectedError{Code: operations.CodeInvalid, Reason: name + " must be an RFC 3339 time such as 2026-12-24T18:00:00Z"}
			}
		}
	}
	return nil
}

// streamTrace sends trace events until the client disconnects or loses its permission.
func (s *Server) streamTrace(w http.ResponseWriter, r *http.Request, q url.Values) error {
	filter, err := parseTraceFilter(q)
	if err != nil || r.Method == http.MethodHead {
		return err
	}
	out := &permissions.Stream{
		Gate: s.gate(), Credentials: s.cfg.Credentials, Writer: w, Request: r,
		Identity: callerFromContext(r.Context()).identity, Action: routeActions["GET trace"],
	}
	filter.Listener = out.Listener()
	err = s.cfg.Traces.Trace(r.Context(), filter, func(events []operations.TraceEvent) error {
		lines := make([]any, len(events))
		for i := range events {
			lines[i] = &events[i]
		}
		return out.Send(lines...)
	})
	if !out.Started() && !kind.Is(err, kind.AccessDenied) {
		return err
	}
	end := operations.TraceEvent{Type: operations.TraceEnd, Code: "ServiceUnavailable", Message: err.Error()}
	if kind.Is(err, kind.AccessDenied) {
		end.Code = "AccessDenied"
	}
	_ = out.SendFinal(end) // fails if the client has disconnected
	return nil
}
