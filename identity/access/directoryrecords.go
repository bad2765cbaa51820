package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"holdfast/identity/ldap"
	"holdfast/internal/release"
)

// This file queries the directory for sign-ins and for administrative requests.

// requireDirectory returns an error unless the cluster can have directory users.
func (s *Store) requireDirectory() error {
	if s.cfg.Directory == nil {
		return newError(CodeInvalidInput, "This node has no LDAP directory. Start all nodes with --ldap-url and the related flags.")
	}
	// An older node would accept the keys of an inactive user.
	return s.requireLevel(release.DirectoryUsers, "LDAP")
}

// NewDirectorySession verifies a directory user's password and creates a session. It uses only the
// Duration and Policy of opts. address is the client's IP address. A user who was found is returned even
// with an error, and is inactive unless the password was verified.
func (s *Store) NewDirectorySession(ctx context.Context, address, name, password string, opts SessionOptions) (*ldap.User, Session, error) {
	if err := s.requireDirectory(); err != nil {
		return nil, Session{}, err
	}
	u, err := s.cfg.Directory.Authenticate(ctx, address, name, password)
	switch {
	case errors.Is(err, ldap.ErrRejected):
		return u, Session{}, newError(CodeAccessDenied, "The user name or password is wrong, or the account is disabled.")
	case errors.Is(err, ldap.ErrThrottled):
		return nil, Session{}, newError(CodeThrottling, "Too many sign-ins have failed for this user name or from this address. Try again in a few minutes.")
	case err != nil:
		return nil, Session{}, s.signInUnavailable(err.Error())
	}
	e, err := s.admitDirectoryUser(ctx, u)
	if err != nil {
		return u, Session{}, err
	}
	c := claims{Account: e.Account, Entity: e.ID, Directory: &directorySession{User: e.ID, UUID: e.LDAP.UUID}}
	if s.cfg.TypedNames {
		c.Directory.Name = strings.TrimSpace(name)
	}
	session, err := s.newSession(ctx, c, SessionOptions{Policy: opts.Policy, Duration: opts.Duration})
	session.ARN, session.ID = e.ARN(), e.ID
	return u, session, err
}

// signInUnavailable logs the cause of a failed sign-in, and returns an error for an anonymous client.
func (s *Store) signInUnavailable(cause string) error {
	s.cfg.Logger.Warn("cannot sign in an LDAP user", "error", cause)
	return newError(CodeUnavailable, "Sign-in failed because the LDAP directory is unavailable. Try again later. "+
		"An administrator can find the cause with \"holdfast admin ldap check\".")
}

// admitDirectoryUser stores the state of an authenticated user, and returns the record if the user may
// have a session.
func (s *Store) admitDirectoryUser(ctx context.Context, u *ldap.User) (*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	var renamed []*Entity
	for _, ref := range u.GroupRefs() {
		if g := n.ownRecord(Group, newEntryKey(ref)); g != nil && g.LDAP.DN != ref.DN {
			renamed = append(renamed, g)
		}
	}
	_, _ = s.refreshDirectoryEntities(ctx, renamed, false) // after a failure, a group only restricts
	if n, err = s.currentSnapshot(ctx); err != nil {
		return nil, err
	}
	old, e := s.withDirectoryState(n, User, u, nil)
	hasPolicies := len(n.effectivePolicies(e)) > 0
	if e.LDAP.Inactive != "" || u.Incomplete != "" && !hasPolicies {
		return nil, s.signInUnavailable(cmp.Or(e.LDAP.Inactive, u.Incomplete))
	}
	if old != nil || hasPolicies { // users without a policy must not use up the quota
		e, err = s.saveDirectoryState(ctx, User, u)
	}
	if err == nil && !hasPolicies {
		err = newError(CodeAccessDenied, "No policy is attached to %s or to any of its groups. Ask an administrator for access.", u.DN)
	}
	return e, err
}

