package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
	"holdfast/internal/release"
)

// The users and groups of an LDAP directory are ordinary entities of the first account, so policies,
// access keys and the protection of administrators apply to them unchanged. Such an entity is named
// DirectoryPrefix followed by the key of its DN. It is created when it first signs in or receives a
// policy. A user's record holds the last known state in the directory, which directorysync.go keeps
// current. Authorizing a request therefore never waits for the directory.

// DirectoryPrefix starts the name of each directory user and group. IAM names cannot contain a colon,
// so older releases reject these entities in an import.
const DirectoryPrefix = "ldap:"

// IsDirectoryName reports whether name refers to a directory user or group.
func IsDirectoryName(name string) bool {
	return len(name) >= len(DirectoryPrefix) && strings.EqualFold(name[:len(DirectoryPrefix)], DirectoryPrefix)
}

// DirectoryName returns the name of the entity with the given DN. If dn is not a DN, it returns
// DirectoryPrefix followed by dn.
func DirectoryName(dn string) string {
	if key, err := ldap.Key(dn); err == nil {
		dn = key
	}
	return DirectoryPrefix + dn
}

// DirectoryKey holds the properties of an access key that apply only to a directory user.
type DirectoryKey struct {
	// Username is the spelling of the user's name that policies see for this key. MinIO uses the
	// spelling with which the user signed in, so an imported key must keep it. See also Config.TypedNames.
	Username string `json:"ldap_username,omitempty"`
	// NoAdmin withholds the user's administrative policies from the key. It is set unless root or the
	// user created the key, because the directory can promote a user without involving root.
	NoAdmin bool `json:"no_admin,omitempty"`
}

// directorySession binds a session to the directory user from whom it is derived.
type directorySession struct {
	User string `json:"user"`           // unique ID
	UUID string `json:"uuid,omitempty"` // see ldap.User
	Name string `json:"name,omitempty"` // the name as it was typed; see Config.TypedNames
}

// directoryEntity returns the directory entity with the given name. A user can also be specified as
// DirectoryPrefix followed by a name with which the user signs in.
func (s *snapshot) directoryEntity(account string, kind Kind, name string) (*Entity, error) {
	text := name[len(DirectoryPrefix):]
	if e, ok := s.tables[traits[kind].table].docs[documentName(account, DirectoryName(text))].value.(*Entity); ok {
		return e, nil
	}
	if _, notDN := ldap.Key(text); notDN != nil && kind == User {
		isMatch := func(u *Entity) bool { return u.LDAP != nil && u.LDAP.Inactive == "" && u.LDAP.HasName(text) }
		if users := listInAccount(s, tableUsers, account, isMatch); len(users) == 1 {
			return users[0], nil
		}
	}
	return nil, errNotFound(kind.String(), name)
}

// directoryGroupNames returns the document names of a directory user's groups.
func (e *Entity) directoryGroupNames() (names []string) {
	if e.LDAP != nil {
		for _, dn := range e.LDAP.Groups {
			names = append(names, documentName(e.Account, DirectoryName(dn)))
		}
	}
	return names
}

// groupIDs returns the IDs of a user's groups. For a directory user, it omits the groups that have no
// record, and returns "" for each unreadable record.
func (s *snapshot) groupIDs(e *Entity) []string {
	ids := slices.Clip(e.Groups)
	for _, name := range e.directoryGroups {
		if r, exists := s.tables[tableGroups].docs[name]; exists && r.value == nil {
			ids = append(ids, "")
		} else if exists {
			ids = append(ids, r.value.(*Entity).ID)
		}
	}
	return ids
}

// isSuspended reports whether e is a directory user who has no access. Without a configured
// directory, nothing would revoke the access of a user who has left.
func (s *snapshot) isSuspended(e *Entity) bool {
	return e.LDAP != nil && (e.LDAP.Inactive != "" || !s.hasDirectory)
}

// isDirectorySessionValid reports whether the directory user from whom a session is derived is still
// active, and still the same person.
func (s *snapshot) isDirectorySessionValid(d *directorySession) bool {
	e := s.byID[d.User]
	return e != nil && e.LDAP != nil && !s.isSuspended(e) && e.LDAP.UUID == d.UUID
}

// setDirectoryUser adds the condition keys of a directory user to the user's identity. Policies see
// spelling if it is one of the user's names.
func (s *snapshot) setDirectoryUser(i *Identity, e *Entity, spelling string) {
	name := e.LDAP.Spelling(spelling)
	tags := map[string][]string{"ldap:user": {e.LDAP.DN}, "ldap:username": {name}}
	if len(e.LDAP.Groups) > 0 {
		tags["ldap:groups"] = e.LDAP.Groups
	}
	maps.Copy(tags, tagConditionKeys(principalTag, e.Tags))
	i.Tags, i.directory = tags, &directorySession{User: e.ID, UUID: e.LDAP.UUID}
	// As in MinIO, aws:username is the same as ldap:username, unless that would expose the data of a
	// local user.
	if _, taken := s.tables[tableUsers].docs[documentName(e.Account, name)]; !taken {
		i.Username = name
	}
}

