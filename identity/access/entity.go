package access

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
	"holdfast/internal/release"
)

// Limits, in seconds, for a role's maximum session duration and maximum sign-in duration.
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
	if err := validateName(t.field, e.Name, t.maxNameLen); err != nil {
		return nil, err
	}
	return s.createEntity(ctx, e)
}

// createEntity creates an entity whose name has been validated.
func (s *Store) createEntity(ctx context.Context, e Entity) (*Entity, error) {
	t := traits[e.Kind]
	if err := validatePath(&e.Path); err != nil {
		return nil, err
	}
	if err := e.validateAttributes(); err != nil {
		return nil, err
	}
	id, err := randomString(s.cfg.Rand, t.prefix, idAlphabet, idLen)
	if err != nil {
		return nil, err
	}
	e.ID, e.Created = id, s.cfg.Now().UTC()
	return &e, s.transact(ctx, func(c *changeSet) error {
		if _, ok := c.snap.enabledAccount(e.Account); !ok {
			return errNotFound("account", e.Account)
		}
		if e.Kind == Role {
			if err := e.resolveTrustPrincipals(c.snap); err != nil {
				return err
			}
		}
		if _, exists := c.snap.tables[t.table].docs[documentName(e.Account, e.Name)]; exists {
			return errAlreadyExists(e.Kind.String(), e.Name)
		}
		if len(listInAccount(c.snap, t.table, e.Account, matchAll[*Entity])) >= t.maxCount {
			return errQuotaExceeded(t.quotaName, t.maxCount)
		}
		c.put(t.table, documentName(e.Account, e.Name), &e)
		return nil
	})
}

func matchAll[T any](T) bool { return true }

func errAlreadyExists(resource, name string) error {
	return newError(CodeAlreadyExists, "%s with name %s already exists.", strings.ToUpper(resource[:1])+resource[1:], name)
}

func errQuotaExceeded(name string, limit int) error {
	return newError(CodeLimitExceeded, "Cannot exceed quota for %s: %d", name, limit)
}

// validateAttributes validates the entity's tags and role settings. It also sets the default
// session duration of a role.
func (e *Entity) validateAttributes() error {
	if err := validateTags(e.Tags); err != nil {
		return err
	}
	if e.Kind != Role {
		return nil
	}
	e.MaxSession = cmp.Or(e.MaxSession, defaultMaxSession)
	if e.MaxSession < minMaxSession || e.MaxSession > maxMaxSession {
		return newError(CodeValidation, "Value at 'maxSessionDuration' failed to satisfy constraint: Member must be between %d and %d", minMaxSession, maxMaxSession)
	}
	if e.MaxSignin != 0 && (e.MaxSignin < minMaxSignin || e.MaxSignin > maxMaxSignin) {
		return newError(CodeValidation, "Value at 'maxSigninSessionDuration' failed to satisfy constraint: Member must be between %d and %d", minMaxSignin, maxMaxSignin)
	}
	if len(e.Description) > maxDescription {
		return newError(CodeValidation, "Value at 'description' failed to satisfy constraint: Member must have length less than or equal to %d", maxDescription)
	}
	return nil
}

// Get returns the entity with the given name. Names are case-insensitive.
func (s *Store) Get(ctx context.Context, account string, k Kind, name string) (*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.entity(account, k, name)
}

// FindByID returns the entity with the given unique ID.
func (s *Store) FindByID(ctx context.Context, id string) (*Entity, bool, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, false, err
	}
	e, ok := n.byID[id]
	return e, ok, nil
}

// List returns the entities of kind k in an account, sorted by name. It includes only entities
// whose path starts with pathPrefix.
func (s *Store) List(ctx context.Context, account string, k Kind, pathPrefix string) ([]*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return listInAccount(n, traits[k].table, account, func(e *Entity) bool { return strings.HasPrefix(e.Path, pathPrefix) }), nil
}

// Members returns the users in a group.
func (s *Store) Members(ctx context.Context, group *Entity) ([]*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return listInAccount(n, tableUsers, group.Account, func(u *Entity) bool { return slices.Contains(n.groupIDs(u), group.ID) }), nil
}

// members returns the users that were added to a group. A directory group has none.
func (s *snapshot) members(group *Entity) []*Entity {
	return listInAccount(s, tableUsers, group.Account, func(u *Entity) bool { return slices.Contains(u.Groups, group.ID) })
}

// UserGroups returns the groups that a user belongs to, sorted by name.
func (s *Store) UserGroups(ctx context.Context, user *Entity) ([]*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	ids := n.groupIDs(user)
	return listInAccount(n, tableGroups, user.Account, func(g *Entity) bool { return slices.Contains(ids, g.ID) }), nil
}

