package access

import (
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// Document collections. Values are JSON, and fields may be added but never removed.
//
//	collection           document name                    value
//	accounts             name in lower case               accountDoc
//	emails               address in lower case            emailDoc, which reserves the address
//	users, groups, roles ACCOUNT/name in lower case       Entity
//	policies             ACCOUNT/name in lower case       ManagedPolicy
//	access-keys          access key                       keyDoc, with the sealed secret
//	oidc-providers       ACCOUNT/host/path in lower case  Provider
//	replication-sources  name in lower case               sourceDoc
//	key-usage            access key                       LastUse, the approximate last use
//	ldap                 "refresh"                        directoryRefresh
//	access               "changed"                        marker, see below
//
// The marker is rewritten with every change to any of these collections except key-usage
// and ldap. It holds an 8-byte tag for each of the first nine collections, in the order above. A
// change gives the affected collections new random tags. Releases before 0.6.0 write one byte, and
// ignore the value.
const (
	tableAccounts = iota
	tableEmails
	tableUsers
	tableGroups
	tableRoles
	tablePolicies
	tableKeys
	tableProviders
	tableSources
	numTables

	usageCollection   = "key-usage"
	changesCollection = "access"
	changesName       = "changed"
)

var collections = [numTables]string{"accounts", "emails", "users", "groups", "roles", "policies", "access-keys", "oidc-providers", "replication-sources"}

type accountDoc struct {
	ID        string    `json:"id"`
	Canonical string    `json:"canonical"`
	Name      string    `json:"name"`
	Email     string    `json:"email,omitempty"`
	Created   time.Time `json:"created"`
	Disabled  bool      `json:"disabled,omitempty"`
}

type emailDoc struct {
	Account string `json:"account"`
}

type keyDoc struct {
	Account  string    `json:"account"`
	User     string    `json:"user,omitempty"` // unique ID of the owner; empty for the root user
	Secret   []byte    `json:"secret"`         // encrypted, with the access key as additional data
	Disabled bool      `json:"off,omitempty"`
	Paused   bool      `json:"paused,omitempty"` // disabled together with its user; see SetUserActive
	Created  time.Time `json:"created"`
	Expires  time.Time `json:"expires,omitzero"`
	Policy   string    `json:"policy,omitempty"` // restricts the key to a subset of its user's permissions
	KeyLabels
	DirectoryKey
}

// additionalData returns the AEAD additional data for encrypting the key's secret. The data
// includes the key's policy, so that older releases without support for key policies cannot decrypt
// the secret. They would otherwise accept the key and ignore its restrictions.
func (d *keyDoc) additionalData(accessKey string) string {
	if d.Policy == "" {
		return accessKey
	}
	return accessKey + "\n" + d.Policy
}

// Kind is the type of an Entity: user, group or role.
type Kind uint8

const (
	User Kind = iota
	Group
	Role
)

// kindTraits holds the properties that depend on an entity's Kind.
type kindTraits struct {
	table         int
	name          string // used in ARNs and messages
	prefix        string // prefix of unique IDs
	field         string // name of the request parameter, for validation errors
	maxNameLen    int
	maxCount      int // per account
	quotaName     string
	maxInlineSize int // total bytes of inline policies
}

var traits = [...]kindTraits{
	User:  {tableUsers, "user", prefixUser, "userName", 64, maxUsers, "UsersPerAccount", policy.MaxUser},
	Group: {tableGroups, "group", prefixGroup, "groupName", 128, maxGroups, "GroupsPerAccount", policy.MaxGroup},
	Role:  {tableRoles, "role", prefixRole, "roleName", 64, maxRoles, "RolesPerAccount", policy.MaxRole},
}

// String returns "user", "group" or "role".
func (k Kind) String() string { return traits[k].name }

// Attachment references a managed policy. It includes the policy's ID, so that it does not match a
// policy that is later created with the same ARN.
type Attachment struct {
	ARN string `json:"arn"`
	ID  string `json:"id"`
}

// Entity is a user, group or role. Entities returned by a Store are shared and must not be
// modified.
type Entity struct {
	Kind     Kind              `json:"-"`
	Account  string            `json:"account"`
	Name     string            `json:"name"`
	Path     string            `json:"path"`
	ID       string            `json:"id"` // unique and never reused
	Created  time.Time         `json:"created"`
	Inline   map[string]string `json:"inline,omitempty"` // inline policy documents by name
	Attached []Attachment      `json:"attached,omitempty"`
	Tags     []Tag             `json:"tags,omitempty"`
	Groups   []string          `json:"groups,omitempty"` // group IDs; users only
	// UserDisabled is set by SetUserActive. Releases before 0.6.0 ignore and discard it, so the
	// user's keys are disabled as well.
	UserDisabled bool `json:"disabled,omitempty"`
	// LDAP is the last known state of a directory user or group. It is nil for other entities.
	LDAP *ldap.User `json:"ldap,omitempty"`

	// Trust is the trust policy. This field and the following ones apply only to roles.
	Trust       string            `json:"trust,omitempty"`
	TrustIDs    map[string]string `json:"trust_ids,omitempty"` // unique IDs of the principals in Trust, by ARN
	Description string            `json:"description,omitempty"`
	MaxSession  int               `json:"max_session,omitempty"` // seconds
	// MaxSignin is the maximum OAuth sign-in duration in seconds, or 0 if unset. It is stored but
	// has no effect.
	MaxSignin int `json:"max_signin,omitempty"`
	// Promoted is the Unix time at which the role last received an administrative policy, or 0 if
	// it never has.
	Promoted int64 `json:"promoted,omitempty"`

	inlinePolicies []*policy.Policy // compiled from Inline, sorted by name
	trust          *policy.Policy

	directoryProperties                []directoryProperty // see compileDirectoryState
	directoryGroups, unconfirmedGroups []entryKey
}

// ARN returns the entity's ARN.
func (e *Entity) ARN() string { return ARN(e.Account, e.Kind.String(), e.Path, e.Name) }

// TrustPolicy returns the policy that determines who can assume the role.
func (e *Entity) TrustPolicy() *policy.Policy { return e.trust }

// InlinePolicyNames returns the sorted names of the entity's inline policies.
func (e *Entity) InlinePolicyNames() []string {
	return slices.Sorted(maps.Keys(e.Inline))
}

// clone returns a copy of the entity that the caller can modify. The copy does not include the
// compiled policies.
func (e *Entity) clone() *Entity {
	c := *e
	c.inlinePolicies, c.trust = nil, nil
	c.Attached, c.Tags, c.Groups = slices.Clone(e.Attached), slices.Clone(e.Tags), slices.Clone(e.Groups)
	c.Inline = make(map[string]string, len(e.Inline))
	maps.Copy(c.Inline, e.Inline)
	return &c
}

// compile compiles the policies of a stored entity. An invalid policy is replaced by one that
// denies everything.
func (e *Entity) compile(cfg *Config) {
	for _, name := range e.InlinePolicyNames() {
		e.inlinePolicies = append(e.inlinePolicies, cfg.compileOrDenyAll(miniopolicy.Stored{Document: e.Inline[name]}, policy.Rules{Name: "inline/" + name, MaxSize: maxDocumentLen}))
	}
	e.compileDirectoryState()
	if e.Kind == Role {
		e.trust = cfg.compileOrDenyAll(miniopolicy.Stored{Document: e.Trust, Dialect: policy.AWS}, e.trustRules())
	}
}

// trustRules returns the rules for compiling the role's stored trust policy.
func (e *Entity) trustRules() policy.Rules {
	return policy.Rules{Kind: policy.Trust, Name: e.Name, Account: e.Account, IDs: e.TrustIDs, MaxSize: maxDocumentLen}
}

func (c *Config) compileOrDenyAll(doc miniopolicy.Stored, rules policy.Rules) *policy.Policy {
	p, err := c.MinIOMode.Compile(doc, rules)
	if err != nil {
		c.Logger.Error("cannot parse stored policy; treating it as deny-all until it is replaced", "policy", rules.Name, "error", err)
		return policy.DenyAll(rules.Kind, rules.Name)
	}
	return p
}

// Version is a version of a managed policy.
type Version struct {
	ID       string    `json:"id"` // v1, v2 and so on; never reused
	Created  time.Time `json:"created"`
	Document string    `json:"document"`
	// Source is the MinIO policy that Document was translated from, or "". Releases before 0.5.0
	// discard it when they update the policy.
	Source string `json:"source,omitempty"`
	// Dialect is empty for a document from IAM. Releases before 0.6.0 ignore and discard it.
	Dialect policy.Dialect `json:"dialect,omitempty"`
}

// ManagedPolicy is a policy that can be attached to any number of entities in its account.
type ManagedPolicy struct {
	Account     string    `json:"account"` // "aws" for built-in policies
	Name        string    `json:"name"`
	Path        string    `json:"path"`
	ID          string    `json:"id"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`
	Updated     time.Time `json:"updated"`
	Default     string    `json:"default"`
	Last        int       `json:"last"` // highest version number ever assigned
	Versions    []Version `json:"versions"`
	Tags        []Tag     `json:"tags,omitempty"`

	compiled       *policy.Policy // compiled form of the default version
	dialect        policy.Dialect // of compiled
	administrative bool           // set for the built-in policies that can allow admin actions
}

// ARN returns the policy's ARN.
func (m *ManagedPolicy) ARN() string { return ARN(m.Account, "policy", m.Path, m.Name) }

// Version returns the version with the given ID.
func (m *ManagedPolicy) Version(id string) (Version, bool) {
	for _, v := range m.Versions {
		if v.ID == id {
			return v, true
		}
	}
	return Version{}, false
}

func (m *ManagedPolicy) clone() *ManagedPolicy {
	c := *m
	c.Versions, c.Tags, c.compiled = slices.Clone(m.Versions), slices.Clone(m.Tags), nil
	return &c
}

func (m *ManagedPolicy) compile(cfg *Config) {
	v, _ := m.Version(m.Default)
	doc := miniopolicy.Stored{Document: v.Document, Source: v.Source, Dialect: v.Dialect}
	// A policy from MinIO keeps its restrictions if it is edited through IAM.
	if m.Description == ImportedDescription || slices.ContainsFunc(m.Versions, func(v Version) bool { return v.Source != "" }) {
		doc.Origin = miniopolicy.FromMinIOAPI
	}
	m.compiled = cfg.compileOrDenyAll(doc, policy.Rules{Name: m.Name, MaxSize: maxDocumentLen})
	m.dialect = m.compiled.Dialect()
}

// Dialect returns the dialect in which the default version of a stored policy is evaluated.
func (m *ManagedPolicy) Dialect() policy.Dialect { return m.dialect }

// Key describes an access key. It does not expose the secret.
type Key struct {
	AccessKey string
	Account   string
	User      string // unique ID of the owner; empty for the root user
	Active    bool
	Paused    bool // inactive because its user is disabled
	Created   time.Time
	Expires   time.Time // zero means never
	Policy    string    // optional; restricts the key to a subset of its user's permissions
	KeyLabels
	DirectoryKey

	policies  []*policy.Policy // compiled from Policy
	secret    string
	secretMAC []byte // see Identity.secretMAC
	usage     *keyUsage
}

// Format implements fmt.Formatter. It redacts the secret key for all verbs.
func (k Key) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "key "+k.AccessKey+" (REDACTED)") }

