package ldap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// maxName is the maximum length of a user name in bytes.
	maxName = 256
	// maxNames is the maximum number of names that are read from a user's entry.
	maxNames = 16
)

// ErrNotFound means that the directory has no such user or group.
var ErrNotFound = errors.New("not found in the directory")

// User is the state of a user or group in the directory. Package access stores it as JSON.
type User struct {
	DN string `json:"dn"`
	// UUID identifies the entry across renames. It is empty if the server does not provide it.
	UUID string `json:"uuid,omitempty"`
	// Names lists the names with which the user can sign in, as the directory spells them. The first
	// is the user's main name.
	Names []string `json:"names,omitempty"`
	// Groups lists the DNs of the user's groups in sorted order. It is not looked up for an inactive user.
	Groups []string `json:"groups,omitempty"`
	// Inactive is the reason why the user has no access, or "" if the user is active.
	Inactive string `json:"inactive,omitempty"`
	// GroupUUIDs holds the UUID, or "", of each element of Groups. Release 0.5.0 discards this field
	// and the following ones.
	GroupUUIDs []string `json:"group_uuids,omitempty"`
	// InvalidGroups lists the user's groups whose DNs cannot be parsed.
	InvalidGroups []Ref `json:"invalid_groups,omitempty"`
	// Incomplete is the reason why the user may have further groups, or "".
	Incomplete string `json:"incomplete,omitempty"`
	// Status is StatusHidden, StatusAbsent, or "" if the entry shows whether the account is active.
	Status string `json:"status,omitempty"`

	// Former lists the entry's earlier names. Package access sets this field and the following ones.
	Former []Alias `json:"former,omitempty"`
	// Unconfirmed lists the earlier groups that the user is not known to have left.
	Unconfirmed []Ref `json:"unconfirmed,omitempty"`
	// Tracked reports whether a missing entry is still searched for by its UUID.
	Tracked bool `json:"tracked,omitempty"`
	// StaleSince is the time at which the state was last confirmed, if a later refresh has failed for it.
	StaleSince time.Time `json:"stale_since,omitzero"`
}

// Alias holds the DN and main name that an entry had at one time.
type Alias struct {
	DN   string `json:"dn"`
	Name string `json:"name,omitempty"`
}

// Ref returns the DN and UUID of the entry.
func (u *User) Ref() Ref { return Ref{u.DN, u.UUID} }

// GroupRefs returns the DN and UUID of each element of Groups.
func (u *User) GroupRefs() []Ref {
	refs := make([]Ref, len(u.Groups))
	for i, dn := range u.Groups {
		if refs[i].DN = dn; i < len(u.GroupUUIDs) {
			refs[i].UUID = u.GroupUUIDs[i]
		}
	}
	return refs
}

// HasGroupUUID reports whether the directory lists the user in the group with the given UUID.
func (u *User) HasGroupUUID(uuid string) bool {
	return uuid != "" && (slices.Contains(u.GroupUUIDs, uuid) || slices.ContainsFunc(u.InvalidGroups, func(g Ref) bool { return g.UUID == uuid }))
}

// Spelling returns name if it is one of the user's names in any case, and otherwise the main name.
func (u *User) Spelling(name string) string {
	if u.HasName(name) || len(u.Names) == 0 {
		return name
	}
	return u.Names[0]
}

// HasName reports whether the user can sign in with name.
func (u *User) HasName(name string) bool {
	return name != "" && slices.ContainsFunc(u.Names, func(n string) bool { return Fold(n) == Fold(name) })
}

// HasMainName reports whether name is the user's main name.
func (u *User) HasMainName(name string) bool {
	return len(u.Names) > 0 && Fold(u.Names[0]) == Fold(name)
}

