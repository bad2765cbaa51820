package access

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// Limits on a role's maximum session and sign-in durations, in seconds.
const (
	minMaxSession     = 3600
	maxMaxSession     = 12 * 3600
	defaultMaxSession = 3600
	minMaxSignin      = 3600
	maxMaxSignin      = 90 * 24 * 3600
)

// Create creates the user, group or role that e describes, and assigns its ID and creation time.
func (s *Store) Create(ctx context.Context, e Entity) (*Entity, error) {
	t := traits[e.Kind]
	if err := checkName(t.field, e.Name, t.longest); err != nil {
		return nil, err
	}
	if err := checkPath(&e.Path); err != nil {
		return nil, err
	}
	if err := e.checkRest(); err != nil {
		return nil, err
	}
	id, err := draw(s.cfg.Rand, t.prefix, capitals, idLetters)
	if err != nil {
		return nil, err
	}
	e.ID, e.Created = id, s.cfg.Now().UTC()
	return &e, s.change(ctx, func(c *edit) error {
		if _, ok := c.n.account(e.Account); !ok {
			return missing("account", e.Account)
		}
		if e.Kind == Role {
			if err := e.pinTrust(c.n); err != nil {
				return err
			}
		}
		if _, there := c.n.tables[t.table].docs[place(e.Account, e.Name)]; there {
			return alreadyThere(e.Kind.String(), e.Name)
		}
		if len(list(c.n, t.table, e.Account, all[*Entity])) >= t.limit {
			return quota(t.quota, t.limit)
		}
		c.put(t.table, place(e.Account, e.Name), &e)
		return nil
	})
}

func all[T any](T) bool { return true }

func alreadyThere(what, name string) error {
	return refuse(CodeAlreadyExists, "%s with name %s already exists.", strings.ToUpper(what[:1])+what[1:], name)
}

func quota(name string, limit int) error {
	return refuse(CodeLimitExceeded, "Cannot exceed quota for %s: %d", name, limit)
}

// validateAttributes validates the entity's tags and role settings. It also sets the default
// session duration of a role.
func (e *Entity) checkRest() error {
	if err := checkTags(e.Tags); err != nil {
		return err
	}
	if e.Kind != Role {
		return nil
	}
	e.MaxSession = cmp.Or(e.MaxSession, defaultMaxSession)
	if e.MaxSession < minMaxSession || e.MaxSession > maxMaxSession {
		return refuse(CodeValidation, "Value at 'maxSessionDuration' failed to satisfy constraint: Member must be between %d and %d", minMaxSession, maxMaxSession)
	}
	if e.MaxSignin != 0 && (e.MaxSignin < minMaxSignin || e.MaxSignin > maxMaxSignin) {
		return refuse(CodeValidation, "Value at 'maxSigninSessionDuration' failed to satisfy constraint: Member must be between %d and %d", minMaxSignin, maxMaxSignin)
	}
	if len(e.Description) > maxDescription {
		return refuse(CodeValidation, "Value at 'description' failed to satisfy constraint: Member must have length less than or equal to %d", maxDescription)
	}
	return nil
}

// Get returns the entity with the given name, which is case-insensitive.
func (s *Store) Get(ctx context.Context, account string, k Kind, name string) (*Entity, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return n.entity(account, k, name)
}

// FindByID returns the entity with the given unique ID.
func (s *Store) Find(ctx context.Context, id string) (*Entity, bool, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, false, err
	}
	e, ok := n.byID[id]
	return e, ok, nil
}

// List returns the account's entities of kind k whose path starts with pathPrefix, sorted by name.
func (s *Store) List(ctx context.Context, account string, k Kind, pathPrefix string) ([]*Entity, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return list(n, traits[k].table, account, func(e *Entity) bool { return strings.HasPrefix(e.Path, pathPrefix) }), nil
}

// Members returns the users in a group.
func (s *Store) Members(ctx context.Context, g *Entity) ([]*Entity, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return n.members(g), nil
}

func (n *snapshot) members(g *Entity) []*Entity {
	return list(n, tableUsers, g.Account, func(u *Entity) bool { return slices.Contains(u.Groups, g.ID) })
}

// GroupsOf returns the groups that a user belongs to, sorted by name.
func (s *Store) GroupsOf(ctx context.Context, u *Entity) ([]*Entity, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return list(n, tableGroups, u.Account, func(g *Entity) bool { return slices.Contains(u.Groups, g.ID) }), nil
}

