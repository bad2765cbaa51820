package access

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"holdfast/identity/policy"
)

// CreatePolicy creates a managed policy with doc as its first version. The account, name, path,
// description and tags are taken from spec.
func (s *Store) CreatePolicy(ctx context.Context, spec ManagedPolicy, doc string) (*ManagedPolicy, error) {
	if err := cmp.Or(checkReservedPolicyName(spec.Name), validateName("policyName", spec.Name, 128)); err != nil {
		return nil, err
	}
	if _, err := policy.Compile([]byte(doc), policy.Rules{Name: spec.Name, Strict: true}); err != nil {
		return nil, err
	}
	return s.createPolicy(ctx, spec, Version{Document: doc})
}

// createPolicy creates a policy whose name and first version have been validated.
func (s *Store) createPolicy(ctx context.Context, spec ManagedPolicy, first Version) (*ManagedPolicy, error) {
	if err := validatePath(&spec.Path); err != nil {
		return nil, err
	}
	if err := validateTags(spec.Tags); err != nil {
		return nil, err
	}
	if len(spec.Description) > maxDescription {
		return nil, newError(CodeValidation, "Value at 'description' failed to satisfy constraint: Member must have length less than or equal to %d", maxDescription)
	}
	id, err := randomString(s.cfg.Rand, prefixPolicy, idAlphabet, idLen)
	if err != nil {
		return nil, err
	}
	now := s.cfg.Now().UTC()
	spec.ID, spec.Created, spec.Updated, spec.Default, spec.Last = id, now, now, "v1", 1
	first.ID, first.Created = spec.Default, now
	spec.Versions = []Version{first}
	return &spec, s.transact(ctx, func(c *changeSet) error {
		if _, ok := c.snap.enabledAccount(spec.Account); !ok {
			return errNotFound("account", spec.Account)
		}
		if _, exists := c.snap.tables[tablePolicies].docs[documentName(spec.Account, spec.Name)]; exists {
			return newError(CodeAlreadyExists, "A policy called %s already exists. Duplicate names are not allowed.", spec.Name)
		}
		if len(listInAccount(c.snap, tablePolicies, spec.Account, matchAll[*ManagedPolicy])) >= maxPolicies {
			return errQuotaExceeded("PoliciesPerAccount", maxPolicies)
		}
		c.put(tablePolicies, documentName(spec.Account, spec.Name), &spec)
		return nil
	})
}

// Policy returns the managed policy with the given ARN, which must be built in or belong to the
// account.
func (s *Store) Policy(ctx context.Context, account, arn string) (*ManagedPolicy, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.managedPolicy(account, arn)
}

// PolicyByName returns the managed policy with the given name or ARN. The account's own policies
// take precedence over built-in ones.
func (s *Store) PolicyByName(ctx context.Context, account, name string) (*ManagedPolicy, error) {
	if strings.HasPrefix(name, "arn:") {
		return s.Policy(ctx, account, name)
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.policyByName(account, name)
}

func (s *snapshot) policyByName(account, name string) (*ManagedPolicy, error) {
	if m, ok := s.tables[tablePolicies].docs[documentName(account, name)].value.(*ManagedPolicy); ok {
		return m, nil
	}
	if c, ok := policy.FindCanned(name); ok {
		return s.canned[c.ARN], nil
	}
	return nil, errNotFound("policy", name)
}

// Policies returns the managed policies whose path starts with pathPrefix, sorted by
// case-insensitive name. The result includes the account's policies if includeOwn is set, and the
// built-in policies if includeBuiltIn is set.
func (s *Store) Policies(ctx context.Context, account, pathPrefix string, includeOwn, includeBuiltIn bool) ([]*ManagedPolicy, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	var out []*ManagedPolicy
	if includeOwn {
		out = listInAccount(n, tablePolicies, account, func(m *ManagedPolicy) bool { return strings.HasPrefix(m.Path, pathPrefix) })
	}
	if includeBuiltIn {
		for _, m := range n.canned {
			if strings.HasPrefix(m.Path, pathPrefix) {
				i, _ := slices.BinarySearchFunc(out, m, comparePolicyNames)
				out = slices.Insert(out, i, m)
			}
		}
	}
	return out, nil
}

// comparePolicyNames compares policies by name, ignoring case. A snapshot's policy table uses the
// same order.
func comparePolicyNames(a, b *ManagedPolicy) int {
	return cmp.Or(strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)), strings.Compare(a.Name, b.Name))
}

// EntitiesWithPolicy returns the account's entities to which m is attached.
func (s *Store) EntitiesWithPolicy(ctx context.Context, account string, m *ManagedPolicy) ([]*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.entitiesWithPolicy(account, m), nil
}

func (s *snapshot) entitiesWithPolicy(account string, m *ManagedPolicy) (entities []*Entity) {
	for k := range traits {
		entities = append(entities, listInAccount(s, traits[k].table, account, func(e *Entity) bool {
			return slices.Contains(e.Attached, Attachment{m.ARN(), m.ID})
		})...)
	}
	return entities
}

// AttachmentCounts returns a map from each policy to the number of entities in the account that
// have the policy attached. The caller must not modify the map.
func (s *Store) AttachmentCounts(ctx context.Context, account string) (map[Attachment]int, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if known, ok := n.attachmentCounts.Load(account); ok { // cached to avoid recounting for every page of a listing
		return known.(map[Attachment]int), nil
	}
	count := map[Attachment]int{}
	for k := range traits {
		for _, e := range listInAccount(n, traits[k].table, account, matchAll[*Entity]) {
			for _, a := range e.Attached {
				count[a]++
			}
		}
	}
	n.attachmentCounts.Store(account, count)
	return count, nil
}

