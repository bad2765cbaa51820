package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/ldap"
)

// The import attaches MinIO's policies to the same DNs in this cluster's directory, and gives directory
// users their service accounts. It never deletes a directory user or group, and does not import
// memberships, which come from the directory.

// directoryMapping is a policy mapping of a directory user or group.
type directoryMapping struct {
	kind     access.Kind
	dn       string
	policies []string
}

func isDN(name string) bool {
	_, err := ldap.Key(name)
	return err == nil
}

// directoryMappings returns the mappings that belong to DNs instead of MinIO's own users and groups.
func (e *minioExport) directoryMappings() (all []directoryMapping) {
	add := func(k access.Kind, mappings map[string]exportedMapping, isLocal func(name string) bool) {
		for _, name := range sortedKeys(mappings) {
			if isDN(name) && !isLocal(name) {
				all = append(all, directoryMapping{k, name, policyNames(mappings[name].Policy)})
			}
		}
	}
	add(access.Group, e.groupPolicies, func(name string) bool { _, ok := e.groups[name]; return ok })
	add(access.User, e.sessionUserPolicies, func(string) bool { return false })
	return all
}

// isDirectoryAccount reports whether the service account belongs to a directory user.
func (a *exportedServiceAccount) isDirectoryAccount() bool {
	return a.Claims.DN != "" && isDN(a.Parent)
}

// syncDirectory attaches the policies of directory users and groups. Members can sign in at any time, so
// it attaches the policies with a Deny statement first. If that fails, it attaches no further policies,
// but keeps those of earlier imports.
func (u *userImport) syncDirectory(ctx context.Context) error {
	for _, denials := range []bool{true, false} {
		for _, m := range u.from.directoryMappings() {
			m.policies = slices.DeleteFunc(m.policies, func(name string) bool { return u.from.hasDeny(name) != denials })
			if len(m.policies) == 0 {
				continue
			}
			if err := u.syncDirectoryMapping(ctx, m, denials); err != nil {
				return err
			}
		}
	}
	return nil
}

func (u *userImport) syncDirectoryMapping(ctx context.Context, m directoryMapping, denials bool) error {
	// A user who is missing now may appear later, and must then be subject to the Deny statements.
	e, err := u.directoryEntity(ctx, m.kind, m.dn, denials && m.kind == access.User)
	if err != nil || u.lacksDirectory {
		return err
	}
	// The source knows only DNs, so an entry that has moved away keeps the policies that it has.
	former, err := u.to.FormerDirectoryOwners(ctx, m.kind, m.dn)
	if err != nil {
		return err
	}
	for _, owner := range former {
		u.keepMapping(owner, m)
	}
	denialsAttached := !denials // a group that this cluster cannot find may still have members at the source
	switch {
	case e == nil:
	case !denials && len(u.missingDenials) > 0:
		u.keepMapping(e, m)
	default:
		denialsAttached, err = u.attachPolicies(ctx, e, strings.Join(m.policies, ","))
	}
	if !denialsAttached && err == nil {
		u.missingDenials[access.DirectoryName(m.dn)] = true
		u.addBlocker("LDAP users get no new permissions, because a policy of %s with a Deny statement was not attached: correct this, or detach it at the source", m.dn)
	}
	return err
}

// keepMapping prevents the policies of a mapping from being detached from e.
func (u *userImport) keepMapping(e *access.Entity, m directoryMapping) {
	for arn := range u.policyARNs(strings.Join(m.policies, ",")) {
		u.wanted[attachmentRef(e, arn)] = true
	}
}

// directoryEntity returns the record of a directory user or group, and creates it if necessary. It
// returns nil if the entity is not imported. If the directory fails, it returns an error, so that the
// import removes nothing. If evenIfMissing is set, a user who is not in the directory gets an inactive
// record.
func (u *userImport) directoryEntity(ctx context.Context, k access.Kind, dn string, evenIfMissing bool) (e *access.Entity, err error) {
	ref := entityRef(k, access.DirectoryName(dn))
	if e, seen := u.directoryEntities[ref]; seen {
		return e, nil
	}
	defer func() { u.directoryEntities[ref] = e }()
	existing, err := ignoreNotFound(u.to.Get(ctx, u.account, k, ref.Name))
	if err != nil {
		return nil, err
	}
	e, err = u.to.LookUpDirectoryEntity(ctx, k, ref.Name)
	switch rejected, _ := access.AsError(err); {
	case access.IsNotFound(err) && evenIfMissing && existing == nil:
		e = access.MissingDirectoryUser(u.account, dn)
	case access.IsNotFound(err):
		u.addNote("the LDAP %s %s was not found in this cluster's directory", k, dn)
		return existing, nil
	case rejected != nil && rejected.Code == access.CodeInvalidInput && existing == nil:
		if !u.lacksDirectory {
			u.addBlocker("the LDAP users and groups were not imported: %s", rejected.Message)
		}
		u.lacksDirectory = true
		return nil, nil
	case err != nil:
		return nil, err
	case e.ID != "":
		if u.out.Kept++; u.ledger.dryRun {
			return e, nil
		}
		return u.to.SaveDirectoryEntity(ctx, e)
	}
	count := map[access.Kind]*int{access.User: &u.out.Users, access.Group: &u.out.Groups}[k]
	created := *e
	created.ID = "new " + ref.Kind + " " + ref.Name // for a dry run
	result := &created
	if ok, err := u.apply(ref, fmt.Sprintf("create %s %s", k, e.Name), count, func() (err error) {
		result, err = u.to.SaveDirectoryEntity(ctx, e)
		return err
	}); !ok {
		return nil, err
	}
	u.created[result.ID] = true
	return result, nil
}

