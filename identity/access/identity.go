package access

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// From returns the Identity that Store.Lookup attached to a verified request. It returns Anonymous
// if the request is unsigned or was verified with a different lookup function.
//
// The identity of a session can only be obtained in this way, because an access key is not enough
// to look up a session.
func From(id sigv4.Identity) *Identity {
	if identity, ok := id.Who.(*Identity); ok && !id.Anonymous {
		return identity
	}
	return Anonymous()
}

// CallerARN returns the session ARN for a role session, and the principal's ARN otherwise.
func (i *Identity) CallerARN() string { return cmp.Or(i.SessionARN, i.ARN) }

// keyUsage records the last use of an access key on this node.
type keyUsage struct {
	lastUsed      atomic.Int64 // Unix seconds; 0 if never used
	serviceRegion atomic.Pointer[string]
}

// Authenticated implements sigv4.AuthObserver. It records that the access key was used.
func (i *Identity) Authenticated(service, region string, at time.Time) {
	if i.usage == nil || i.usage.lastUsed.Load() == at.Unix() {
		return
	}
	i.usage.lastUsed.Store(at.Unix())
	what := service + "/" + region
	if old := i.usage.serviceRegion.Load(); old == nil || *old != what {
		i.usage.serviceRegion.Store(&what)
	}
}

// IsRoot reports whether the identity is the root user of its account.
func (i *Identity) IsRoot() bool { return i.Type == policy.Root }

// RootARN returns the ARN of an account's root user.
func RootARN(account string) string { return "arn:aws:iam::" + account + ":root" }

// ARN returns the ARN of an entity or policy. kind is "user", "group", "role" or "policy", and path
// must start and end with a slash.
func ARN(account, kind, path, name string) string {
	if hasEscapedNames(kind) || IsDirectoryName(name) {
		name = escapeName(name)
	}
	return "arn:aws:iam::" + account + ":" + kind + path + name
}

// ParseARN splits an IAM ARN into the account, the resource type (such as user, role or policy) and
// the name without its path. The name is empty for a root user.
func ParseARN(arn string) (account, kind, name string, ok bool) {
	part := strings.SplitN(arn, ":", 6)
	if len(part) != 6 || part[0] != "arn" || part[1] != "aws" || part[2] != "iam" || part[3] != "" {
		return "", "", "", false
	}
	if part[5] == "root" {
		return part[4], "root", "", true
	}
	kind, rest, ok := strings.Cut(part[5], "/")
	if name = rest[strings.LastIndexByte(rest, '/')+1:]; hasEscapedNames(kind) || isEscapedDirectoryName(name) {
		name = unescapeName(name)
	}
	return part[4], kind, name, ok
}

func tagConditionKeys(prefix string, tags []Tag) map[string][]string {
	if len(tags) == 0 {
		return nil
	}
	keys := make(map[string][]string, len(tags))
	for _, t := range tags {
		keys[prefix+strings.ToLower(t.Key)] = []string{t.Value}
	}
	return keys
}

const principalTag = "aws:principaltag/"

// newCaveats returns the caveats for condition keys that come from a directory or a token, where users
// may choose their own values. The keys that identify the provider are exempt.
func newCaveats(keys map[string][]string) *policy.Caveats {
	v := &policy.Caveats{}
	for key, values := range keys {
		if len(values) == 1 && !policy.IsPathSegment(values[0]) && key != "aws:federatedprovider" && key != "jwt:iss" {
			v.Unsafe = append(v.Unsafe, key)
		}
	}
	return v
}