// updateEntity applies f to a copy of an entity and stores the result.
func (s *Store) update(ctx context.Context, account string, k Kind, name string, f func(n *snapshot, e *Entity) error) error {
	return s.change(ctx, func(c *edit) error {
		old, err := c.n.entity(account, k, name)
		if err != nil {
			return err
		}
		e := old.copied()
		if err := f(c.n, e); err != nil {
			return err
		}
		from, to := place(account, old.Name), place(account, e.Name)
		if from != to {
			if _, there := c.n.tables[traits[k].table].docs[to]; there {
				return alreadyThere(k.String(), e.Name)
			}
			c.drop(traits[k].table, from)
		}
		c.put(traits[k].table, to, e)
		return nil
	})
}

// Rename changes the name or path of a user or group. An empty newName or newPath keeps the current
// value.
func (s *Store) Rename(ctx context.Context, account string, k Kind, name, newName, newPath string) error {
	if newName != "" {
		if err := checkName("new"+k.String(), newName, traits[k].longest); err != nil {
			return err
		}
	}
	if newPath != "" {
		if err := checkPath(&newPath); err != nil {
			return err
		}
	}
	return s.update(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		if newName != "" {
			e.Name = newName
		}
		if newPath != "" {
			e.Path = newPath
		}
		return nil
	})
}

// PutInline adds an inline policy to an entity, replacing any policy with the same name.
func (s *Store) PutInline(ctx context.Context, account string, k Kind, name, policyName, doc string) error {
	if err := checkName("policyName", policyName, 128); err != nil {
		return err
	}
	limit := traits[k].inline
	p, err := policy.Compile([]byte(doc), policy.Rules{Name: "inline/" + policyName, MaxSize: maxDocumentLen})
	if err != nil {
		return err
	}
	return s.update(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		e.Inline[policyName] = doc
		total := 0
		for _, d := range e.Inline {
			if q, err := policy.Compile([]byte(d), policy.Rules{MaxSize: maxDocumentLen}); err == nil {
				total += q.Size()
			}
		}
		if p.Size() > limit || total > limit || len(e.Inline) > maxInline {
			return refuse(CodeLimitExceeded, "Maximum policy size of %d bytes exceeded for %s %s", limit, k, e.Name)
		}
		return nil
	})
}

// DeleteInline deletes an inline policy from an entity.
func (s *Store) DeleteInline(ctx context.Context, account string, k Kind, name, policyName string) error {
	return s.update(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		if _, there := e.Inline[policyName]; !there {
			return missing(k.String()+" policy", policyName)
		}
		delete(e.Inline, policyName)
		return nil
	})
}

// Attach attaches a managed policy to an entity. It is not an error if the policy is already
// attached.
func (s *Store) Attach(ctx context.Context, account string, k Kind, name, arn string) error {
	return s.update(ctx, account, k, name, func(n *snapshot, e *Entity) error {
		m, err := n.managed(account, arn)
		if err != nil {
			return err
		}
		e.Attached = slices.DeleteFunc(e.Attached, func(a Attachment) bool { return a.ARN == arn })
		e.Attached = append(e.Attached, Attachment{arn, m.ID})
		if len(e.Attached) > maxAttached {
			return quota("AttachedPoliciesPer"+strings.ToUpper(k.String()[:1])+k.String()[1:], maxAttached)
		}
		return nil
	})
}

// Detach detaches a managed policy from an entity.
func (s *Store) Detach(ctx context.Context, account string, k Kind, name, arn string) error {
	return s.update(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		before := len(e.Attached)
		e.Attached = slices.DeleteFunc(e.Attached, func(a Attachment) bool { return a.ARN == arn })
		if len(e.Attached) == before {
			return refuse(CodeNoSuchEntity, "Policy %s was not found.", arn)
		}
		return nil
	})
}

// AddUserToGroup adds a user to a group.
func (s *Store) Join(ctx context.Context, account, group, user string) error {
	return s.update(ctx, account, User, user, func(n *snapshot, e *Entity) error {
		g, err := n.entity(account, Group, group)
		if err != nil {
			return err
		}
		// Drop deleted groups, so that they do not count toward the quota.
		e.Groups = slices.DeleteFunc(e.Groups, func(id string) bool { return id == g.ID || n.byID[id] == nil })
		e.Groups = append(e.Groups, g.ID)
		if len(e.Groups) > maxUserGroups {
			return quota("GroupsPerUser", maxUserGroups)
		}
		return nil
	})
}

