package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/identity/ldap"
	"holdfast/internal/release"
)

// This file queries the directory, and stores the results as users and groups.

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
	case err != nil: // the details are not for an anonymous client
		s.cfg.Logger.Warn("cannot sign in an LDAP user", "error", err)
		return nil, Session{}, newError(CodeUnavailable, "Sign-in failed because the LDAP directory is unavailable. Try again later. "+
			"An administrator can find the cause with \"holdfast admin ldap check\".")
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return u, Session{}, err
	}
	e, known := s.withDirectoryState(n, u)
	hasPolicies := len(n.effectivePolicies(e)) > 0
	if known || hasPolicies { // users without a policy must not use up the quota
		if e, err = s.saveDirectoryUser(AsRoot(ctx), u); err != nil {
			return u, Session{}, err
		}
	}
	if !hasPolicies {
		return u, Session{}, newError(CodeAccessDenied, "No policy is attached to %s or to any of its groups. Ask an administrator for access.", u.DN)
	}
	c := claims{Account: e.Account, Entity: e.ID, Directory: &directorySession{User: e.ID, UUID: e.LDAP.UUID}}
	if s.cfg.TypedNames {
		c.Directory.Name = strings.TrimSpace(name)
	}
	session, err := s.newSession(ctx, c, SessionOptions{Policy: opts.Policy, Duration: opts.Duration})
	session.ARN, session.ID = e.ARN(), e.ID
	return u, session, err
}

// withDirectoryState returns a copy of a user's record with the given state, and reports whether the
// record exists.
func (s *Store) withDirectoryState(snap *snapshot, u *ldap.User) (e *Entity, exists bool) {
	state := *u
	e, err := snap.entity(s.root.Account.ID, User, DirectoryName(u.DN))
	if exists = err == nil && e.LDAP != nil; exists {
		state.UUID = cmp.Or(state.UUID, e.LDAP.UUID)
		if state.Inactive != "" { // an administrator stays protected
			state.Groups = e.LDAP.Groups
		}
		e = e.clone()
	} else {
		e = &Entity{Kind: User, Account: s.root.Account.ID, Name: DirectoryName(u.DN)}
	}
	e.LDAP = &state
	e.compile(s.cfg.Logger)
	return e, exists
}

// saveDirectoryUser creates or updates the record of a directory user.
func (s *Store) saveDirectoryUser(ctx context.Context, u *ldap.User) (*Entity, error) {
	e, err := s.updateDirectoryUser(ctx, u)
	if IsNotFound(err) {
		e, err = s.createEntity(ctx, Entity{Kind: User, Account: s.root.Account.ID, Name: DirectoryName(u.DN), LDAP: u})
	}
	if isConflict(err) { // a concurrent sign-in has created the record
		return s.updateDirectoryUser(ctx, u)
	}
	return e, err
}

func isConflict(err error) bool {
	e, ok := AsError(err)
	return ok && e.Code == CodeAlreadyExists
}

// updateDirectoryUser stores the state of a directory user in an existing record, if it has changed.
func (s *Store) updateDirectoryUser(ctx context.Context, u *ldap.User) (*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	e, exists := s.withDirectoryState(n, u)
	if !exists {
		return nil, errNotFound(User.String(), e.Name)
	}
	old := n.byID[e.ID]
	if sameRecord(old.LDAP, e.LDAP) {
		return old, nil
	}
	// The log is the only record of a change that comes from the directory.
	s.cfg.Logger.Info("an LDAP user has changed in the directory", "user", e.Name, "inactive", e.LDAP.Inactive, "replaced", e.LDAP.UUID != old.LDAP.UUID,
		"joined", difference(e.LDAP.Groups, old.LDAP.Groups), "left", difference(old.LDAP.Groups, e.LDAP.Groups))
	return e, s.updateEntity(ctx, e.Account, User, e.Name, func(_ *snapshot, current *Entity) error {
		current.LDAP = e.LDAP
		return nil
	})
}

// difference returns the elements of a that are not in b.
func difference(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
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
	text, u := strings.TrimSpace(name[len(DirectoryPrefix):]), &ldap.User{}
	if k == User {
		u, err = s.cfg.Directory.LookUpUser(ctx, text)
	} else if _, err = ldap.Key(text); err != nil {
		return nil, newError(CodeValidation, "A directory group must be specified by its DN: %v.", err)
	} else {
		u.DN, err = s.cfg.Directory.LookUpGroup(ctx, text)
	}
	switch {
	case errors.Is(err, ldap.ErrNotFound):
		return nil, &Error{Code: CodeNoSuchEntity, Missing: k.String(), Message: fmt.Sprintf("The directory has no unique %s %.300q that matches --ldap-%[1]s-base and --ldap-%[1]s-filter.", k, text)}
	case err != nil:
		return nil, newError(CodeDirectoryFailure, "Cannot query the LDAP directory: %v", err)
	case k == User:
		e, _ := s.withDirectoryState(n, u)
		return e, nil
	}
	if e, err := n.entity(s.root.Account.ID, Group, DirectoryName(u.DN)); err == nil {
		return e, nil
	}
	return &Entity{Kind: Group, Account: s.root.Account.ID, Name: DirectoryName(u.DN), LDAP: u}, nil
}

// SaveDirectoryEntity creates or updates the record for a result of LookUpDirectoryEntity.
func (s *Store) SaveDirectoryEntity(ctx context.Context, e *Entity) (*Entity, error) {
	switch {
	case e.Kind == User:
		// The state comes from the directory, so the caller needs no privileges to store it.
		return s.saveDirectoryUser(AsRoot(ctx), e.LDAP)
	case e.ID != "":
		return e, nil
	}
	created, err := s.createEntity(ctx, *e)
	if isConflict(err) {
		return s.Get(ctx, e.Account, Group, e.Name)
	}
	return created, err
}

// ResolveDirectoryEntity is like Get for a directory user or group, but also accepts every spelling
// that the directory accepts. If create is set, it creates a missing record. It needs no directory
// for the DN of an existing record, so that policies can be changed during an outage.
func (s *Store) ResolveDirectoryEntity(ctx context.Context, account string, k Kind, name string, create bool) (*Entity, error) {
	e, notFound := s.Get(ctx, account, k, name)
	_, notDN := ldap.Key(name[len(DirectoryPrefix):])
	// A user name may have passed to another entry, which must then get the permissions.
	if notFound == nil && (notDN == nil || !create) || notFound != nil && (!IsNotFound(notFound) || account != s.root.Account.ID) {
		return e, notFound
	}
	e, err := s.LookUpDirectoryEntity(ctx, k, name)
	switch {
	case err != nil || e.ID != "":
		return e, err
	case !create:
		return nil, notFound
	}
	return s.SaveDirectoryEntity(ctx, e)
}

// errDirectoryManaged is the error for a change that only the directory can make.
func errDirectoryManaged(what string) error {
	return newError(CodeUnmodifiable, "The %s of LDAP users and groups can be changed only in the directory.", what)
}
