package access

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// Subject is the caller in a simulated request. Its Identity is a copy and may be modified.
type Subject struct {
	Identity
	// Origins maps each of the identity's policies to its origin.
	Origins map[*policy.Policy]Origin
	// Unusable explains why the subject cannot authenticate. It is empty if the subject can.
	Unusable string
}

// Origin identifies one of a Subject's policies and the entity to which that policy belongs.
type Origin struct {
	Name string `json:"name,omitempty"`
	ARN  string `json:"arn,omitempty"` // empty unless the policy is managed
	// HolderKind is "user", "group", "role", "access key" or "bucket".
	HolderKind string `json:"holder_kind"`
	Holder     string `json:"holder"`
}

// IsBuiltIn reports whether the policy is built in.
func (o Origin) IsBuiltIn() bool { return strings.HasPrefix(o.ARN, "arn:aws:iam::aws:") }

// FindSubject returns the Subject with the given name in an account. The name is "anonymous",
// "root", a user name, user/NAME, group/NAME, role/NAME, role/NAME/SESSION, the ARN of any of
// these, or an access key ID. For an ARN or an access key, the account is derived from the name. A
// group is simulated as a member that has no other policies.
func (s *Store) FindSubject(ctx context.Context, account, name string) (*Subject, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if rest, ok := strings.CutPrefix(name, "arn:aws:sts::"); ok && strings.Contains(rest, ":assumed-role/") {
		account, name, _ = strings.Cut(rest, ":assumed-")
	} else if owner, kind, entity, ok := ParseARN(name); ok {
		account, name = owner, strings.TrimSuffix(kind+"/"+entity, "/")
	}
	a := n.accounts[account]
	switch {
	case name == "anonymous":
		return &Subject{Origins: map[*policy.Policy]Origin{}}, nil
	case a == nil:
		return nil, errNotFound("account", account)
	case name == "root":
		return n.newSubject(rootIdentity(a, nil), nil), nil
	}
	for k := range traits {
		if rest, ok := strings.CutPrefix(name, traits[k].name+"/"); ok {
			return s.entitySubject(n, a, Kind(k), rest)
		}
	}
	if subject, err := s.entitySubject(n, a, User, name); err == nil {
		return subject, nil
	}
	if k, ok := n.tables[tableKeys].docs[name].value.(*Key); ok {
		return s.keySubject(n, k), nil
	}
	if isSessionKey(name) {
		return nil, newError(CodeInvalidInput, "Sessions are not stored, so they cannot be simulated. Specify the session's user or role/NAME.")
	}
	// The name is not quoted, because it may be a secret key that was mistaken for an access key.
	return nil, &Error{Code: CodeNoSuchEntity, Message: "No user or access key has this name in account " + a.Name + ".", Missing: "user"}
}

func (s *Store) entitySubject(snap *snapshot, a *Account, k Kind, name string) (*Subject, error) {
	session := ""
	if k == Role {
		name, session, _ = strings.Cut(name, "/")
	}
	e, err := snap.entity(a.ID, k, name)
	if err != nil {
		return nil, err
	}
	if k != Role || a.Disabled {
		return snap.newSubject(snap.userIdentity(a, e, nil), e), nil
	}
	identity := s.sessionIdentity(snap, &claims{Account: a.ID, Entity: e.ID, Name: cmp.Or(session, "simulated"), Issued: s.cfg.Now().Unix()})
	identity.adminGrants = snap.adminGrants(identity.Policies) // as in a session from an identity provider
	return snap.newSubject(identity, e), nil
}

func (s *Store) keySubject(snap *snapshot, k *Key) *Subject {
	identity := snap.keyIdentity(k)
	if identity == nil {
		return &Subject{Origins: map[*policy.Policy]Origin{}, Unusable: "the owner of the access key is deleted or not active in the LDAP directory, or its account is disabled"}
	}
	subject := snap.newSubject(identity, snap.byID[k.User])
	for _, p := range k.policies {
		subject.Origins[p] = Origin{HolderKind: "access key", Holder: k.AccessKey}
	}
	if !k.isUsable(s.cfg.Now()) {
		subject.Unusable = "the access key is disabled or has expired"
	}
	return subject
}

// newSubject returns the Subject for the identity of e. e is nil for a root user.
func (s *snapshot) newSubject(identity *Identity, e *Entity) *Subject {
	subject := &Subject{Identity: *identity, Origins: map[*policy.Policy]Origin{}}
	if identity.Account.Disabled {
		subject.Unusable = "the account is disabled"
	}
	if e == nil {
		return subject
	}
	if s.isSuspended(e) && e.Kind == User {
		subject.Unusable = "the user is not active in the LDAP directory"
	}
	subject.Origins = s.restrictionOrigins(e)
	for _, holder := range slices.Backward(s.policyHolders(e)) { // the first holder of a policy wins
		maps.Copy(subject.Origins, s.policyOrigins(holder))
	}
	return subject
}

// policyHolders returns an entity, followed by its groups.
func (s *snapshot) policyHolders(e *Entity) []*Entity {
	holders := []*Entity{e}
	for _, id := range s.groupIDs(e) {
		if g := s.byID[id]; g != nil {
			holders = append(holders, g)
		}
	}
	return holders
}

// policyOrigins returns the inline and attached policies of an entity.
func (s *snapshot) policyOrigins(e *Entity) map[*policy.Policy]Origin {
	origins := map[*policy.Policy]Origin{}
	for i, name := range e.InlinePolicyNames() {
		origins[e.inlinePolicies[i]] = Origin{Name: name, HolderKind: e.Kind.String(), Holder: e.Name}
	}
	for _, a := range e.Attached {
		if m, err := s.managedPolicy(e.Account, a.ARN); err == nil && m.ID == a.ID {
			origins[m.compiled] = Origin{Name: m.Name, ARN: a.ARN, HolderKind: e.Kind.String(), Holder: e.Name}
		}
	}
	return origins
}