// updateEntity calls the update function on a copy of an entity and stores the result.
func (s *Store) updateEntity(ctx context.Context, account string, k Kind, name string, update func(n *snapshot, e *Entity) error) error {
	return s.transact(ctx, func(c *changeSet) error {
		old, err := c.snap.entity(account, k, name)
		if err != nil {
			return err
		}
		e := old.clone()
		if err := update(c.snap, e); err != nil {
			return err
		}
		from, to := documentName(account, old.Name), documentName(account, e.Name)
		if from != to {
			if _, exists := c.snap.tables[traits[k].table].docs[to]; exists {
				return errAlreadyExists(k.String(), e.Name)
			}
			c.delete(traits[k].table, from)
		}
		c.put(traits[k].table, to, e)
		return nil
	})
}

// Rename changes the name or path of a user or group. An empty newName or newPath keeps the current
// value.
func (s *Store) Rename(ctx context.Context, account string, k Kind, name, newName, newPath string) error {
	if newName != "" {
		if err := validateName("new"+k.String(), newName, traits[k].maxNameLen); err != nil {
			return err
		}
	}
	if newPath != "" {
		if err := validatePath(&newPath); err != nil {
			return err
		}
	}
	return s.updateEntity(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		if e.LDAP != nil {
			return errDirectoryManaged("names")
		}
		e.Name, e.Path = cmp.Or(newName, e.Name), cmp.Or(newPath, e.Path)
		return nil
	})
}

// PutInline adds an inline policy to an entity, replacing any policy with the same name.
func (s *Store) PutInline(ctx context.Context, account string, k Kind, name, policyName, doc string) error {
	if err := validateName("policyName", policyName, 128); err != nil {
		return err
	}
	limit := traits[k].maxInlineSize
	p, err := policy.Compile([]byte(doc), policy.Rules{Name: "inline/" + policyName, MaxSize: maxDocumentLen, Strict: true})
	if err != nil {
		return err
	}
	return s.updateEntity(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		e.Inline[policyName] = doc
		total := 0
		for _, d := range e.Inline {
			if q, err := policy.Compile([]byte(d), policy.Rules{MaxSize: maxDocumentLen}); err == nil {
				total += q.Size()
			}
		}
		if p.Size() > limit || total > limit || len(e.Inline) > maxInline {
			return newError(CodeLimitExceeded, "Maximum policy size of %d bytes exceeded for %s %s", limit, k, e.Name)
		}
		return nil
	})
}

// DeleteInline deletes an inline policy from an entity.
func (s *Store) DeleteInline(ctx context.Context, account string, k Kind, name, policyName string) error {
	return s.updateEntity(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		if _, exists := e.Inline[policyName]; !exists {
			return errNotFound(k.String()+" policy", policyName)
		}
		delete(e.Inline, policyName)
		return nil
	})
}

// Attach attaches a managed policy to an entity. It is not an error if the policy is already
// attached.
func (s *Store) Attach(ctx context.Context, account string, k Kind, name, arn string) error {
	return s.updateEntity(ctx, account, k, name, func(n *snapshot, e *Entity) error {
		m, err := n.managedPolicy(account, arn)
		if err != nil {
			return err
		}
		if m.Account != account && policy.MinIOName(arn) != "" {
			if err := s.requireLevel(release.MinIOIdentities, "The policy "+m.Name); err != nil {
				return err
			}
		}
		if k == Role && m.administrative && !n.isAdministrator(e) {
			e.Promoted = s.cfg.Now().Unix()
		}
		e.Attached = slices.DeleteFunc(e.Attached, func(a Attachment) bool { return a.ARN == arn })
		e.Attached = append(e.Attached, Attachment{arn, m.ID})
		if len(e.Attached) > maxAttached {
			return errQuotaExceeded("AttachedPoliciesPer"+strings.ToUpper(k.String()[:1])+k.String()[1:], maxAttached)
		}
		return nil
	})
}

// Detach detaches a managed policy from an entity.
func (s *Store) Detach(ctx context.Context, account string, k Kind, name, arn string) error {
	return s.updateEntity(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		before := len(e.Attached)
		e.Attached = slices.DeleteFunc(e.Attached, func(a Attachment) bool { return a.ARN == arn })
		if len(e.Attached) == before {
			return newError(CodeNoSuchEntity, "Policy %s was not found.", arn)
		}
		return nil
	})
}

// AddUserToGroup adds a user to a group.
func (s *Store) AddUserToGroup(ctx context.Context, account, group, user string) error {
	return s.updateEntity(ctx, account, User, user, func(n *snapshot, e *Entity) error {
		g, err := n.entity(account, Group, group)
		if err != nil {
			return err
		}
		if e.LDAP != nil || g.LDAP != nil {
			return errDirectoryManaged("memberships")
		}
		// Remove memberships in groups that no longer exist, so that they do not count toward the
		// quota.
		e.Groups = slices.DeleteFunc(e.Groups, func(id string) bool { return id == g.ID || n.byID[id] == nil })
		e.Groups = append(e.Groups, g.ID)
		if len(e.Groups) > maxUserGroups {
			return errQuotaExceeded("GroupsPerUser", maxUserGroups)
		}
		return nil
	})
}

