package admin

import (
	"context"
	"net/http"
	"time"

	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
)

// TraceFilter is the request of Trace. See trace.Filter for the meaning of the fields.
type TraceFilter struct {
	Errors     bool          `query:"errors"`
	SlowerThan time.Duration `query:"slower_than,blank"`
	Bucket     string        `query:"bucket"`
	User       string        `query:"user"`
}

func (f *TraceFilter) filter() trace.Filter {
	return trace.Filter{Errors: f.Errors, SlowerThan: f.SlowerThan, Bucket: f.Bucket, User: f.User}
}

// TraceSearch is the request of ListRecentRequests.
type TraceSearch struct {
	TraceFilter
	TimeRange
}

func traceRoutes() []*route { return []*route{Trace.route, ListRecentRequests.route} }

// Trace sends one line for each trace event, until the client disconnects or loses its permission.
var Trace = declare("GET trace", policy.AdminServerTrace, streamTrace, streaming)

// ListRecentRequests returns a sample of the slow and failed requests of the last hour.
var ListRecentRequests = declare("GET trace/recent", policy.AdminServerTrace,
	func(ctx context.Context, c *call, r TraceSearch) (operations.RecentRequests, error) {
		return c.cfg.Traces.RecentRequests(ctx, &trace.Query{Filter: r.filter(), Since: r.Since, Until: r.Until}), nil
	})

func streamTrace(ctx context.Context, c *call, r TraceFilter) (None, error) {
	if c.request.Method == http.MethodHead {
		return None{}, nil
	}
	out := &permissions.Stream{
		Gate: c.gate(), Credentials: c.cfg.Credentials, Writer: c.writer, Request: c.request,
		Identity: c.identity, Action: c.route.action,
	}
	filter := r.filter()
	filter.Listener = out.Listener()
	err := c.cfg.Traces.Trace(ctx, filter, func(events []operations.TraceEvent) error {
		lines := make([]any, len(events))
		for i := range events {
			lines[i] = &events[i]
		}
		return out.Send(lines...)
	})
	if !out.Started() && !kind.Is(err, kind.AccessDenied) {
		return None{}, err
	}
	end := operations.TraceEvent{Type: operations.TraceEnd, Code: "ServiceUnavailable", Message: err.Error()}
	if kind.Is(err, kind.AccessDenied) {
		end.Code = "AccessDenied"
	}
	_ = out.SendFinal(end) // fails if the client has disconnected
	return None{}, nil
}
