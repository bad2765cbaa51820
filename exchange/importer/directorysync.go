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
// it attaches the policies with a Deny statement first, and the others only if that has succeeded.
func (u *userImport) syncDirectory(ctx context.Context) error {
	for _, denials := range []bool{true, false} {
		for _, m := range u.from.directoryMappings() {
			names := slices.DeleteFunc(m.policies, func(name string) bool { return u.from.hasDeny(name) != denials })
			if len(names) == 0 {
				continue
			}
			e, err := u.directoryEntity(ctx, m.kind, m.dn)
			// A group that this cluster cannot find may still have members at the source.
			denialsAttached := !denials || m.kind == access.User
			if e != nil && err == nil {
				denialsAttached, err = u.attachPolicies(ctx, e, strings.Join(names, ","))
			}
			if err != nil {
				return err
			}
			if !denialsAttached && !u.lacksDirectory {
				u.directoryUnrestricted = true
				u.addBlocker("LDAP users have no imported permissions, because a policy of %s with a Deny statement was not attached: correct this, or detach it at the source", m.dn)
			}
		}
		if u.directoryUnrestricted {
			break
		}
	}
	return nil
}

// directoryEntity returns the record of a directory user or group, and creates it if necessary. It
// returns nil if the entity is not imported. If the directory fails, it returns an error, so that the
// import removes nothing.
func (u *userImport) directoryEntity(ctx context.Context, k access.Kind, dn string) (e *access.Entity, err error) {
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
		e, err := u.directoryEntity(ctx, access.User, account.Parent)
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
	key.Disabled = key.Disabled || u.directoryUnrestricted
	user := key.user.LDAP
	if user.Inactive != "" {
		u.addNote("access key %s does not work while its user %s is inactive: %s", key.AccessKey, user.DN, user.Inactive)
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
