package trace

import (
	"strings"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/internal/redact"
)

// Entry describes a finished request. Its JSON encoding is a stable interface.
type Entry struct {
	Time      time.Time     `json:"time"` // when the request finished
	Node      string        `json:"node"` // name of the node that served it
	RequestID string        `json:"request_id,omitempty"`
	Operation string        `json:"operation"` // such as GetObject or sts:AssumeRole
	Method    string        `json:"method"`
	Bucket    string        `json:"bucket,omitempty"`
	Object    string        `json:"object,omitempty"`
	User      string        `json:"user"`
	Account   string        `json:"account,omitempty"`
	Client    string        `json:"client,omitempty"` // IP address
	UserAgent string        `json:"user_agent,omitempty"`
	Status    int           `json:"status"`
	Error     string        `json:"error,omitempty"` // error code
	Cause     string        `json:"cause,omitempty"` // the server's own error, for a 5xx failure
	Received  int64         `json:"received_bytes"`
	Sent      int64         `json:"sent_bytes"`
	Duration  time.Duration `json:"duration_ns"`
	// FirstByte is the time until the response started. It is zero if unknown.
	FirstByte time.Duration `json:"first_byte_ns,omitempty"`
	// MissingAction is the policy action for which the request was denied.
	MissingAction string `json:"missing_action,omitempty"`
	// Phases is nil for non-S3 requests and for requests that started while there was no listener.
	Phases *Phases `json:"phases,omitempty"`
}

// Phases breaks down the duration of a request. The six durations add up to Entry.Duration.
type Phases struct {
	Memory        time.Duration `json:"memory_ns"`
	Authorization time.Duration `json:"authorization_ns"`
	Metadata      time.Duration `json:"metadata_ns"`
	Drives        time.Duration `json:"drives_ns"`
	Client        time.Duration `json:"client_ns"`
	// Other is the remaining time: computation, waiting for a CPU, and calls to a KMS.
	Other time.Duration `json:"other_ns"`

	SlowestDrive  *DriveCall  `json:"slowest_drive,omitempty"`
	SlowestLeader *LeaderCall `json:"slowest_leader,omitempty"` // nil if only local leaders were used
}

// DriveCall holds the time that a request spent in calls to one drive, including network time. It
// can exceed Phases.Drives, because a request does other work while the calls are in progress.
type DriveCall struct {
	ID       string        `json:"id"`
	Node     string        `json:"node,omitempty"`
	Path     string        `json:"path,omitempty"`
	Duration time.Duration `json:"duration_ns"`
}

// LeaderCall holds the duration of one call to a metadata leader on another node.
type LeaderCall struct {
	Address  string        `json:"address"`
	Node     string        `json:"node,omitempty"`
	Duration time.Duration `json:"duration_ns"`
}

// Request holds the data from which a Hub builds an Entry.
type Request struct {
	Audit  *audit.Entry // the request's audit entry, with API set
	Method string
	Cause  error // nil unless the server was at fault
	Span   *Span
	// FirstByte is copied to the Entry.
	FirstByte time.Duration
}

// maxTextLen is the maximum length in bytes of a string in an Entry. It is large enough for any
// valid object key.
const maxTextLen = 1024

// record holds an Entry together with the caller's identity, which filters need but listeners do
// not receive.
type record struct {
	Entry
	caller *audit.Entry
}

func newRecord(r *Request, now time.Time) *record {
	e, api := r.Audit, r.Audit.API
	rec := &record{
		Entry: Entry{
			Time: now.UTC(), RequestID: e.RequestID, Operation: safeText(api.Name), Method: safeText(r.Method),
			Bucket: safeText(api.Bucket), Object: safeText(api.Object), User: safeText(e.Caller()), Account: e.Account,
			Client: safeText(e.RemoteHost), UserAgent: safeText(e.UserAgent), Status: api.StatusCode, Error: e.Error,
			Received: api.Received, Sent: api.Sent, Duration: time.Duration(api.TookNS), FirstByte: r.FirstByte,
			MissingAction: e.MissingAction,
		},
		caller: &audit.Entry{
			AccessKey: strings.Clone(e.AccessKey), ClaimedAccessKey: strings.Clone(e.ClaimedAccessKey),
			User: e.User, Subject: e.Subject, ParentKeys: e.ParentKeys,
		},
	}
	if e.User == "" && e.Subject == "" && e.ClaimedAccessKey+e.AccessKey != "" {
		rec.User = "(unverified)" // Caller would include the access key ID
	}
	if r.Cause != nil {
		rec.Cause = safeText(r.Cause.Error())
	}
	rec.Phases = r.Span.phases(rec.Duration)
	return rec
}

// safeText returns a redacted and truncated copy of text. Copying avoids retaining the whole
// request line, which may contain a signature.
func safeText(text string) string {
	return strings.Clone(kind.TruncateMessage(redact.Text(text), maxTextLen))
}

// Failed reports whether the client received an error. Some operations report an error in the body
// of a 200 response.
func (e *Entry) Failed() bool {
	return e.Status >= statusBadRequest || e.Error != "" && e.Status != statusNotModified
}

// HTTP status codes. This package is in a layer that must not import net/http.
const (
	statusNotModified = 304
	statusBadRequest  = 400
	statusNotFound    = 404
	statusServerError = 500
)

// Filter selects requests. The zero value selects all requests.
type Filter struct {
	Errors     bool          `json:"errors,omitempty"`
	SlowerThan time.Duration `json:"slower_than_ns,omitempty"`
	Bucket     string        `json:"bucket,omitempty"`
	// User has the same meaning as in audit.Filter.
	User string `json:"user,omitempty"`
	// Listener identifies the administrator that subscribes, and is empty for root. It selects no
	// requests, but determines which limits apply to the subscription.
	Listener string `json:"listener,omitempty"`
}

func (f *Filter) matches(r *record) bool {
	return (!f.Errors || r.Failed()) && r.Duration >= f.SlowerThan &&
		(f.Bucket == "" || r.Bucket == f.Bucket) && (f.User == "" || r.caller.MatchesUser(f.User))
}
