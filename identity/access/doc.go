// Package access knows who makes a request: accounts, users, groups, roles, their access keys and policies.
//
// Nouns:
//
//   - Account: what owns buckets and objects. It has a twelve-digit ID, a canonical ID (64 hex digits, as ACLs have it),
//     a name, and a root identity that may do everything in it. The first account is made of the root credentials that
//     the server is started with; small installations have no other.
//   - User: a person or program in an account, with access keys. It may do what its policies and its groups'
//     allow.
//   - Role: what somebody assumes for a while, by STS; its sessions have credentials that nobody stores: the session
//     token holds them, sealed under the cluster's secret.
//   - Provider: an identity provider (OpenID Connect) whose users may assume roles; Bearer: one of these users, with a token.
//   - Identity: the one of these that makes a request, with all that a decision about the request needs.
//
// To verify a signature, sigv4 has to find the Identity. From returns it from the result, so it is looked up once.
//
// All of it lives as documents in the system group (metapb.Document, one collection a noun) and is held in memory by
// every node, which asks for changes every second. So a permission that is taken away is gone on all nodes within two seconds.
package access

import (
	"bytes"
	"context"
	"time"

	"holdfast/identity/policy"
)

// Account owns buckets and objects.
type Account struct {
	ID        string // twelve digits
	Canonical string // 64 hex digits
	Name      string
	Email     string // "" for none; grants may name it
	Created   time.Time
	Disabled  bool
}

// Identity is who makes a request.
type Identity struct {
	policy.Principal
	Account  Account
	Policies []*policy.Policy    // of a user and its groups, or of a role
	Session  []*policy.Policy    // bound a session; nil for none
	Tags     map[string][]string // condition keys aws:principaltag/NAME and what else the identity brings, in lower case
	Expires  time.Time           // of a session; zero: never
	// Ends is when the access key ends that all began with; zero: never. What is made with it ends then, too.
	Ends time.Time
	// Temporary: the credentials are a session's, a role's or one that a user or root made for itself.
	Temporary bool
	// Lineage is where a session comes from. It is zero for an access key.
	Lineage Lineage

	brought map[string][]string // those of Tags that a session alone has

	key    *Key    // the stored access key, or the one that created the session; see Reference
	claims *claims // of a session

	use  *use   // of the access key; nil for sessions
	mark []byte // of the access key's secret: by it a session that this identity makes knows the secret again
}

// SameSecret reports whether two identities of one access key come from the same secret. Those of sessions do: their token has it.
func (i *Identity) SameSecret(as *Identity) bool { return bytes.Equal(i.mark, as.mark) }

// nobody has no fields, and nobody changes it.
var nobody = &Identity{}

// Nobody is the identity of an anonymous request.
func Nobody() *Identity { return nobody }

// Directory finds accounts and principals; *Store is one.
type Directory interface {
	// Account finds an account by its ID or its canonical ID.
	Account(id string) (Account, bool)
	// AccountByEmail finds an account by its e-mail address.
	AccountByEmail(email string) (Account, bool)
	// PrincipalID finds out whom a principal of a policy names: false if nobody. It returns the unique ID of a user, a role
	// or a role's session, and "" for an account.
	PrincipalID(ctx context.Context, who policy.Named) (string, bool, error)
	// PrincipalName is the ARN that a unique ID of PrincipalID has now, false if it is gone.
	PrincipalName(ctx context.Context, id string) (string, bool, error)
}
