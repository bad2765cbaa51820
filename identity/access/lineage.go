package access

import (
	"slices"

	"holdfast/internal/kind"
)

const (
	// maxLineageKeys is the maximum length of Lineage.Keys. A limit is needed because role chaining
	// can continue indefinitely.
	maxLineageKeys = 8
	// maxSubject is the maximum length of an OpenID Connect subject in bytes.
	maxSubject = 255
)

// Lineage records the origin of a session. It is stored in the session token, so that any node can
// include it in the log entry for a request. It has no effect on permissions.
type Lineage struct {
	// Keys lists the IDs of the access keys and sessions from which this session was derived,
	// oldest first. If there are more than maxLineageKeys, only the first ID and the most recent
	// IDs are kept.
	Keys []string `json:"keys,omitempty"`
	// Issuer and Subject identify the external user whose OpenID Connect token was used to create
	// the first session.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
}

// Extend returns the lineage of a new session that is created with accessKey. The receiver l must
// be the lineage of accessKey.
func (l Lineage) Extend(accessKey string) Lineage {
	l.Keys = append(slices.Clone(l.Keys), accessKey)
	if extra := len(l.Keys) - maxLineageKeys; extra > 0 {
		l.Keys = slices.Delete(l.Keys, 1, 1+extra)
	}
	return l
}

// Lineage returns the lineage of a session that is created with the bearer's token.
func (b *Bearer) Lineage() Lineage {
	return Lineage{Issuer: b.Issuer, Subject: kind.TruncateMessage(b.Subject, maxSubject)}
}

// lineage returns the session's lineage. For a session of a user or the root user, the lineage
// consists only of the access key that created the session.
func (c *claims) lineage() Lineage {
	if len(c.Lineage.Keys) == 0 && c.ParentKey != "" {
		return c.Lineage.Extend(c.ParentKey)
	}
	return c.Lineage
}
