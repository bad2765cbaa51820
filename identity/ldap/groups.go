package ldap

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"holdfast/internal/kind"
)

const (
	// maxGroups is the maximum number of groups of a user, including nested groups.
	maxGroups = 1000
	// maxGroupBytes limits the total size of their DNs and UUIDs, so that they fit in a document.
	maxGroupBytes = 160 << 10
)

// LookUpGroups is like LookUpUsers for the entries below the group bases. Each result has only a DN
// and a UUID.
func (d *Directory) LookUpGroups(ctx context.Context, groups ...Ref) ([]Result, error) {
	return d.lookUpAll(ctx, groups, func(c *conn, ref Ref) (*User, error) {
		entry, err := c.locate(ref, c.cfg.GroupBases, uuidAttributes)
		if entry == nil {
			return nil, err
		}
		return parseEntry(entry)
	})
}

// LookUpGroup returns the group with the given DN, or ErrNotFound.
func (d *Directory) LookUpGroup(ctx context.Context, dn string) (*User, error) {
	return onlyResult(d.LookUpGroups(ctx, Ref{DN: dn}))
}

// LookUpMember returns a user with the groups that list the given DN or name. No entry needs to have
// them.
func (d *Directory) LookUpMember(ctx context.Context, member Alias) (u *User, err error) {
	err = d.withConn(ctx, func(c *conn) error {
		u = &User{}
		return c.findGroups(u, cmp.Or(member.Name, member.DN), member.DN)
	})
	return u, err
}

// ShowsMembers reports whether the lookup account can search the members of a group that does not
// list the given user. A filter on a hidden attribute is undefined, and so is its negation (RFC 4511).
func (d *Directory) ShowsMembers(ctx context.Context, group string, absent *User) (shown bool, err error) {
	err = d.withConn(ctx, func(c *conn) error {
		hasAny := strings.NewReplacer("%s", "*", "%d", "*").Replace(c.cfg.GroupFilter)
		hasUser := expandFilter(c.cfg.GroupFilter, cmp.Or(cmp.Or(absent.Names...), absent.DN), absent.DN)
		entries, err := c.search(group, goldap.ScopeBaseObject, "(!"+hasUser+")", 1)
		if len(entries) == 0 { // the filter may also name an attribute that the schema lacks
			entries, err = c.search(group, goldap.ScopeBaseObject, hasAny, 1)
		}
		shown = len(entries) > 0
		return err
	})
	return shown, err
}

// findGroups sets the groups of u. It returns an error only if the server is unusable, and otherwise
// records in u what it could not confirm.
func (c *conn) findGroups(u *User, name, dn string) error {
	// Active Directory resolves nested groups if the filter has the rule LDAP_MATCHING_RULE_IN_CHAIN.
	nested := c.cfg.NestedGroups && strings.Contains(c.cfg.GroupFilter, "%d") && !strings.Contains(c.cfg.GroupFilter, "1.2.840.113556.1.4.1941")
	pending, err := c.searchGroups(u, name, dn)
	seen, uuids, size := map[string]bool{}, map[string]string{}, 0
	for ; len(pending) > 0 && err == nil; pending = pending[1:] {
		group := pending[0]
		if seen[group.DN] {
			continue
		}
		seen[group.DN] = true
		normal, invalid := normalize(group.DN)
		if size += max(len(normal), len(group.DN)) + len(group.UUID); len(seen) > maxGroups || size > maxGroupBytes {
			u.Incomplete = fmt.Sprintf("a user can have at most %d groups, whose DNs and UUIDs total %d KiB", maxGroups, maxGroupBytes>>10)
			break
		}
		if invalid == nil {
			uuids[normal] = group.UUID
		} else {
			u.InvalidGroups = append(u.InvalidGroups, Ref{strings.ToValidUTF8(kind.TruncateMessage(group.DN, maxDN), "?"), group.UUID})
		}
		if u.Incomplete != "" { // hundreds of further searches would delay the other users' refresh
			continue
		}
		parents, cached := c.parents[group.DN]
		if nested && !cached {
			// The DN also stands for %s, so that the group cannot match as a user of the same name.
			if parents, err = c.searchGroups(u, group.DN, group.DN); u.Incomplete == "" {
				c.parents[group.DN] = parents
			}
		}
		pending = append(pending, parents...)
	}
	slices.SortFunc(u.InvalidGroups, func(a, b Ref) int { return strings.Compare(a.DN, b.DN) })
	for _, group := range slices.Sorted(maps.Keys(uuids)) {
		u.Groups, u.GroupUUIDs = append(u.Groups, group), append(u.GroupUUIDs, uuids[group])
	}
	return err
}

// searchGroups returns the groups that match the group filter for a member. If the server truncates
// or rejects a search, it sets u.Incomplete.
func (c *conn) searchGroups(u *User, name, dn string) (groups []Ref, err error) {
	for _, base := range c.cfg.GroupBases {
		entries, err := c.search(base, goldap.ScopeWholeSubtree, expandFilter(c.cfg.GroupFilter, name, dn), maxGroups+1, uuidAttributes...)
		if err != nil {
			if err = fmt.Errorf("cannot search for groups below %q: %w", base, err); !isRejection(err) && !hasResult(err, goldap.LDAPResultTimeLimitExceeded) {
				return nil, err
			}
			u.Incomplete = err.Error()
		}
		for _, e := range entries {
			groups = append(groups, Ref{e.DN, entryUUID(e)})
		}
	}
	return groups, nil
}