// applyDirectoryKey restricts a directory user's identity to the properties of an access key.
func (s *snapshot) applyDirectoryKey(i *Identity, k *Key) {
	if e := s.byID[k.User]; e != nil && e.LDAP != nil {
		s.setDirectoryUser(i, e, k.Username)
	}
	if k.NoAdmin {
		grants := s.adminGrants(i.Policies)
		i.Policies, i.adminGrants = slices.DeleteFunc(i.Policies, func(p *policy.Policy) bool { return slices.Contains(grants, p) }), nil
	}
}

// IsDirectorySignIn reports whether the identity is a session that a directory user obtained with a
// password.
func (i *Identity) IsDirectorySignIn() bool { return i.claims != nil && i.claims.isDirectorySignIn() }

func (c *claims) isDirectorySignIn() bool {
	return c.Directory != nil && c.Directory.User == c.Entity && c.ParentKey == ""
}

// ownKeyActions maps the IAM operations that a directory user may perform on itself to their
// equivalents in MinIO's admin API.
var ownKeyActions = map[string]string{
	"CreateAccessKey": policy.AdminCreateServiceAccount, "UpdateAccessKey": policy.AdminUpdateServiceAccount,
	"DeleteAccessKey": policy.AdminRemoveServiceAccount, "ListAccessKeys": policy.AdminListServiceAccounts,
	"GetAccessKeyLastUsed": policy.AdminListServiceAccounts, "GetUser": policy.AdminGetUser,
}

// MayManageOwnKeys reports whether the identity may perform an IAM operation, such as
// "CreateAccessKey", on itself without a policy that allows it. This applies to a directory user who has
// signed in, unless a policy denies the operation. It does not apply to the user's access keys, so that
// a leaked key cannot create others.
func (i *Identity) MayManageOwnKeys(operation string, keys map[string][]string, now time.Time) bool {
	adminAction, ok := ownKeyActions[operation]
	if !ok || !i.IsDirectorySignIn() || len(i.Policies) == 0 || len(i.Session) > 0 {
		return false
	}
	all := map[string][]string{}
	maps.Copy(all, keys)
	maps.Copy(all, i.Tags)
	r := policy.Request{Action: "iam:" + operation, Resource: policy.Resource{ARN: i.ARN}, Principal: i.Principal, Keys: all, Time: now}
	return policy.Evaluate(&r, &policy.Policies{Identity: i.Policies}).Effect != policy.ExplicitDeny &&
		i.AuthorizeAdmin(adminAction, keys, now).Effect != policy.ExplicitDeny
}

// requireDirectory returns an error unless the cluster can have directory users.
func (s *Store) requireDirectory() error {
	if s.cfg.Directory == nil {
		return newError(CodeInvalidInput, "This node has no LDAP directory. Start all nodes with --ldap-url and the related flags.")
	}
	// An older node would accept the keys of an inactive user.
	return s.requireLevel(release.DirectoryUsers, "LDAP")
}

// NewDirectorySession verifies a directory user's password and creates a session. It uses only the
// Duration and Policy of opts. address is the client's IP address. The user is returned if the password
// is correct, even with an error.
func (s *Store) NewDirectorySession(ctx context.Context, address, name, password string, opts SessionOptions) (*ldap.User, Session, error) {
	if err := s.requireDirectory(); err != nil {
		return nil, Session{}, err
	}
	u, err := s.cfg.Directory.Authenticate(ctx, address, name, password)
	switch {
	case errors.Is(err, ldap.ErrRejected):
		return nil, Session{}, newError(CodeAccessDenied, "The user name or password is wrong, or the account is disabled.")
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
	if old.LDAP.UUID != "" && old.LDAP.UUID != e.LDAP.UUID {
		// The DN now belongs to another entry, so its keys may belong to a person who has left.
		for _, k := range n.accessKeys(e.Account, e.ID) {
			s.cfg.Logger.Warn("disabling an access key because its user's LDAP entry was replaced", "key", k.AccessKey, "user", e.Name)
			if err := s.SetKeyActive(ctx, e.Account, e.Name, k.AccessKey, false); err != nil && !IsNotFound(err) {
				return nil, err
			}
		}
	}
	return e, s.updateEntity(ctx, e.Account, User, e.Name, func(_ *snapshot, current *Entity) error {
		current.LDAP = e.LDAP
		return nil
	})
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
	if !IsNotFound(notFound) || account != s.root.Account.ID || k == Role {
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

// isEscapedDirectoryName reports whether text is the name of a directory user as it appears in an ARN.
// No other user name has both a percent sign and an equals sign.
func isEscapedDirectoryName(text string) bool {
	return strings.HasPrefix(text, escapeName(DirectoryPrefix)) && strings.Contains(text, "=")
}
