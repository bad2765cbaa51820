package access

import "context"

// A Reference identifies the credentials that stored a rule, so that the rule can later act with
// their permissions. It contains no secrets, and is stored as JSON.
//
// A Reference survives the expiry of a session and the rotation of an access key, because rules are
// meant to outlive both. It never sheds the policies or tags that restricted them.
type Reference struct {
	Account string `json:"account"`
	// User is the unique ID of the user. It is empty for the account's root and for sessions.
	User string `json:"user,omitempty"`
	// Key is the ID of the access key, or of the key that created the session of a user or root.
	Key string `json:"key,omitempty"`
	// KeyHasPolicy reports whether Key had its own policy. The Reference is then valid only while
	// the key exists, because the policy is deleted with it.
	KeyHasPolicy bool `json:"key_has_policy,omitempty"`
	// Session holds the claims of a session token, without the credentials.
	Session *claims `json:"session,omitempty"`
}

// Reference returns a Reference to the identity.
func (i *Identity) Reference() Reference {
	ref := Reference{Account: i.Account.ID}
	if i.key != nil {
		ref.Key, ref.KeyHasPolicy = i.key.AccessKey, len(i.key.limits) > 0
	}
	switch {
	case i.claims != nil:
		c := *i.claims
		c.Key, c.Secret, c.Mark, c.Padding = "", "", nil, ""
		ref.Session = &c
	case !i.IsRoot():
		ref.User = i.ID
	}
	return ref
}

// CheckAs calls check with the current permissions of ref, and returns its result. The identity is
// nil if the user, role or restricted key was deleted, or if the account is deleted or disabled.
//
// If check fails, CheckAs calls it again with IAM data read from the system group, so that an
// outdated cache on this node cannot cause a permanent failure.
func (s *Store) CheckAs(ctx context.Context, ref *Reference, check func(*Identity) error) error {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	if check(s.resolveReference(n, ref)) == nil {
		return nil
	}
	if n, err = s.freshSnapshot(ctx); err != nil {
		return err
	}
	return check(s.resolveReference(n, ref))
}

// resolveReference returns the identity for ref in snapshot n, or nil if there is none.
func (s *Store) resolveReference(n *snapshot, ref *Reference) *Identity {
	user := ref.User
	if ref.Session != nil {
		user = ref.Session.Entity
	}
	k, exists := n.tables[tableKeys].docs[ref.Key].value.(*Key)
	exists = exists && k.Account == ref.Account && k.User == user
	switch {
	case ref.KeyHasPolicy && !exists:
		return nil
	case ref.Session != nil:
		c := *ref.Session
		c.outlivesKey = true
		return s.sessionIdentity(n, &c)
	case exists:
		return n.keyIdentity(k)
	}
	return n.newIdentity(ref.Account, ref.User, nil)
}
