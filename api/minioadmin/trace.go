package minioadmin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/internal/trace"
)

// Traces streams request traces from all nodes. It is implemented by *operations.Operator.
type Traces interface {
	Trace(ctx context.Context, f trace.Filter, send func([]operations.TraceEvent) error) error
}

// traceTypeS3 is the MinIO trace type that identifies an S3 call.
const traceTypeS3 = 4

// traceInfo is one line of MinIO's trace. Clients print its strings without escaping them.
type traceInfo struct {
	Type     int           `json:"type"`
	Node     string        `json:"nodename"`
	Function string        `json:"funcname"`
	Time     time.Time     `json:"time"`
	Path     string        `json:"path"`
	Duration time.Duration `json:"dur"`
	Bytes    int64         `json:"bytes,omitempty"`
	HTTP     struct {
		Request struct {
			Time    time.Time   `json:"time"`
			Proto   string      `json:"proto"`
			Method  string      `json:"method"`
			Path    string      `json:"path"`
			Headers http.Header `json:"headers"`
			Client  string      `json:"client"`
		} `json:"request"`
		Response struct {
			Time    time.Time   `json:"time"`
			Headers http.Header `json:"headers"`
			Status  int         `json:"statuscode"`
		} `json:"response"`
		Stats struct {
			Received  int64         `json:"inputbytes"`
			Sent      int64         `json:"outputbytes"`
			Latency   time.Duration `json:"latency"`
			FirstByte time.Duration `json:"timetofirstbyte"`
		} `json:"stats"`
	} `json:"http"`
}

// streamTrace implements "mc admin trace". Clients reconnect when the stream ends, and exit if the
// new request is denied.
func (s *Server) streamTrace(out *permissions.Stream, q url.Values) error {
	if s.cfg.Traces == nil || q.Get("s3") == "false" && q.Get("all") != "true" {
		return newAPIError(http.StatusNotImplemented, "NotImplemented", "This server is Holdfast, which traces only S3 calls. Omit --call.")
	}
	filter := trace.Filter{Errors: q.Get("err") == "true", Listener: out.Listener()}
	if text := q.Get("threshold"); text != "" {
		var err error
		if filter.SlowerThan, err = time.ParseDuration(text); err != nil {
			return newAPIError(http.StatusBadRequest, "InvalidArgument", "The threshold must be a duration such as 200ms, got %q.", text)
		}
	}
	err := s.cfg.Traces.Trace(out.Request.Context(), filter, func(events []operations.TraceEvent) error {
		var lines []any
		for i := range events {
			e := &events[i]
			switch e.Type {
			case operations.TraceRequest:
				lines = append(lines, newTraceInfo(e.Entry))
			case operations.TraceDropped:
				lines = append(lines, s.newTraceNotice("RequestsDropped", "", fmt.Sprintf("%d requests were dropped because the listener is too slow", e.Dropped)))
			}
			for _, m := range e.Missing {
				lines = append(lines, s.newTraceNotice("NodeNotTraced", m.Node, "node "+m.Node+": "+m.Reason))
			}
		}
		if len(lines) == 0 {
			return out.SendKeepAlive()
		}
		return out.Send(lines...)
	})
	if out.Started() {
		return nil
	}
	if rejected, ok := errors.AsType[*operations.RejectedError](err); ok {
		return newAPIError(http.StatusConflict, rejected.Code, "%s", rejected.Reason)
	}
	return err
}

// newTraceInfo converts e to MinIO's trace format. That format has no fields for the caller or the
// request phases, so they are sent as headers, which "mc admin trace --verbose" displays.
func newTraceInfo(e *trace.Entry) *traceInfo {
	path := url.URL{Path: "/" + e.Bucket}
	if e.Object != "" {
		path.Path += "/" + e.Object
	}
	function := "s3." + e.Operation
	if strings.Contains(e.Operation, ":") {
		function = strings.Replace(e.Operation, ":", ".", 1)
	}
	t := &traceInfo{
		Type: traceTypeS3, Node: escapeText(e.Node), Function: function, Time: e.Time.Add(-e.Duration),
		Path: path.EscapedPath(), Duration: e.Duration, Bytes: e.Received + e.Sent,
	}
	request, response, stats := &t.HTTP.Request, &t.HTTP.Response, &t.HTTP.Stats
	request.Time, request.Proto, request.Method, request.Path, request.Client = t.Time, "HTTP/1.1", e.Method, t.Path, escapeText(e.Client)
	request.Headers = escapedHeaders(map[string]string{"User-Agent": e.UserAgent, "X-Holdfast-User": e.User})
	response.Time, response.Status = e.Time, e.Status
	response.Headers = escapedHeaders(map[string]string{
		"X-Amz-Request-Id": e.RequestID, "X-Holdfast-Error": e.Error, "X-Holdfast-Cause": e.Cause,
		"X-Holdfast-Missing-Action": e.MissingAction, "X-Holdfast-Phases": e.Phases.String(),
	})
	stats.Received, stats.Sent, stats.Latency, stats.FirstByte = e.Received, e.Sent, e.Duration, e.FirstByte
	return t
}

// newTraceNotice returns a trace entry that carries a message for the user. The entry is formatted
// as a failed call, because MinIO's trace protocol has no entry type for messages.
func (s *Server) newTraceNotice(name, node, message string) *traceInfo {
	t := newTraceInfo(&trace.Entry{Time: s.cfg.Now(), Node: node, Operation: "holdfast:" + name, Status: http.StatusServiceUnavailable})
	t.Path = escapeText(message)
	t.HTTP.Request.Path = t.Path
	return t
}

func escapedHeaders(values map[string]string) http.Header {
	h := http.Header{}
	for name, value := range values {
		if value != "" {
			h.Set(name, escapeText(value))
		}
	}
	return h
}

// escapeText replaces characters that a terminal would interpret with Go escape sequences.
func escapeText(text string) string {
	quoted := strconv.QuoteToGraphic(text)
	return quoted[1 : len(quoted)-1]
}
