package access

import "context"

// A Reference identifies the credentials that were used to create a rule, such as a replication
// rule. It allows the rule to run later with the permissions of those credentials. A Reference
// contains no secrets and is stored as JSON.
//
// A Reference stays valid after a session expires or an access key is rotated, because the rule
// must keep working. Any policies or tags that restricted the original credentials continue to
// apply.
type Reference struct {
	Account string `json:"account"`
	// User is the unique ID of the user. It is empty for the root user and for sessions.
	User string `json:"user,omitempty"`
	// Key is the ID of the access key. For a session of a user or the root user, it is the key that
	// created the session.
	Key string `json:"key,omitempty"`
	// KeyHasPolicy reports whether the access key had its own policy. If so, the Reference is valid
	// only while the key exists, because deleting the key also deletes its policy.
	KeyHasPolicy bool `json:"key_has_policy,omitempty"`
	// Directory is set if the credentials are derived from a directory user.
	Directory *directorySession `json:"ldap,omitempty"`
	// Session holds the claims of a session token, without the credentials.
	Session *claims `json:"session,omitempty"`
}

// Reference returns a Reference to the identity.
func (i *Identity) Reference() Reference {
	ref := Reference{Account: i.Account.ID, Directory: i.directory}
	if i.key != nil {
		ref.Key, ref.KeyHasPolicy = i.key.AccessKey, len(i.key.policies) > 0
	}
	switch {
	case i.claims != nil:
		c := *i.claims
		c.Key, c.Secret, c.ParentMAC, c.Padding = "", "", nil, ""
		ref.Session = &c
	case !i.IsRoot():
		ref.User = i.ID
	}
	return ref
}

// CheckAs calls check with the identity that ref refers to, and returns the result. The identity
// has its current permissions. It is nil in these cases:
//
//   - The user or role was deleted, or the user is not active in its directory.
//   - The access key had its own policy and was deleted.
//   - The account was deleted or disabled.
//
// If check fails, CheckAs reloads the IAM data from the system group and calls check again. This
// prevents an outdated cache on this node from causing a permanent failure.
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

// resolveReference returns the identity for ref in the given snapshot, or nil if there is none.
func (s *Store) resolveReference(snap *snapshot, ref *Reference) *Identity {
	user := ref.User
	if ref.Session != nil {
		user = ref.Session.Entity
	}
	k, exists := snap.tables[tableKeys].docs[ref.Key].value.(*Key)
	exists = exists && k.Account == ref.Account && k.User == user
	switch {
	case ref.KeyHasPolicy && !exists, ref.Directory != nil && !snap.isDirectorySessionValid(ref.Directory):
		return nil
	case ref.Session != nil:
		c := *ref.Session
		c.outlivesKey = true
		return s.sessionIdentity(snap, &c)
	case exists:
		return snap.keyIdentity(k)
	}
	return snap.newIdentity(ref.Account, ref.User, nil)
}