// AddVersion adds a version to a managed policy, and optionally makes it the default.
func (s *Store) AddVersion(ctx context.Context, account, arn, doc string, setDefault bool) (Version, error) {
	if _, err := policy.Compile([]byte(doc), policy.Rules{Strict: true}); err != nil {
		return Version{}, err
	}
	return s.addVersion(ctx, account, arn, Version{Document: doc}, setDefault, false)
}

// addVersion assigns an ID to a validated version and adds it to a policy.
func (s *Store) addVersion(ctx context.Context, account, arn string, v Version, setDefault, evictOldest bool) (Version, error) {
	err := s.updatePolicy(ctx, account, arn, func(m *ManagedPolicy) error {
		if full := len(m.Versions) >= maxVersions; full && evictOldest {
			m.Versions = slices.Delete(m.Versions, 0, 1)
		} else if full {
			return newError(CodeLimitExceeded, "A managed policy can have up to %d versions. Before you create a new version, you must delete an existing version.", maxVersions)
		}
		m.Last++
		v.ID, v.Created = "v"+strconv.Itoa(m.Last), s.cfg.Now().UTC()
		if v.Source != "" { // keep one source, so that the record fits in a document
			for i := range m.Versions {
				m.Versions[i].Source, m.Versions[i].Dialect = "", ""
			}
		}
		m.Versions, m.Updated = append(m.Versions, v), v.Created
		if setDefault {
			m.Default = v.ID
		}
		return nil
	})
	return v, err
}

// ReplacePolicy adds a version to a managed policy and makes it the default. If the policy already
// has maxVersions versions, the oldest is deleted.
func (s *Store) ReplacePolicy(ctx context.Context, account, arn, doc string) error {
	_, err := policy.Compile([]byte(doc), policy.Rules{Strict: true})
	if err == nil {
		_, err = s.addVersion(ctx, account, arn, Version{Document: doc}, true, true)
	}
	return err
}

// SetDefaultVersion sets the default version of a managed policy.
func (s *Store) SetDefaultVersion(ctx context.Context, account, arn, version string) error {
	return s.updatePolicy(ctx, account, arn, func(m *ManagedPolicy) error {
		if _, ok := m.Version(version); !ok {
			return errVersionNotFound(arn, version)
		}
		m.Default, m.Updated = version, s.cfg.Now().UTC()
		return nil
	})
}

// DeleteVersion deletes a version of a managed policy. The default version cannot be deleted.
func (s *Store) DeleteVersion(ctx context.Context, account, arn, version string) error {
	return s.updatePolicy(ctx, account, arn, func(m *ManagedPolicy) error {
		if _, ok := m.Version(version); !ok {
			return errVersionNotFound(arn, version)
		}
		if m.Default == version {
			return newError(CodeDeleteConflict, "Cannot delete the default version of a policy.")
		}
		m.Versions = slices.DeleteFunc(m.Versions, func(v Version) bool { return v.ID == version })
		return nil
	})
}

func errVersionNotFound(arn, version string) error {
	return newError(CodeNoSuchEntity, "Policy %s version %s does not exist or is not attachable.", arn, version)
}

// UpdatePolicyTags replaces the tags of a managed policy with the result of the update function.
func (s *Store) UpdatePolicyTags(ctx context.Context, account, arn string, update func([]Tag) []Tag) error {
	return s.updatePolicy(ctx, account, arn, func(m *ManagedPolicy) error {
		m.Tags = update(m.Tags)
		return validateTags(m.Tags)
	})
}

// updatePolicy calls the update function on a copy of one of the account's policies and stores the
// result.
func (s *Store) updatePolicy(ctx context.Context, account, arn string, update func(m *ManagedPolicy) error) error {
	return s.transact(ctx, func(c *changeSet) error {
		old, err := c.snap.modifiablePolicy(account, arn)
		if err != nil {
			return err
		}
		m := old.clone()
		if err := update(m); err != nil {
			return err
		}
		c.put(tablePolicies, documentName(account, m.Name), m)
		return nil
	})
}

// modifiablePolicy returns the account's policy with the given ARN. It fails for a built-in policy.
func (s *snapshot) modifiablePolicy(account, arn string) (*ManagedPolicy, error) {
	m, err := s.managedPolicy(account, arn)
	if err == nil && m.Account != account {
		return nil, newError(CodeUnmodifiable, "Policy %s is built in and cannot be modified.", arn)
	}
	return m, err
}

// DeletePolicy deletes a managed policy. Unless force is set, the policy must be unattached and
// have only one version.
func (s *Store) DeletePolicy(ctx context.Context, account, arn string, force bool) error {
	return s.deletePolicy(ctx, account, arn, force, force)
}

func (s *Store) deletePolicy(ctx context.Context, account, arn string, evenIfAttached, withVersions bool) error {
	return s.transact(ctx, func(c *changeSet) error {
		m, err := c.snap.modifiablePolicy(account, arn)
		if IsNotFound(err) {
			return newError(CodeNoSuchEntity, "Policy %s was not found.", arn)
		}
		switch {
		case err != nil:
			return err
		case !evenIfAttached && len(c.snap.entitiesWithPolicy(account, m)) > 0:
			return newError(CodeDeleteConflict, "Cannot delete a policy attached to entities.")
		case !withVersions && len(m.Versions) > 1:
			return newError(CodeDeleteConflict, "This policy has more than one version. Before you delete a policy, you must delete the policy's versions. The default version is deleted with the policy.")
		}
		c.delete(tablePolicies, documentName(account, m.Name))
		return nil
	})
}
