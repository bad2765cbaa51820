package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// maxPolicyNames is the number of local names that are tried for a policy.
const maxPolicyNames = 5

// builtInAccount owns the built-in policies, whose names MinIO also uses.
const builtInAccount = "aws"

func policyRef(name string) entryRef { return entryRef{Kind: entryPolicy, Name: name} }

func (u *userImport) syncPolicies(ctx context.Context) error {
	mapped := u.from.mappedPolicies()
	for _, name := range sortedKeys(u.from.policies) {
		if err := u.syncPolicy(ctx, name, mapped[name]); err != nil {
			return err
		}
	}
	return nil
}

// syncPolicy finds, creates or updates the local policy that stands in for a source policy. If the
// name belongs to a different local policy, it uses NAME-SOURCE, but only if a user or group needs
// the policy.
func (u *userImport) syncPolicy(ctx context.Context, name string, mapped bool) error {
	original := u.from.policies[name]
	doc := convertForImport(original, false)
	here, err := optional(u.to.PolicyByName(ctx, u.account, name))
	switch {
	case err != nil:
		return err
	case here != nil && here.Account == builtInAccount && matchesCannedPolicy(string(original), doc.text, name):
		u.policies[name] = here.ARN()
		return nil
	case here != nil && here.Account == builtInAccount && !mapped:
		return nil
	}
	for _, text := range doc.notes() {
		u.addNote("policy %s: %s", name, text)
	}
	if doc.text == "" {
		return nil
	}
	report := u.addNote
	if mapped {
		report = u.addBlocker
	}
	if _, err := policy.Compile([]byte(doc.text), policy.Rules{Name: name}); err != nil {
		report("policy %s was not imported: %v", name, err)
		return nil
	}
	for _, local := range u.candidateNames(name, mapped) {
		if done, err := u.usePolicy(ctx, name, local, doc.text); err != nil || done {
			if local != name && u.policies[name] != "" {
				u.addNote("policy %s is named %s here, because the local policy %s grants different permissions", name, local, name)
			}
			return err
		}
	}
	report("policy %s differs from the existing local policy and was not imported: rename one of them and import again", name)
	return nil
}

// candidateNames returns the local names that a source policy may have, in order of preference.
func (u *userImport) candidateNames(name string, mapped bool) []string {
	if !mapped {
		return []string{name}
	}
	var others []string
	for next := name + "-" + u.ledger.source; len(others) < maxPolicyNames-1; {
		others = append(others, next)
		next = fmt.Sprintf("%s-%s-%d", name, u.ledger.source, len(others)+1)
	}
	return append([]string{name}, slices.DeleteFunc(others, func(s string) bool { return u.from.policies[s] != nil })...)
}

// usePolicy makes the local policy with the given name stand in for a source policy. It returns
// false if that local policy differs and must not be changed.
func (u *userImport) usePolicy(ctx context.Context, name, local, doc string) (bool, error) {
	here, err := optional(u.to.PolicyByName(ctx, u.account, local))
	if err != nil || here != nil && here.Account == builtInAccount {
		return false, err
	}
	if here == nil {
		entry := &ledgerEntry{entryRef: policyRef(local), Origin: name}
		created, err := u.create(ctx, entry, "create policy "+local, &u.out.Policies, func() error {
			m, err := u.to.CreatePolicy(ctx, access.ManagedPolicy{Account: u.account, Name: local, Description: "imported"}, doc)
			if err == nil {
				entry.ID, entry.Version = m.ID, m.Default
			}
			return err
		})
		if created {
			u.policies[name] = access.ARN(u.account, "policy", "/", local)
		}
		return true, err
	}
	entry := u.ledger.entries[policyRef(here.Name)]
	current, _ := here.Version(here.Default)
	exclusive, err := u.isExclusivePolicy(ctx, here)
	switch {
	case err != nil:
		return false, err
	case isSameDocument(current.Document, doc):
		u.out.Kept++
	case entry.Origin == name && (exclusive || u.switched):
		entry.Version = fmt.Sprint("v", here.Last+1)
		_, err = u.create(ctx, &entry, "update policy "+local, nil, func() error { return u.to.ReplacePolicy(ctx, u.account, here.ARN(), doc) })
	case isSameOrEarlierCopy(current.Document, u.from.policies[name]):
		u.out.Kept++
		u.addNote("policy %s already exists without the entries that MinIO implies: delete it and import again if users lack access", local)
	default:
		return false, nil
	}
	u.policies[name], u.wanted[policyRef(here.Name)] = here.ARN(), true
	return true, err
}

// isExclusivePolicy reports whether the import may change or delete a policy. This requires that
// the import created it, that it was not edited here, and that it applies to no local identity.
func (u *userImport) isExclusivePolicy(ctx context.Context, m *access.ManagedPolicy) (bool, error) {
	if ref := policyRef(m.Name); !u.ledger.owns(ref, m.ID) || u.ledger.entries[ref].Version != m.Default {
		return false, nil
	}
	entities, err := u.to.EntitiesWithPolicy(ctx, u.account, m)
	for _, e := range entities {
		if !u.ledger.has(attachmentRef(e, m.ARN())) {
			return false, nil
		}
		if shared, err := u.hasLocalMembers(ctx, e); err != nil || shared {
			return false, err
		}
	}
	return err == nil, err
}

// policyNameOf returns the name in a policy ARN.
func policyNameOf(arn string) string { return arn[strings.LastIndexByte(arn, '/')+1:] }