// LookUpDirectoryEntity queries the directory for a user or group of the first account. name is
// DirectoryPrefix followed by a DN or a user's name. The result has the current state, and has no ID if
// the entity has no record.
func (s *Store) LookUpDirectoryEntity(ctx context.Context, k Kind, name string) (*Entity, error) {
	if err := s.requireDirectory(); err != nil {
		return nil, err
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	var u *ldap.User
	text := strings.TrimSpace(name[len(DirectoryPrefix):])
	if k == User {
		u, err = s.cfg.Directory.LookUpUser(ctx, text)
	} else if _, err = ldap.Key(text); err != nil {
		return nil, newError(CodeValidation, "A directory group must be specified by its DN: %v.", err)
	} else {
		u, err = s.cfg.Directory.LookUpGroup(ctx, text)
	}
	switch {
	case errors.Is(err, ldap.ErrNotFound):
		return nil, &Error{Code: CodeNoSuchEntity, Missing: k.String(), Message: fmt.Sprintf("The directory has no unique %s %.300q that matches --ldap-%[1]s-base and --ldap-%[1]s-filter.", k, text)}
	case err != nil:
		return nil, newError(CodeDirectoryFailure, "Cannot query the LDAP directory: %v", err)
	}
	_, e, _ := s.previewDirectoryState(ctx, n, k, u)
	return e, nil
}

// SaveDirectoryEntity creates or updates the record for a result of LookUpDirectoryEntity.
func (s *Store) SaveDirectoryEntity(ctx context.Context, e *Entity) (*Entity, error) {
	return s.saveDirectoryState(ctx, e.Kind, e.LDAP)
}

// MissingDirectoryUser returns an argument for SaveDirectoryEntity that reserves a DN without an entry.
func MissingDirectoryUser(account, dn string) *Entity {
	return &Entity{Kind: User, Account: account, Name: DirectoryName(dn), LDAP: &ldap.User{DN: dn, Inactive: reasonMissing}}
}

// FormerDirectoryOwners returns the users or groups that had a DN before they were renamed or replaced.
func (s *Store) FormerDirectoryOwners(ctx context.Context, k Kind, dn string) ([]*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.formerOwners(k, DirectoryName(dn)), nil
}

// ResolveDirectoryEntity is like Get for a directory user or group, but also accepts every spelling
// that the directory accepts. If create is set, it creates a missing record. It needs no directory
// for the DN of an existing record, so that policies can be changed during an outage.
func (s *Store) ResolveDirectoryEntity(ctx context.Context, account string, k Kind, name string, create bool) (*Entity, error) {
	stored, notFound := s.Get(ctx, account, k, name)
	if notFound == nil && !create || notFound != nil && (!IsNotFound(notFound) || account != s.root.Account.ID) {
		return stored, notFound
	}
	// The name or DN may have passed to another entry, which must then get the permissions.
	e, err := s.LookUpDirectoryEntity(ctx, k, name)
	switch {
	case err != nil && stored != nil && stored.Name == DirectoryName(name[len(DirectoryPrefix):]):
		return stored, nil
	case err != nil:
		return nil, err
	case e.ID == "" && !create:
		return nil, notFound
	}
	return s.SaveDirectoryEntity(ctx, e)
}

// findKeySuccessor returns the user who gets an orphaned key when it is enabled, and the name of the
// key's present owner. user can name either of them. For any other key, it returns user and nil.
func (s *Store) findKeySuccessor(ctx context.Context, account, user, accessKey string) (string, *Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return "", nil, err
	}
	k, ok := n.tables[tableKeys].docs[accessKey].value.(*Key)
	if !ok || !n.isOrphaned(k) {
		return user, nil, nil
	}
	owner := n.byID[k.User]
	name := DirectoryName(owner.directoryRef().DN)
	if named, err := n.entity(account, User, user); err != nil || named != owner && named.Name != name {
		return user, nil, err
	}
	if who, _ := ctx.Value(callerKey{}).(caller); !who.root {
		return "", nil, newError(CodeAccessDenied, "The key belongs to an earlier directory entry with the same DN, so only root can enable it.")
	}
	successor, err := s.ResolveDirectoryEntity(ctx, account, User, name, true)
	return owner.Name, successor, err
}

// errDirectoryManaged is the error for a change that only the directory can make.
func errDirectoryManaged(what string) error {
	return newError(CodeUnmodifiable, "The %s of LDAP users and groups can be changed only in the directory.", what)
}
