package audit

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
)

// Version is the version of the line format.
const Version = "1"

// Values of Entry.Trigger.
const (
	Incoming = "incoming" // a client's request
	Internal = "internal" // background work of the server
	Self     = "audit"    // the log itself
)

// Values of Entry.Event, for lines about the log itself.
const (
	EventFile  = "file"
	EventStart = "start"
	EventStop  = "stop"
	EventGap   = "gap"
	// EventTrim records that the oldest file was deleted.
	EventTrim = "trim"
	// EventDamage appears in an archive, and records that a log file failed verification when it
	// was archived.
	EventDamage = "damage"
)

// Entry is the content of one audit line. The Log fills in Version, Deployment, Node and Time.
type Entry struct {
	Version    string    `json:"version"`
	Deployment string    `json:"deploymentid,omitempty"` // the cluster's ID
	Time       time.Time `json:"time"`                   // when the request finished
	Node       string    `json:"node"`
	LogID      string    `json:"logid,omitempty"` // identifies the log even if the node is renamed
	Event      string    `json:"event,omitempty"`
	Trigger    string    `json:"trigger"`
	Changes    bool      `json:"changes,omitempty"` // the request is a mutation
	API        *API      `json:"api,omitempty"`
	RemoteHost string    `json:"remotehost,omitempty"`
	RequestID  string    `json:"requestID,omitempty"`
	UserAgent  string    `json:"userAgent,omitempty"`
	AccessKey  string    `json:"accessKey,omitempty"`
	User       string    `json:"user,omitempty"`    // ARN of a user, role session or account root
	Account    string    `json:"account,omitempty"` // account ID
	Error      string    `json:"error,omitempty"`   // error code of a rejected or failed request

	// MissingAction is the policy action for which the request was denied, such as s3:GetObject.
	MissingAction string `json:"missingAction,omitempty"`
	// ClaimedAccessKey is the access key of a request whose signature was not verified. If it is
	// set, AccessKey, User and Account are empty.
	ClaimedAccessKey string `json:"claimedAccessKey,omitempty"`
	// ParentKeys lists the access keys and sessions from which the caller's session was derived.
	// The oldest comes first.
	ParentKeys []string `json:"parentKeys,omitempty"`
	// Issuer and Subject come from a verified OpenID Connect token. The token was either presented
	// with this request or used to create the caller's session.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	// NewAccessKey is the ID of the access key or session that the request created.
	NewAccessKey string `json:"newAccessKey,omitempty"`

	// Request holds the non-secret arguments of an admin or IAM call.
	Request map[string]string `json:"request,omitempty"`
	// Before and After hold the old and new state of the user, group, role or policy that an admin
	// or IAM call changed.
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`

	Clean *bool  `json:"clean,omitempty"`       // EventStart: the previous shutdown was clean
	Lost  uint64 `json:"lost,omitempty"`        // EventGap: number of lost lines
	Chain string `json:"after_chain,omitempty"` // EventFile: chain hash of the previous line

	// LostUnprotected is the number of lost lines that are known to be unprotected (see
	// isProtected).
	LostUnprotected uint64 `json:"lost_unprotected,omitempty"`
	// Complete is set on the first line of an archive if the archive covers the entire history of
	// the main log.
	Complete bool `json:"complete,omitempty"`
	// Trimmed describes the log file that an EventTrim or EventDamage line refers to.
	Trimmed *Trimmed `json:"trimmed,omitempty"`
	// NoEffect is set if a mutating request failed with status 499 or 5xx before it was authorized,
	// and therefore changed nothing. Otherwise, a request with such a status may have taken effect.
	NoEffect bool `json:"noEffect,omitempty"`
	// Truncated is set if values were shortened to fit the size limit of a line.
	Truncated bool `json:"truncated,omitempty"`
}

// Trimmed describes a deleted log file. It holds the sequence numbers of the file's first and last
// lines, and the numbers of lines that were archived and dropped.
type Trimmed struct {
	First   uint64 `json:"first"`
	Last    uint64 `json:"last"`
	Kept    uint64 `json:"kept"`
	Dropped uint64 `json:"dropped"`
}

// API describes the operation that an entry records.
type API struct {
	Name         string `json:"name"`
	Bucket       string `json:"bucket,omitempty"`
	Object       string `json:"object,omitempty"`
	VersionID    string `json:"versionId,omitempty"`
	DeleteMarker bool   `json:"deleteMarker,omitempty"` // VersionID refers to a delete marker
	// Removed is set if the version was permanently deleted. Removing a delete marker restores the
	// object.
	Removed    bool        `json:"removed,omitempty"`
	Objects    []Object    `json:"objects,omitempty"` // set for multi-object operations
	Source     *Source     `json:"source,omitempty"`  // set for copies
	KeyName    string      `json:"keyName,omitempty"` // the SSE-C key that is registered or retired
	Enforce    *bool       `json:"enforce,omitempty"` // whether registered keys are to be enforced
	Status     string      `json:"status,omitempty"`
	StatusCode int         `json:"statusCode,omitempty"`
	Received   int64       `json:"rx"` // body bytes
	Sent       int64       `json:"tx"`
	Took       Duration    `json:"timeToResponse"`
	TookNS     Nanoseconds `json:"timeToResponseInNS"`
}

// Source identifies the source object of a copy operation.
type Source struct {
	Bucket    string `json:"bucket"`
	Object    string `json:"object"`
	VersionID string `json:"versionId,omitempty"`
}

// Object identifies one of the objects in a multi-object operation.
type Object struct {
	Name         string `json:"objectName"`
	VersionID    string `json:"versionId,omitempty"`
	DeleteMarker bool   `json:"deleteMarker,omitempty"`
	Removed      bool   `json:"removed,omitempty"` // see API.Removed
	Error        string `json:"error,omitempty"`   // error code, or "" on success
}

// Duration is a time.Duration that is encoded in MinIO's format, such as "1234ns".
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (du Duration) MarshalText() ([]byte, error) {
	return append(strconv.AppendInt(nil, int64(du), 10), "ns"...), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (du *Duration) UnmarshalText(b []byte) error {
	d, err := time.ParseDuration(string(b))
	*du = Duration(d)
	return err
}

// Nanoseconds is a duration that is encoded as a quoted integer.
type Nanoseconds int64

// MarshalText implements encoding.TextMarshaler.
func (n Nanoseconds) MarshalText() ([]byte, error) { return strconv.AppendInt(nil, int64(n), 10), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Nanoseconds) UnmarshalText(b []byte) error {
	v, err := strconv.ParseInt(string(b), 10, 64)
	*n = Nanoseconds(v)
	return err
}

// SetRootCaller records that the caller of an admin API is the cluster's root user.
func (e *Entry) SetRootCaller(accessKey string) { e.AccessKey, e.User = accessKey, "root" }

// encodeJSON appends v and a newline to buf, without escaping HTML characters.
func encodeJSON(buf *bytes.Buffer, v any) error {
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}
