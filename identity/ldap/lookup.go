package ldap

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// maxGroups is the maximum number of groups of a user, including nested groups.
	maxGroups = 1000
	// maxName is the maximum length of a user name in bytes.
	maxName = 256
	// maxNames is the maximum number of names that are read from a user's entry.
	maxNames = 16
)

// ErrNotFound means that the directory has no such user or group.
var ErrNotFound = errors.New("not found in the directory")

// User is the state of a user in the directory. Package access stores it as JSON.
type User struct {
	DN string `json:"dn"`
	// UUID distinguishes the entry from an earlier one with the same DN. It is empty if the server
	// does not provide it.
	UUID string `json:"uuid,omitempty"`
	// Names lists the names with which the user can sign in, as the directory spells them. The first
	// is the user's main name.
	Names []string `json:"names,omitempty"`
	// Groups lists the DNs of the user's groups in sorted order. It is not looked up for an inactive user.
	Groups []string `json:"groups,omitempty"`
	// Inactive is the reason why the user has no access, or "" if the user is active.
	Inactive string `json:"inactive,omitempty"`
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

// LookUpUsers returns one result for each DN or user name. It fails if no server is usable.
func (d *Directory) LookUpUsers(ctx context.Context, users ...string) (results []Result, err error) {
	err = d.withConn(ctx, func(c *conn) error {
		for _, user := range users[len(results):] { // continue where the previous server failed
			u, err := c.lookUpUser(user)
			if _, usable := errors.AsType[*resultError](err); err != nil && (!usable || isServerFault(err)) {
				return err
			}
			results = append(results, Result{u, err})
		}
		return nil
	})
	return results, err
}

// isServerFault reports whether a server has responded that it cannot handle requests.
func isServerFault(err error) bool {
	return hasResult(err, goldap.LDAPResultBusy, goldap.LDAPResultUnavailable, goldap.LDAPResultOther, goldap.LDAPResultOperationsError, goldap.LDAPResultTimeLimitExceeded)
}

// LookUpUser returns the user with the given DN or name, or ErrNotFound.
func (d *Directory) LookUpUser(ctx context.Context, user string) (*User, error) {
	results, err := d.LookUpUsers(ctx, user)
	switch {
	case err != nil:
		return nil, err
	case results[0].User == nil && results[0].Err == nil:
		return nil, ErrNotFound
	}
	return results[0].User, results[0].Err
}

// LookUpGroup returns the server's spelling of a group's DN. It returns ErrNotFound unless the entry
// exists below a group base.
func (d *Directory) LookUpGroup(ctx context.Context, dn string) (string, error) {
	var entry *goldap.Entry
	err := d.withConn(ctx, func(c *conn) (err error) {
		entry, err = c.readEntry(dn)
		return err
	})
	if err != nil {
		return "", err
	}
	if entry == nil || !isBelow(entry.DN, d.cfg.GroupBases) {
		return "", ErrNotFound
	}
	return normalize(entry.DN)
}

// MissingGroups returns the DNs for which LookUpGroup would return ErrNotFound.
func (d *Directory) MissingGroups(ctx context.Context, dns []string) (missing []string, err error) {
	err = d.withConn(ctx, func(c *conn) error {
		missing = nil
		for _, dn := range dns {
			if entry, err := c.readEntry(dn); err != nil {
				return err
			} else if entry == nil || !isBelow(entry.DN, d.cfg.GroupBases) {
				missing = append(missing, dn)
			}
		}
		return nil
	})
	return missing, err
}

// lookUpUser returns the user with the given DN or name, or nil if there is none.
func (c *conn) lookUpUser(user string) (*User, error) {
	var entry *goldap.Entry
	var err error
	name := user
	if _, notDN := Key(user); notDN != nil {
		entry, err = c.findUser(name)
	} else if entry, err = c.readEntry(user, c.userAttributes()...); entry != nil && !isBelow(entry.DN, c.cfg.UserBases) {
		entry = nil
	} else {
		name = ""
	}
	if entry == nil {
		return nil, err
	}
	return c.resolveUser(entry, name)
}

func (c *conn) userAttributes() []string {
	all := []string{"entryUUID", "objectGUID", "nsUniqueId", "userAccountControl", "accountExpires", "pwdAccountLockedTime", "pwdEndTime", "nsAccountLock"}
	for _, a := range c.assertions {
		all = append(all, a.attribute)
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

// parseUser returns the user that an entry describes, without groups.
func (c *conn) parseUser(entry *goldap.Entry) (*User, error) {
	dn, err := normalize(entry.DN)
	if err != nil {
		return nil, &resultError{goldap.LDAPResultInvalidDNSyntax, err.Error()}
	}
	u := &User{DN: dn, Inactive: inactiveReason(entry, time.Now()), UUID: cmp.Or(
		hex.EncodeToString(entry.GetEqualFoldRawAttributeValue("objectGUID")), entry.GetEqualFoldAttributeValue("nsUniqueId"), entry.GetEqualFoldAttributeValue("entryUUID"))}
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
	if u.Groups, err = c.findGroups(u.Names[0], entry.DN); err != nil {
		return nil, err
	}
	return u, nil
}

// inactiveReason returns why an entry is disabled, or "". It ignores lockouts after failed sign-ins,
// because anyone can cause them, and they would stop the user's applications.
func inactiveReason(entry *goldap.Entry, now time.Time) string {
	const (
		accountDisable   = 2              // flag in userAccountControl
		ticksPerSecond   = 10_000_000     // accountExpires counts 100 ns since 1601; 0 means never
		secondsUntil1970 = 11_644_473_600 // from 1601
		permanentLock    = "000001010000" // OpenLDAP's password policy
	)
	get := entry.GetEqualFoldAttributeValue
	// A missing or malformed attribute yields the zero value, which has no effect.
	flags, _ := strconv.ParseInt(get("userAccountControl"), 10, 64)
	expires, _ := strconv.ParseInt(get("accountExpires"), 10, 64)
	end, _ := ber.ParseGeneralizedTime([]byte(get("pwdEndTime")))
	switch {
	case flags&accountDisable != 0, strings.HasPrefix(get("pwdAccountLockedTime"), permanentLock), strings.EqualFold(get("nsAccountLock"), "true"):
		return "the account is disabled"
	case expires > 0 && expires/ticksPerSecond-secondsUntil1970 <= now.Unix(), !end.IsZero() && !end.After(now):
		return "the account has expired"
	}
	return ""
}

// findGroups returns the sorted DNs of a user's groups. It never returns a partial list, because a
// missing group could hide a Deny statement.
func (c *conn) findGroups(name, dn string) ([]string, error) {
	// Active Directory resolves nested groups if the filter has the rule LDAP_MATCHING_RULE_IN_CHAIN.
	nested := c.cfg.NestedGroups && strings.Contains(c.cfg.GroupFilter, "%d") && !strings.Contains(c.cfg.GroupFilter, "1.2.840.113556.1.4.1941")
	pending, err := c.searchGroups(name, dn)
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	for ; len(pending) > 0; pending = pending[1:] {
		group, err := normalize(pending[0])
		if err != nil {
			return nil, &resultError{goldap.LDAPResultInvalidDNSyntax, err.Error()}
		}
		if found[group] {
			continue
		}
		if found[group] = true; len(found) > maxGroups {
			return nil, &resultError{goldap.LDAPResultSizeLimitExceeded, fmt.Sprintf("a user can have at most %d groups; narrow --ldap-group-base or --ldap-group-filter", maxGroups)}
		}
		parents, cached := c.parents[group]
		if nested && !cached {
			// The DN also stands for %s, so that the group cannot match as a user of the same name.
			if parents, err = c.searchGroups(pending[0], pending[0]); err != nil {
				return nil, err
			}
			c.parents[group] = parents
		}
		pending = append(pending, parents...)
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// searchGroups returns the DNs of the groups that match the group filter for a member.
func (c *conn) searchGroups(name, dn string) (groups []string, err error) {
	for _, base := range c.cfg.GroupBases {
		entries, err := c.search(base, goldap.ScopeWholeSubtree, expandFilter(c.cfg.GroupFilter, name, dn), maxGroups+1)
		if err != nil {
			return nil, fmt.Errorf("cannot search for groups below %q: %w", base, err)
		}
		for _, e := range entries {
			groups = append(groups, e.DN)
		}
	}
	return groups, nil
}
