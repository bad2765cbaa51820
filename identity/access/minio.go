package access

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/internal/release"
)

// MinIO's admin API and imports accept more names and documents than IAM does. This file holds the
// operations that only they use. The resulting records are ordinary records, which IAM can list,
// attach and delete.

const (
	// maxMinIOName is the maximum length in bytes of a name in an ARN.
	maxMinIOName = 128
	// keyPunctuation lists the characters that an access key may contain in addition to letters and
	// digits. The other characters are separators in signatures, or have a meaning in ARNs and
	// policies.
	keyPunctuation = "._@+-!#$%&'()^~"
)

// requireLevel returns an error unless the cluster has reached the level that a feature requires.
func (s *Store) requireLevel(level release.Level, feature string) error {
	if s.cfg.Level() >= level {
		return nil
	}
	return newError(CodeInvalidInput, "%s requires protocol level %d. Upgrade all nodes, and run \"holdfast admin upgrade finish\".", feature, level)
}

// validateMinIOName validates the name of a user, group or policy that need not be a valid IAM
// name. The name of a user is also an access key, and the value of aws:username. It therefore
// contains neither slashes nor wildcards.
func (s *Store) validateMinIOName(kind, name string) error {
	isInvalid := func(c rune) bool { return c == ',' || !unicode.IsPrint(c) }
	switch {
	case kind != "policy" && IsDirectoryName(name):
		return newError(CodeValidation, "Names that start with %s are reserved for the users and groups of an LDAP directory.", DirectoryPrefix)
	case isValidName(name, namePunctuation, maxMinIOName) && (kind != User.String() || len(name) <= traits[User].maxNameLen):
		return nil
	case kind == User.String():
		if !isValidName(name, keyPunctuation, maxMinIOName) {
			return newError(CodeValidation, "A user name must consist of up to %d letters, digits or the characters %s", maxMinIOName, keyPunctuation)
		}
	case name == "" || len(escapeName(name)) > maxMinIOName:
		return newError(CodeValidation, "A %s name must have 1 to %d bytes. A space, slash or other special character counts as three.", kind, maxMinIOName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, isInvalid) || name != strings.TrimSpace(name) || strings.HasPrefix(name, "arn:"):
		return newError(CodeValidation, "Invalid %s name %+q. It must not contain commas or unprintable characters, start or end with a space, or start with arn:.", kind, name)
	}
	return s.requireLevel(release.MinIOIdentities, fmt.Sprintf("A %s name that IAM does not allow", kind))
}

// validateMinIOEntityName is like validateMinIOName, but applies IAM's rules to roles, which MinIO
// does not have.
func (s *Store) validateMinIOEntityName(e *Entity) error {
	switch t := traits[e.Kind]; {
	case e.LDAP != nil && (e.Kind == Role || e.Name != DirectoryName(e.LDAP.DN) || e.Account != s.root.Account.ID):
		return newError(CodeValidation, "The %s does not match its LDAP entry.", e.Kind)
	case e.LDAP != nil:
		return s.requireDirectory()
	case e.Kind == Role:
		return validateName(t.field, e.Name, t.maxNameLen)
	}
	return s.validateMinIOName(e.Kind.String(), e.Name)
}

