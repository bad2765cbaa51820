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
// if the request is unsigned or was verified with a different Lookup. This is the only way to get
// the identity of a session, because it cannot be looked up by access key.
func From(id sigv4.Identity) *Identity {
	if who, ok := id.Who.(*Identity); ok && !id.Anonymous {
		return who
	}
	return Nobody()
}

// CallerARN returns the session ARN for a role session, and the principal's ARN otherwise.
func (i *Identity) Caller() string { return cmp.Or(i.SessionARN, i.ARN) }

// keyUsage records the last use of an access key on this node.
type use struct {
	at   atomic.Int64 // Unix seconds; 0 if never used
	what atomic.Pointer[string]
}

// Authenticated implements sigv4.Witness. It records that the access key was used.
func (i *Identity) Authenticated(service, region string, at time.Time) {
	if i.use == nil || i.use.at.Load() == at.Unix() {
		return
	}
	i.use.at.Store(at.Unix())
	what := service + "/" + region
	if old := i.use.what.Load(); old == nil || *old != what {
		i.use.what.Store(&what)
	}
}

// IsRoot reports whether the identity is the root of its account.
func (i *Identity) IsRoot() bool { return i.Type == policy.Root }

// RootARN returns the ARN of an account's root.
func RootARN(account string) string { return "arn:aws:iam::" + account + ":root" }

// ARN returns the ARN of an entity or policy. kind is "user", "group", "role" or "policy", and path
// must start and end with a slash.
func ARN(account, kind, path, name string) string {
	return "arn:aws:iam::" + account + ":" + kind + path + name
}

// ParseARN splits an IAM ARN into the account, the resource type (such as user, role or policy) and
// the name without its path. The name is empty for a root.
func CutARN(arn string) (account, kind, name string, ok bool) {
	part := strings.SplitN(arn, ":", 6)
	if len(part) != 6 || part[0] != "arn" || part[1] != "aws" || part[2] != "iam" || part[3] != "" {
		return "", "", "", false
	}
	if part[5] == "root" {
		return part[4], "root", "", true
	}
	kind, rest, ok := strings.Cut(part[5], "/")
	return part[4], kind, rest[strings.LastIndexByte(rest, '/')+1:], ok
}

func tagKeys(prefix string, tags []Tag) map[string][]string {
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