// LogValue implements slog.LogValuer. It redacts the secret key.
func (k Key) LogValue() slog.Value { return slog.StringValue("key " + k.AccessKey + " (REDACTED)") }

// HasSecret reports whether secret is the key's secret.
func (k *Key) HasSecret(secret string) bool {
	return k.secret != "" && subtle.ConstantTimeCompare([]byte(k.secret), []byte(secret)) == 1
}

// isUsable reports whether the key is active and has not expired.
func (k *Key) isUsable(now time.Time) bool {
	return k.Active && (k.Expires.IsZero() || now.Before(k.Expires))
}

// decodeDocument decodes a document of the given table. It logs an error and returns nil if the
// document is unreadable.
func (s *Store) decodeDocument(tableIndex int, name string, value []byte) any {
	var v any
	switch tableIndex {
	case tableAccounts:
		v = &accountDoc{}
	case tableEmails:
		v = &emailDoc{}
	case tablePolicies:
		v = &ManagedPolicy{}
	case tableKeys:
		v = &keyDoc{}
	case tableProviders:
		v = &Provider{}
	case tableSources:
		v = &sourceDoc{}
	default:
		v = &Entity{}
	}
	if err := json.Unmarshal(value, v); err != nil {
		s.cfg.Logger.Error("skipping unreadable IAM record", "collection", collections[tableIndex], "name", name)
		return nil
	}
	switch v := v.(type) {
	case *Entity:
		v.Kind = Kind(tableIndex - tableUsers)
		v.compile(&s.cfg)
	case *ManagedPolicy:
		v.compile(&s.cfg)
	case *sourceDoc:
		source, err := s.decryptSource(v)
		if err != nil {
			s.cfg.Logger.Error("cannot decrypt the secret of a replication source; remove the source and add it again", "source", v.Name)
			return nil
		}
		return source
	case *keyDoc:
		secret, err := s.secrets.Open(v.Secret, v.additionalData(name))
		if err != nil {
			s.cfg.Logger.Error("cannot decrypt the secret of an access key; the cluster secret may have changed", "key", name)
			return nil
		}
		k := &Key{AccessKey: name, Account: v.Account, User: v.User, Active: !v.Disabled, Paused: v.Paused, Created: v.Created, Expires: v.Expires, Policy: v.Policy,
			KeyLabels: v.KeyLabels, DirectoryKey: v.DirectoryKey, secret: string(secret), secretMAC: s.macs.secretMAC(secret), usage: s.usageForKey(name)}
		if k.Policy != "" {
			k.policies = []*policy.Policy{s.cfg.compileOrDenyAll(k.storedPolicy(k.Policy), keyPolicyRules())}
		}
		return k
	}
	return v
}

// keyPolicyRules returns the rules for compiling the policy of an access key.
func keyPolicyRules() policy.Rules {
	return policy.Rules{Kind: policy.Session, Name: "access key", MaxSize: maxDocumentLen}
}

// documentName returns the name under which an account's entity, policy or provider is stored.
func documentName(account, name string) string { return account + "/" + strings.ToLower(name) }
