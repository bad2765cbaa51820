package audit

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
)

// Version is that of the lines.
const Version = "1"

// What caused a line.
const (
	Incoming = "incoming" // a client's request
	Internal = "internal" // background work of the server
	Own      = "audit"    // the log itself
)

// Events of the log itself.
const (
	EventFile  = "file"
	EventStart = "start"
	EventStop  = "stop"
	EventGap   = "gap"
	// EventTrim records that the oldest file was deleted.
	EventTrim = "trim"
	// EventDamage records in the archive that a file did not verify when it was deleted.
	EventDamage = "damage"
)

// Entry is what a line says. Version, deployment, node and time are the Log's to fill in, unless they are there.
type Entry struct {
	Version    string    `json:"version"`
	Deployment string    `json:"deploymentid,omitempty"` // the cluster's ID
	Time       time.Time `json:"time"`                   // of the end
	Node       string    `json:"node"`
	LogID      string    `json:"logid,omitempty"` // identifies the node's log, whatever the node's name
	Event      string    `json:"event,omitempty"`
	Trigger    string    `json:"trigger"`
	Changes    bool      `json:"changes,omitempty"` // the request was to change something
	API        *API      `json:"api,omitempty"`
	RemoteHost string    `json:"remotehost,omitempty"`
	RequestID  string    `json:"requestID,omitempty"`
	UserAgent  string    `json:"userAgent,omitempty"`
	AccessKey  string    `json:"accessKey,omitempty"`
	User       string    `json:"user,omitempty"`    // ARN of a user, a role's session, or an account's root
	Account    string    `json:"account,omitempty"` // its ID
	Error      string    `json:"error,omitempty"`   // code of a request that was refused or failed

	// ClaimedAccessKey is the key that a request names whose signature was not verified. AccessKey,
	// User and Account are empty then.
	ClaimedAccessKey string `json:"claimedAccessKey,omitempty"`
	// ParentKeys are the access keys and sessions that led to the caller's session, oldest first.
	ParentKeys []string `json:"parentKeys,omitempty"`
	// Issuer and Subject come from the verified OpenID Connect token that the caller presented, or
	// that led to the caller's session.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	// NewAccessKey is the ID of the access key or session that the request created.
	NewAccessKey string `json:"newAccessKey,omitempty"`

	// Request has arguments of an operator's or an administrator's call, none of them secret.
	Request map[string]string `json:"request,omitempty"`
	// Before and After are the user, group, role or policy that such a call has changed.
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`

	Clean *bool  `json:"clean,omitempty"`       // of EventStart: the node had stopped in order
	Lost  uint64 `json:"lost,omitempty"`        // of EventGap: lines
	Chain string `json:"after_chain,omitempty"` // of EventFile: that of the line before

	// LostUnprotected is the part of Lost that is known not to be protected lines.
	LostUnprotected uint64 `json:"lost_unprotected,omitempty"`
	// Complete marks the first line of an archive that has all changes since line 1 of the log.
	Complete bool `json:"complete,omitempty"`
	// Trimmed describes the file of an EventTrim or EventDamage.
	Trimmed *Trimmed `json:"trimmed,omitempty"`
	// NoEffect marks a change that failed with status 499 or 5xx before it was authorized. Without
	// it, a request with such a status may have taken effect.
	NoEffect bool `json:"noEffect,omitempty"`
	// Truncated is set if values were shortened to fit the size limit of a line.
	Truncated bool `json:"truncated,omitempty"`
}

// Trimmed describes a deleted file: the numbers of its first and last line, and how many of its
// lines were kept in the archive or dropped.
type Trimmed struct {
	First   uint64 `json:"first"`
	Last    uint64 `json:"last"`
	Kept    uint64 `json:"kept"`
	Dropped uint64 `json:"dropped"`
}

// API is the operation.
type API struct {
	Name         string   `json:"name"`
	Bucket       string   `json:"bucket,omitempty"`
	Object       string   `json:"object,omitempty"`
	VersionID    string   `json:"versionId,omitempty"`
	DeleteMarker bool     `json:"deleteMarker,omitempty"` // VersionID is that of a delete marker
	Removed      bool     `json:"removed,omitempty"`      // a deletion named the version, which is gone; without its delete marker, the object is back
	Objects      []Object `json:"objects,omitempty"`      // of operations on several
	Source       *Source  `json:"source,omitempty"`       // of a copy
	Status       string   `json:"status,omitempty"`
	StatusCode   int      `json:"statusCode,omitempty"`
	Received     int64    `json:"rx"` // bytes of bodies
	Sent         int64    `json:"tx"`
	Took         Took     `json:"timeToResponse"`
	TookNS       NS       `json:"timeToResponseInNS"`
}

// Source is the object that a copy reads.
type Source struct {
	Bucket    string `json:"bucket"`
	Object    string `json:"object"`
	VersionID string `json:"versionId,omitempty"`
}

// Object is one of several.
type Object struct {
	Name         string `json:"objectName"`
	VersionID    string `json:"versionId,omitempty"`
	DeleteMarker bool   `json:"deleteMarker,omitempty"`
	Removed      bool   `json:"removed,omitempty"` // as in API
	Error        string `json:"error,omitempty"`   // code; "": it was done
}

// Took is a duration as MinIO writes it: 1234ns.
type Took time.Duration

// MarshalText implements encoding.TextMarshaler.
func (t Took) MarshalText() ([]byte, error) {
	return append(strconv.AppendInt(nil, int64(t), 10), "ns"...), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Took) UnmarshalText(b []byte) error {
	d, err := time.ParseDuration(string(b))
	*t = Took(d)
	return err
}

// NS is the same as a number in quotes.
type NS int64

// MarshalText implements encoding.TextMarshaler.
func (n NS) MarshalText() ([]byte, error) { return strconv.AppendInt(nil, int64(n), 10), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *NS) UnmarshalText(b []byte) error {
	v, err := strconv.ParseInt(string(b), 10, 64)
	*n = NS(v)
	return err
}

// Operator records that the caller of an admin API is the cluster's root user.
func (e *Entry) Operator(accessKey string) { e.AccessKey, e.User = accessKey, "root" }

// encode appends the line without number and chain. It ends with a newline, and has no other.
func (e *Entry) encode(to *bytes.Buffer) error {
	enc := json.NewEncoder(to)
	enc.SetEscapeHTML(false)
	return enc.Encode(e)
}