func isValidName(name string) bool {
	return name != "" && len(name) <= maxName && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// Result is the outcome of looking up one user.
type Result struct {
	// User is nil if the directory has no such user, or if Err is set.
	User *User
	// Err is set if the server rejected a search or truncated its result.
	Err error
}

// LookUpUsers returns one result for each user. If a user no longer exists, the result is the entry
// that now has its DN, if any. If no server is usable, it returns the results so far and an error.
func (d *Directory) LookUpUsers(ctx context.Context, users ...Ref) ([]Result, error) {
	return d.lookUpAll(ctx, users, (*conn).lookUpUser)
}

func (d *Directory) lookUpAll(ctx context.Context, refs []Ref, lookUp func(*conn, Ref) (*User, error)) (results []Result, err error) {
	err = d.withConn(ctx, func(c *conn) error {
		for _, ref := range refs[len(results):] { // continue where the previous server failed
			u, err := lookUp(c, ref)
			// A removed user must lose access even if the search for its UUID times out.
			if err != nil && !isRejection(err) && !errors.Is(err, errUUIDSearch) {
				return err
			}
			results = append(results, Result{u, err})
		}
		return nil
	})
	return results, err
}

// isRejection reports whether err is a response that concerns only one request, and not the server.
func isRejection(err error) bool {
	_, responded := errors.AsType[*resultError](err)
	return responded && !hasResult(err, goldap.LDAPResultBusy, goldap.LDAPResultUnavailable, goldap.LDAPResultOther, goldap.LDAPResultOperationsError, goldap.LDAPResultTimeLimitExceeded)
}

// LookUpUser returns the user with the given DN or name, or ErrNotFound.
func (d *Directory) LookUpUser(ctx context.Context, user string) (*User, error) {
	return onlyResult(d.LookUpUsers(ctx, Ref{DN: user}))
}

func onlyResult(results []Result, err error) (*User, error) {
	switch {
	case err != nil:
		return nil, err
	case results[0].User == nil && results[0].Err == nil:
		return nil, ErrNotFound
	}
	return results[0].User, results[0].Err
}

// lookUpUser returns the user that ref identifies, or nil if there is none. ref.DN can be a user name.
func (c *conn) lookUpUser(ref Ref) (*User, error) {
	var entry *goldap.Entry
	var err error
	name := ""
	if _, notDN := Key(ref.DN); notDN != nil {
		name = ref.DN
		entry, err = c.findUser(name)
	} else {
		entry, err = c.locate(ref, c.cfg.UserBases, c.userAttributes())
	}
	if entry == nil {
		return nil, err
	}
	return c.resolveUser(entry, name)
}

func (c *conn) userAttributes() []string {
	all := slices.Concat(uuidAttributes, statusAttributes, []string{"sAMAccountName"})
	for _, a := range c.assertions {
		if !slices.Contains(all, a.attribute) {
			all = append(all, a.attribute)
		}
	}
	return all
}

// findUser returns the only entry that matches the user filter for name. Among several, it returns the
// only one with that main name, so that a user who can edit a secondary name cannot lock out another.
// Otherwise it returns nil.
func (c *conn) findUser(name string) (*goldap.Entry, error) {
	if !isValidName(name) {
		return nil, nil
	}
	var found []*goldap.Entry
	for _, base := range c.cfg.UserBases {
		entries, err := c.search(base, goldap.ScopeWholeSubtree, expandFilter(c.cfg.UserFilter, name, ""), maxNames, c.userAttributes()...)
		if err != nil && !hasResult(err, goldap.LDAPResultNoSuchObject) {
			return nil, fmt.Errorf("cannot search for users below %q: %w", base, err)
		}
		found = append(found, entries...)
	}
	// One base can contain another.
	slices.SortFunc(found, func(a, b *goldap.Entry) int { return strings.Compare(a.DN, b.DN) })
	if found = slices.CompactFunc(found, func(a, b *goldap.Entry) bool { return a.DN == b.DN }); len(found) > 1 {
		found = slices.DeleteFunc(found, func(e *goldap.Entry) bool {
			u, err := c.parseUser(e)
			return err != nil || !u.HasMainName(name)
		})
	}
	if len(found) != 1 {
		return nil, nil
	}
	return found[0], nil
}

// parseEntry returns the DN and UUID of an entry.
func parseEntry(entry *goldap.Entry) (*User, error) {
	dn, err := normalize(entry.DN)
	if err != nil {
		return nil, &resultError{goldap.LDAPResultInvalidDNSyntax, err.Error()}
	}
	return &User{DN: dn, UUID: entryUUID(entry)}, nil
}

// parseUser returns the user that an entry describes, without groups.
func (c *conn) parseUser(entry *goldap.Entry) (*User, error) {
	u, err := parseEntry(entry)
	if err != nil {
		return nil, err
	}
	u.Inactive, u.Status = inactiveReason(entry, time.Now()), statusVisibility(entry)
	for _, a := range c.assertions {
		for _, value := range entry.GetEqualFoldAttributeValues(a.attribute) {
			if name := a.name(value); isValidName(name) && !u.HasName(name) && len(u.Names) < maxNames {
				u.Names = append(u.Names, name)
			}
		}
	}
	if len(u.Names) == 0 {
		u.Inactive = "the lookup account cannot read the attribute " + c.assertions[0].attribute
	}
	return u, nil
}

// resolveUser returns the user that an entry describes, with its groups. foundAs is the name with
// which findUser returned the entry, or "".
func (c *conn) resolveUser(entry *goldap.Entry, foundAs string) (*User, error) {
	u, err := c.parseUser(entry)
	if err != nil || u.Inactive != "" {
		return u, err
	}
	if !u.HasMainName(foundAs) { // policies rely on the main name being unique
		match, err := c.findUser(u.Names[0])
		if err != nil {
			return nil, err
		}
		if match == nil || match.DN != entry.DN {
			u.Inactive = "the entry does not match the user filter, or another entry has the same name"
			return u, nil
		}
	}
	if err := c.findGroups(u, u.Names[0], entry.DN); err != nil {
		return nil, err
	}
	return u, nil
}
