// Package access stores accounts, users, groups and roles with their access keys and policies, and
// resolves the caller of a request.
//
// Terms:
//
//   - Account: the owner of buckets and objects. It has a 12-digit ID, a canonical ID (64 hex
//     digits, used in ACLs), a name, and a root user with full access to the account. The first
//     account belongs to the root credentials that the server is started with. Small installations
//     have no other account.
//   - User: a person or program in an account, with access keys. Its permissions come from its own
//     policies and the policies of its groups.
//   - Role: an identity that is assumed temporarily through STS. Session credentials are not
//     stored. They are contained in the session token, which is encrypted with a key derived from
//     the cluster secret.
//   - Provider: an OpenID Connect identity provider whose users can assume roles.
//   - Bearer: a user of such a provider who has presented a valid token.
//   - Directory user, directory group: a user or group of the first account that mirrors an entry
//     of an LDAP directory (directory.go).
//   - Administrator: a user or bearer who holds an administrative policy (administrators.go).
//   - Identity: the caller of a request, with everything that is needed to authorize the request.
//
// Package sigv4 looks up the Identity when it verifies a signature. The From function extracts the
// Identity from the verification result, which avoids a second lookup.
//
// The data is stored as documents in the system group (metapb.Document), with one collection per
// type. Every node caches all documents in memory and polls for changes every second. Revoking a
// permission takes effect on all nodes within two seconds.
package access

import (
	"bytes"
	"context"
	"time"

	"holdfast/identity/policy"
)

// Account is the owner of buckets and objects.
type Account struct {
	ID        string // 12 digits
	Canonical string // 64 hex digits
	Name      string
	Email     string // optional; can identify the grantee in an ACL
	Created   time.Time
	Disabled  bool
}

// Identity describes the caller of a request.
type Identity struct {
	policy.Principal
	Account  Account
	Policies []*policy.Policy    // policies of the user and its groups, or of the role
	Session  []*policy.Policy    // session policies, which restrict Policies; nil if there are none
	Tags     map[string][]string // the identity's condition keys in lower case, such as aws:principaltag/NAME
	Expires  time.Time           // session expiry; zero means never
	// Ends is the expiration time of the identity's underlying access key, or zero if the key
	// never expires. Credentials created by this identity cannot outlive that key.
	Ends time.Time
	// Temporary reports whether the caller uses session credentials. The session may belong to a
	// role, a user or the root user.
	Temporary bool
	// Lineage records the origin of a session. It is zero for an access key.
	Lineage Lineage

	adminGrants []*policy.Policy    // the subset of Policies that can allow admin actions
	sessionTags map[string][]string // the subset of Tags that comes from the session

	key    *Key    // the identity's access key or, for a session, the key that created it; see Reference
	claims *claims // nil unless the identity is a session

	directory *directorySession // the directory user from whom the credentials are derived, or nil
	hasGrants bool              // whether a directory user has policies other than restrictions

	usage     *keyUsage // last use of the access key; nil for sessions
	secretMAC []byte    // MAC of the secret key; stored in session tokens to detect a changed secret
}

// SameSecret reports whether i and other, which must have the same access key, were authenticated
// with the same secret. It always returns true for sessions, because a session's secret is part of
// its token.
func (i *Identity) SameSecret(other *Identity) bool { return bytes.Equal(i.secretMAC, other.secretMAC) }

// anonymous is the shared empty Identity. It must not be modified.
var anonymous = &Identity{}

// Anonymous returns the identity of an unauthenticated request.
func Anonymous() *Identity { return anonymous }

// Directory looks up accounts and principals. It is implemented by *Store.
type Directory interface {
	// Account returns the account with the given ID or canonical ID.
	Account(id string) (Account, bool)
	// AccountByEmail returns the account with the given email address.
	AccountByEmail(email string) (Account, bool)
	// PrincipalID resolves a principal that is named in a policy, and reports whether the principal
	// exists. For a user, role or role session, it returns the unique ID. For an account, it
	// returns "".
	PrincipalID(ctx context.Context, principal policy.PrincipalRef) (string, bool, error)
	// PrincipalName returns the current ARN of the principal with the given ID, as returned by
	// PrincipalID. It returns false if the principal has been deleted.
	PrincipalName(ctx context.Context, id string) (string, bool, error)
}