// RemoveUserFromGroup removes a user from a group. It is not an error if the user is not a member.
func (s *Store) Leave(ctx context.Context, account, group, user string) error {
	return s.update(ctx, account, User, user, func(n *snapshot, e *Entity) error {
		g, err := n.entity(account, Group, group)
		if err != nil {
			return err
		}
		e.Groups = slices.DeleteFunc(e.Groups, func(id string) bool { return id == g.ID })
		return nil
	})
}

// UpdateTags replaces the tags of an entity with the result of f.
func (s *Store) Retag(ctx context.Context, account string, k Kind, name string, f func([]Tag) []Tag) error {
	return s.update(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		e.Tags = f(e.Tags)
		return checkTags(e.Tags)
	})
}

// UpdateRole applies f to a copy of a role and stores its trust policy, description and duration
// limits.
func (s *Store) SetRole(ctx context.Context, account, name string, f func(e *Entity)) error {
	return s.update(ctx, account, Role, name, func(n *snapshot, e *Entity) error {
		c := *e
		f(&c)
		changed := e.Trust != c.Trust
		e.Trust, e.Description, e.MaxSession, e.MaxSignin = c.Trust, c.Description, c.MaxSession, c.MaxSignin
		if changed {
			if err := e.pinTrust(n); err != nil {
				return err
			}
		}
		return e.checkRest()
	})
}

// Delete deletes an entity. Unless force is set, the entity must have no policies, group
// memberships or access keys, as on AWS.
func (s *Store) Delete(ctx context.Context, account string, k Kind, name string, force bool) error {
	return s.change(ctx, func(c *edit) error {
		e, err := c.n.entity(account, k, name)
		if err != nil {
			return err
		}
		keys := c.n.keysOf(account, e.ID)
		if !force {
			if err := c.n.deletable(e, len(keys)); err != nil {
				return err
			}
		}
		if k == User {
			for _, key := range keys {
				c.dropKey(key.AccessKey)
			}
		}
		c.drop(traits[k].table, place(account, name))
		return nil
	})
}

func (n *snapshot) deletable(e *Entity, keys int) error {
	switch {
	case len(e.Attached) > 0 && len(n.attached(e.Account, e.Attached)) > 0:
		return refuse(CodeDeleteConflict, "Cannot delete entity, must detach all policies first.")
	case len(e.Inline) > 0:
		return refuse(CodeDeleteConflict, "Cannot delete entity, must delete policies first.")
	case e.Kind == Group && len(n.members(e)) > 0, e.Kind == User && slices.ContainsFunc(e.Groups, func(id string) bool { return n.byID[id] != nil }):
		return refuse(CodeDeleteConflict, "Cannot delete entity, must remove users from group first.")
	case e.Kind == User && keys > 0:
		return refuse(CodeDeleteConflict, "Cannot delete entity, must delete access keys first.")
	}
	return nil
}

// AccountSummary returns an account's entity counts and quotas, keyed as in IAM's
// GetAccountSummary.
func (s *Store) Counts(ctx context.Context, account string) (map[string]int, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	rootKeys := 0
	if len(n.keysOf(account, "")) > 0 || account == s.root.Account.ID {
		rootKeys = 1
	}
	counts := map[string]int{
		"Users": len(list(n, tableUsers, account, all[*Entity])), "Groups": len(list(n, tableGroups, account, all[*Entity])),
		"Roles": len(list(n, tableRoles, account, all[*Entity])), "Policies": len(list(n, tablePolicies, account, all[*Managed])),
		"AccountAccessKeysPresent": rootKeys,
	}
	maps.Copy(counts, map[string]int{
		"UsersQuota": maxUsers, "GroupsQuota": maxGroups, "RolesQuota": maxRoles, "PoliciesQuota": maxPolicies, "GroupsPerUserQuota": maxUserGroups,
		"AccessKeysPerUserQuota": maxKeys, "VersionsPerPolicyQuota": maxVersions, "PolicySizeQuota": policy.MaxManaged, "UserPolicySizeQuota": policy.MaxUser,
		"GroupPolicySizeQuota": policy.MaxGroup, "RolePolicySizeQuota": policy.MaxRole, "AssumeRolePolicySizeQuota": policy.MaxTrust,
		"AttachedPoliciesPerUserQuota": maxAttached, "AttachedPoliciesPerGroupQuota": maxAttached, "AttachedPoliciesPerRoleQuota": maxAttached,
		"AccountMFAEnabled": 0, "MFADevices": 0, "MFADevicesInUse": 0, "ServerCertificates": 0, "Providers": len(list(n, tableProviders, account, all[*Provider])),
	})
	return counts, nil
}