// escapeName returns the name of a group or policy as it appears in an ARN. It percent-encodes the
// ASCII characters that IAM names cannot contain, so that they are not mistaken for a path or a
// wildcard. An IAM name is returned unchanged, and no two names have the same result.
func escapeName(name string) string {
	var b strings.Builder
	for i := range len(name) {
		if c := name[i]; c >= utf8.RuneSelf || isValidName(name[i:i+1], namePunctuation, 1) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// unescapeName reverses escapeName. It returns text unchanged if escapeName cannot have produced it.
func unescapeName(text string) string {
	if name, err := url.PathUnescape(text); err == nil && (name == text || escapeName(name) == text) {
		return name
	}
	return text
}

// hasEscapedNames reports whether ARNs of the given resource type contain escaped names.
func hasEscapedNames(kind string) bool { return kind == "group" || kind == "policy" }

// CreateMinIOEntity is like Create, but accepts MinIO's names for users and groups.
func (s *Store) CreateMinIOEntity(ctx context.Context, e Entity) (*Entity, error) {
	if err := s.validateMinIOEntityName(&e); err != nil {
		return nil, err
	}
	return s.createEntity(ctx, e)
}

// ImportedDescription is the description of the policies that an import from MinIO creates. It also
// identifies the policies from releases that did not store their source.
const ImportedDescription = "imported"

// ValidateMinIOPolicy returns the error that CreateMinIOPolicy would return for the document.
func (s *Store) ValidateMinIOPolicy(doc miniopolicy.Stored) error {
	_, err := s.newMinIOVersion(doc)
	return err
}

// newMinIOVersion validates a MinIO policy and returns a version without an ID.
func (s *Store) newMinIOVersion(doc miniopolicy.Stored) (Version, error) {
	v := Version{Document: doc.Document, Source: string(policy.Compact([]byte(doc.Source))), Dialect: doc.Dialect}
	if _, err := s.cfg.MinIOMode.Compile(doc, policy.Rules{MaxSize: miniopolicy.MaxSize, Strict: true}); err != nil {
		return v, err
	}
	if len(v.Source) > miniopolicy.MaxSize {
		return v, errQuotaExceeded("PolicySize", miniopolicy.MaxSize)
	}
	// Older nodes and exports use the translation.
	_, err := policy.Compile([]byte(v.Document), policy.Rules{MaxSize: miniopolicy.MaxSize})
	return v, err
}

// CreateMinIOPolicy is like CreatePolicy, but accepts MinIO's names and larger documents.
func (s *Store) CreateMinIOPolicy(ctx context.Context, spec ManagedPolicy, doc miniopolicy.Stored) (*ManagedPolicy, error) {
	if err := s.validateMinIOPolicyName(spec.Name); err != nil {
		return nil, err
	}
	v, err := s.newMinIOVersion(doc)
	if err != nil {
		return nil, err
	}
	return s.createPolicy(ctx, spec, v)
}

func (s *Store) validateMinIOPolicyName(name string) error {
	if err := checkReservedPolicyName(name); err != nil {
		return err
	}
	return s.validateMinIOName("policy", name)
}

// ReplaceMinIOPolicy is like ReplacePolicy, with the documents of CreateMinIOPolicy.
func (s *Store) ReplaceMinIOPolicy(ctx context.Context, account, arn string, doc miniopolicy.Stored) error {
	v, err := s.newMinIOVersion(doc)
	if err == nil {
		_, err = s.addVersion(ctx, account, arn, v, true, true)
	}
	return err
}

// DeleteMinIOPolicy deletes an unattached policy with all of its versions.
func (s *Store) DeleteMinIOPolicy(ctx context.Context, account, arn string) error {
	return s.deletePolicy(ctx, account, arn, false, true)
}

// MinIOPolicy returns the policy that a name denotes in MinIO's admin API. Unlike PolicyByName, it
// prefers a built-in policy to a policy whose name differs in case. For readonly and writeonly, it
// returns the variants with MinIO's implied permissions once all nodes have them.
func (s *Store) MinIOPolicy(ctx context.Context, account, name string) (*ManagedPolicy, error) {
	m, err := s.PolicyByName(ctx, account, name)
	builtIn, exists := policy.FindCanned(name)
	if err != nil || !exists || m.Account == account && m.Name == name {
		return m, err
	}
	if variant, exists := policy.MinIOVariant(name); exists && s.cfg.Level() >= release.MinIOIdentities {
		builtIn = variant
	}
	return s.canned[builtIn.ARN], nil
}

// A disabled group has an inline policy that denies everything. As in MinIO, its members then have
// no permissions at all, not even from their own policies. Because the state is a policy, IAM,
// simulations and exports need no special case. IAM cannot create a policy with this name.
const (
	disabledGroupPolicy   = "group:disabled"
	disabledGroupDocument = `{"Version":"2012-10-17","Statement":[{"Sid":"GroupIsDisabled","Effect":"Deny","Action":"*","Resource":"*"}]}`
)

// IsDisabled reports whether e is a disabled group.
func (e *Entity) IsDisabled() bool { return e.Inline[disabledGroupPolicy] != "" }

// HasInlinePolicies reports whether e has an inline policy other than the policy that disables a
// group.
func (e *Entity) HasInlinePolicies() bool {
	return len(e.Inline) > 1 || len(e.Inline) == 1 && !e.IsDisabled()
}

// SetGroupEnabled enables or disables a group. All requests of a disabled group's members are
// denied.
func (s *Store) SetGroupEnabled(ctx context.Context, account, name string, enabled bool) error {
	return s.updateEntity(ctx, account, Group, name, func(_ *snapshot, g *Entity) error {
		if enabled {
			delete(g.Inline, disabledGroupPolicy)
			return nil
		}
		g.Inline[disabledGroupPolicy] = disabledGroupDocument
		// An older node would enforce the policy, but report the group as enabled.
		return s.requireLevel(release.MinIOIdentities, "Disabling a group")
	})
}
