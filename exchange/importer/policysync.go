package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// maxPolicyNames is the maximum number of local names to try for an imported policy.
const maxPolicyNames = 5

// builtInAccount is the account that owns the built-in policies. MinIO has policies with the same
// names.
const builtInAccount = "aws"

// allowNothing is a policy whose only resource cannot exist.
const allowNothing = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::-/-"]}]}`

const denyAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}`

func policyRef(name string) entryRef { return entryRef{Kind: entryPolicy, Name: name} }

// servesTokens reports whether the tokens that named the source's policies, attached or not, will
// name the imported policies.
func (u *userImport) servesTokens() bool { return u.takeover && u.to.HasPolicyClaim() }

// caseConflicts describes the names that MinIO distinguishes, but this cluster does not.
func caseConflicts(plural string, names []string) (conflicts []string) {
	spellings := map[string]string{}
	for _, name := range names {
		if other := spellings[strings.ToLower(name)]; other != "" {
			conflicts = append(conflicts, fmt.Sprintf("the names of the %s %s and %s differ only in case", plural, other, name))
		}
		spellings[strings.ToLower(name)] = name
	}
	return conflicts
}

func (u *userImport) syncPolicies(ctx context.Context) error {
	mapped := u.from.mappedPolicies()
	if conflicts := caseConflicts("policies", sortedKeys(u.from.policies)); len(conflicts) > 0 && u.servesTokens() {
		return fmt.Errorf("%s, so a token could lose a Deny statement; rename one of them in MinIO", conflicts[0])
	}
	for _, name := range sortedKeys(u.from.policies) {
		if err := u.syncPolicy(ctx, name, mapped[name]); err != nil {
			return err
		}
	}
	return nil
}

// syncPolicy finds, creates or updates the local policy that corresponds to a source policy. If a
// different local policy already has the name, the source policy is imported as NAME-SOURCE, but
// only if it is attached to a user or group.
func (u *userImport) syncPolicy(ctx context.Context, name string, mapped bool) error {
	original := u.from.policies[name]
	doc, notes := miniopolicy.Import(original)
	here, err := ignoreNotFound(u.to.PolicyByName(ctx, u.account, name))
	builtIn := here != nil && here.Account == builtInAccount
	variant, hasVariant := policy.MinIOVariant(name)
	switch {
	case err != nil:
		return err
	case builtIn && matchesCannedPolicy(string(original), doc.Document, name):
		u.policies[name] = here.ARN()
		return nil
	case builtIn && u.takeover && hasVariant && matchesCannedPolicy(string(original), string(original), name):
		u.policies[name] = variant.ARN
		return nil
	case builtIn && u.takeover: // a token that names the policy must not get the built-in permissions
		if mapped = true; doc.Document == "" {
			doc, _ = miniopolicy.Import([]byte(allowNothing))
		}
	case builtIn && !mapped:
		return nil
	}
	for _, text := range notes {
		u.addNote("policy %s: %s", name, text)
	}
	if doc.Document == "" {
		return nil
	}
	report := u.addNote
	if mapped || u.servesTokens() {
		report = u.addBlocker
	}
	if err := u.to.ValidateMinIOPolicy(doc); err != nil {
		report("policy %s was not imported: %v", name, err)
		if !u.takeover || !builtIn && !u.from.hasDeny(name) {
			return nil
		}
		u.addNote("policy %s denies everything until you replace it", name)
		doc, _ = miniopolicy.Import([]byte(denyAll))
	}
	for _, local := range u.candidateNames(name, mapped) {
		if done, err := u.tryMapPolicy(ctx, name, local, doc); err != nil || done {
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

// tryMapPolicy maps the named source policy to the local policy localName, creating or updating the
// local policy if necessary. It returns false if the local policy differs and must not be changed.
func (u *userImport) tryMapPolicy(ctx context.Context, name, localName string, doc miniopolicy.Stored) (bool, error) {
	here, err := ignoreNotFound(u.to.PolicyByName(ctx, u.account, localName))
	builtIn := here != nil && here.Account == builtInAccount
	if err != nil || builtIn && !u.takeover {
		return false, err
	}
	if here == nil || builtIn {
		entry := &ledgerEntry{entryRef: policyRef(localName), Origin: name}
		created, err := u.create(ctx, entry, "create policy "+localName, &u.out.Policies, func() error {
			m, err := u.to.CreateMinIOPolicy(ctx, access.ManagedPolicy{Account: u.account, Name: localName, Description: access.ImportedDescription}, doc)
			if err == nil {
				entry.ID, entry.Version = m.ID, m.Default
			}
			return err
		})
		if created {
			u.policies[name] = access.ARN(u.account, "policy", "/", localName)
		}
		return true, err
	}
	entry := u.ledger.entries[policyRef(here.Name)]
	current, _ := here.Version(here.Default)
	exclusive, err := u.isExclusivePolicy(ctx, here)
	switch {
	case err != nil:
		return false, err
	case current.Dialect == doc.Dialect && isSameDocument(current.Source, doc.Source):
		u.out.Kept++
	case entry.Origin == name && (exclusive || u.switched):
		entry.Version = fmt.Sprint("v", here.Last+1)
		_, err = u.create(ctx, &entry, "update policy "+localName, nil, func() error {
			return u.to.ReplaceMinIOPolicy(ctx, u.account, here.ARN(), doc)
		})
	case here.Dialect() != policy.AWS && isImportedCopy(current.Document, u.from.policies[name]):
		u.out.Kept++
		u.addNote("policy %s already exists without the permissions that MinIO implies: delete it and import again if users lack access", localName)
	default:
		return false, nil
	}
	u.policies[name], u.wanted[policyRef(here.Name)] = here.ARN(), true
	return true, err
}

// isExclusivePolicy reports whether a policy is managed only by the import, which may then change
// or delete it. The policy must have been created by the import, must not have been edited locally,
// and must not apply to any locally created identity.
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
func policyNameOf(arn string) string {
	_, _, name, _ := access.ParseARN(arn)
	return name
}