// syncDirectoryKeyOwners adds the directory users who have service accounts to u.users.
func (u *userImport) syncDirectoryKeyOwners(ctx context.Context) error {
	for _, name := range sortedKeys(u.from.serviceAccounts) {
		account := u.from.serviceAccounts[name]
		if !account.isDirectoryAccount() {
			continue
		}
		e, err := u.directoryEntity(ctx, access.User, account.Parent, false)
		if err != nil {
			return err
		}
		if e != nil {
			u.users[account.Parent], u.users[e.Name] = e, e
		}
	}
	return nil
}

// convertDirectoryAccount completes the key of a directory user. It disables the key if the key could
// access more here than at the source.
func (u *userImport) convertDirectoryAccount(key *sourceKey, account *exportedServiceAccount) {
	key.DirectoryKey = access.DirectoryKey{Username: account.Claims.Username, NoAdmin: true}
	key.Disabled = key.Disabled || u.missingDenials[key.user.Name] ||
		slices.ContainsFunc(account.Groups, func(dn string) bool { return u.missingDenials[access.DirectoryName(dn)] })
	user := key.user.LDAP
	if user.Inactive != "" { // the groups are unknown
		key.Disabled = true
		u.addNote("access key %s is inactive, like its user %s: %s", key.AccessKey, user.DN, user.Inactive)
		return
	}
	if user.Incomplete != "" {
		key.Disabled = true
		u.addBlocker("access key %s is inactive, because the groups of %s cannot be confirmed: %s", key.AccessKey, user.DN, user.Incomplete)
		return
	}
	if key.Username != "" && !user.HasName(key.Username) {
		key.Disabled = true
		u.addBlocker("access key %s is inactive, because policies would see the user name %s instead of %s: compare --ldap-user-filter with the source", key.AccessKey, user.Spelling(""), key.Username)
	}
	here, there := directoryNames(user.Groups), directoryNames(account.Groups)
	for _, m := range u.from.directoryMappings() {
		group := access.DirectoryName(m.dn)
		if m.kind != access.Group || len(m.policies) == 0 || here[group] == there[group] {
			continue
		}
		effect, place := "loses permissions", "at the source"
		if here[group] {
			place = "in this cluster"
		}
		if here[group] || slices.ContainsFunc(m.policies, u.from.hasDeny) {
			key.Disabled, effect = true, "is inactive"
		}
		u.addBlocker("access key %s %s, because its user is in group %s only %s: compare --ldap-nested-groups and the group filter with the source, "+
			"or wait until the source has noticed a change", key.AccessKey, effect, m.dn, place)
	}
}

func directoryNames(dns []string) map[string]bool {
	names := map[string]bool{}
	for _, dn := range dns {
		names[access.DirectoryName(dn)] = true
	}
	return names
}

// isKeyOfAnotherEntry reports whether k was imported for a different directory entry from that of user.
func isKeyOfAnotherEntry(k *access.Key, user *access.Entity) bool {
	return user.LDAP != nil && ldap.Conflict(k.UUID, user.LDAP.UUID)
}

// disableKeyOfAnotherEntry leaves a key with its owner, although the source has given it to the person
// who now has the DN.
func (u *userImport) disableKeyOfAnotherEntry(ctx context.Context, key *sourceKey, here *access.Key) error {
	owner, found, err := u.to.FindByID(ctx, here.User)
	if err != nil || !found {
		return err
	}
	u.addNote("access key %s is inactive, because %s is now a different LDAP entry: if the person is the same, delete the key and import again", key.AccessKey, key.user.LDAP.DN)
	key.user, key.Disabled = owner, true
	return u.updateKey(ctx, key, here, true)
}
