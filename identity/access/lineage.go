package access

import (
	"slices"

	"holdfast/internal/kind"
)

const (
	// maxLineageKeys limits the length of Lineage.Keys, because roles can be chained indefinitely.
	maxLineageKeys = 8
	// maxSubject is the longest subject that OpenID Connect allows, in bytes.
	maxSubject = 255
)

// Lineage records where a session comes from. It is stored in the session token, so every node can
// log it with every request. It has no effect on permissions.
type Lineage struct {
	// Keys are the IDs of the access keys and sessions that led to the session, oldest first. A chain
	// longer than maxLineageKeys retains its first key and its newest keys.
	Keys []string `json:"keys,omitempty"`
	// Issuer and Subject identify the user of an identity provider who started the chain.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
}

// Extend returns the lineage for a new session that is created with accessKey. The receiver is the
// lineage of accessKey itself.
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
