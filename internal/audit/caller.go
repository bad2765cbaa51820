package audit

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
)

// Caller returns a short name for the caller. Each kind of caller has its own form, so that names
// of different kinds cannot be confused:
//
//	root                     an account's root user
//	lifecycle                a lifecycle rule
//	ann                      an IAM user; a reserved name gets a prefix, as in user/root
//	ldap:uid=ann,dc=example  a user of the LDAP directory
//	role/etl/job7            a session of the role etl
//	federated-user/ann       a session without a role, from an identity provider
//	oidc/ann                 a client that requests a session with a verified token
//	replication-source/site  another cluster
//	(unverified:KEY)         a request that has an access key but was not authenticated
//	anonymous                a request without credentials
//
// The console implements the same rules in audittext.js.
func (e *Entry) Caller() string {
	resource := e.userResource()
	switch kind, path, _ := strings.Cut(resource, "/"); {
	case kind == "assumed-role":
		return "role/" + path
	case kind == "user" && isReservedName(lastPathElement(path)):
		return "user/" + lastPathElement(path)
	case kind == "user" && strings.HasPrefix(path, "ldap%3A") && strings.Contains(path, "="):
		name, _ := url.PathUnescape(path) // an invalid escape yields ""
		return cmp.Or(name, path)
	case kind == "user":
		return lastPathElement(path)
	case resource != "":
		return resource
	case e.Subject != "":
		return "oidc/" + e.Subject
	}
	// Release 0.3.0 wrote an unverified key as AccessKey, without a User.
	if key := cmp.Or(e.ClaimedAccessKey, e.AccessKey); key != "" {
		return "(unverified:" + key + ")"
	}
	return "anonymous"
}

// userResource returns the resource part of e.User if e.User is an ARN. Otherwise it returns e.User
// unchanged.
func (e *Entry) userResource() string {
	if parts := strings.SplitN(e.User, ":", 6); len(parts) == 6 && parts[0] == "arn" {
		return parts[5]
	}
	return e.User
}

// isReservedName reports whether name has a special meaning in the result of Entry.Caller. An IAM
// user with such a name is shown with a prefix.
func isReservedName(name string) bool {
	return slices.Contains([]string{"root", "lifecycle", "anonymous"}, strings.ToLower(name))
}

func lastPathElement(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// MatchesUser reports whether the entry matches name, which is the value of Filter.User and must
// not be empty.
func (e *Entry) MatchesUser(name string) bool {
	if name == e.AccessKey || name == e.ClaimedAccessKey || name == e.NewAccessKey || slices.Contains(e.ParentKeys, name) {
		return true
	}
	resource := e.userResource()
	if name == e.User || name == resource || e.User != "" && name == e.Caller() {
		return true
	}
	if isReservedName(name) {
		return false
	}
	if e.Subject != "" && (name == e.Subject || name == "oidc/"+e.Subject) {
		return true
	}
	kind, path, _ := strings.Cut(resource, "/")
	if kind != "assumed-role" {
		return strings.HasSuffix(resource, "/"+name) || name == kind+"/"+lastPathElement(path)
	}
	// Callers can choose any name for a role session, so a session name alone does not match. The
	// filter must also specify the role.
	role, _, _ := strings.Cut(path, "/")
	return name == "role/"+role || name == path && role != "user" && role != "role"
}