// RemoveUserFromGroup removes a user from a group. It is not an error if the user is not a member.
func (s *Store) RemoveUserFromGroup(ctx context.Context, account, group, user string) error {
	return s.updateEntity(ctx, account, User, user, func(n *snapshot, e *Entity) error {
		g, err := n.entity(account, Group, group)
		if err != nil {
			return err
		}
		if e.LDAP != nil || g.LDAP != nil {
			return errDirectoryManaged("memberships")
		}
		e.Groups = slices.DeleteFunc(e.Groups, func(id string) bool { return id == g.ID })
		return nil
	})
}

// UpdateTags replaces the tags of an entity with the result of the update function.
func (s *Store) UpdateTags(ctx context.Context, account string, k Kind, name string, update func([]Tag) []Tag) error {
	return s.updateEntity(ctx, account, k, name, func(_ *snapshot, e *Entity) error {
		e.Tags = update(e.Tags)
		return validateTags(e.Tags)
	})
}

// UpdateRole calls the update function on a copy of a role. Only changes to the trust policy, the
// description and the duration limits are stored.
func (s *Store) UpdateRole(ctx context.Context, account, name string, update func(e *Entity)) error {
	return s.updateEntity(ctx, account, Role, name, func(n *snapshot, e *Entity) error {
		c := *e
		update(&c)
		changed := e.Trust != c.Trust
		e.Trust, e.Description, e.MaxSession, e.MaxSignin = c.Trust, c.Description, c.MaxSession, c.MaxSignin
		if changed {
			if err := e.resolveTrustPrincipals(n); err != nil {
				return err
			}
		}
		return e.validateAttributes()
	})
}

// Delete deletes an entity. Unless force is set, the entity must have no policies, group
// memberships or access keys, as on AWS.
func (s *Store) Delete(ctx context.Context, account string, k Kind, name string, force bool) error {
	return s.transact(ctx, func(c *changeSet) error {
		e, err := c.snap.entity(account, k, name)
		if err != nil {
			return err
		}
		keys := c.snap.accessKeys(account, e.ID)
		if !force {
			if err := c.snap.checkDeletable(e, len(keys)); err != nil {
				return err
			}
		}
		if k == User {
			for _, key := range keys {
				if c.stopIfFull() {
					return nil
				}
				c.deleteKey(key.AccessKey)
			}
		}
		c.delete(traits[k].table, documentName(account, e.Name))
		return nil
	})
}

func (s *snapshot) checkDeletable(e *Entity, keyCount int) error {
	switch {
	case len(e.Attached) > 0 && len(s.attachedPolicies(e.Account, e.Attached)) > 0:
		return newError(CodeDeleteConflict, "Cannot delete entity, must detach all policies first.")
	case e.HasInlinePolicies():
		return newError(CodeDeleteConflict, "Cannot delete entity, must delete policies first.")
	case e.Kind == Group && len(s.members(e)) > 0, e.Kind == User && slices.ContainsFunc(e.Groups, func(id string) bool { return s.byID[id] != nil }):
		return newError(CodeDeleteConflict, "Cannot delete entity, must remove users from group first.")
	case e.Kind == User && keyCount > 0:
		return newError(CodeDeleteConflict, "Cannot delete entity, must delete access keys first.")
	}
	return nil
}

// AccountSummary returns an account's entity counts and quotas. The map keys are the names used by
// IAM's GetAccountSummary.
func (s *Store) AccountSummary(ctx context.Context, account string) (map[string]int, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	rootKeys := 0
	if len(n.accessKeys(account, "")) > 0 || account == s.root.Account.ID {
		rootKeys = 1
	}
	counts := map[string]int{
		"Users": len(listInAccount(n, tableUsers, account, matchAll[*Entity])), "Groups": len(listInAccount(n, tableGroups, account, matchAll[*Entity])),
		"Roles": len(listInAccount(n, tableRoles, account, matchAll[*Entity])), "Policies": len(listInAccount(n, tablePolicies, account, matchAll[*ManagedPolicy])),
		"AccountAccessKeysPresent": rootKeys,
	}
	maps.Copy(counts, map[string]int{
		"UsersQuota": maxUsers, "GroupsQuota": maxGroups, "RolesQuota": maxRoles, "PoliciesQuota": maxPolicies, "GroupsPerUserQuota": maxUserGroups,
		"AccessKeysPerUserQuota": maxKeys, "VersionsPerPolicyQuota": maxVersions, "PolicySizeQuota": policy.MaxManaged, "UserPolicySizeQuota": policy.MaxUser,
		"GroupPolicySizeQuota": policy.MaxGroup, "RolePolicySizeQuota": policy.MaxRole, "AssumeRolePolicySizeQuota": policy.MaxTrust,
		"AttachedPoliciesPerUserQuota": maxAttached, "AttachedPoliciesPerGroupQuota": maxAttached, "AttachedPoliciesPerRoleQuota": maxAttached,
		"AccountMFAEnabled": 0, "MFADevices": 0, "MFADevicesInUse": 0, "ServerCertificates": 0, "Providers": len(listInAccount(n, tableProviders, account, matchAll[*Provider])),
	})
	return counts, nil
}
