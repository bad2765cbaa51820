package access

import (
	"context"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// principalID resolves a principal in a policy. See Directory.PrincipalID.
func (s *snapshot) principalID(principal policy.PrincipalRef) (id string, known bool) {
	if a := s.accounts[principal.Name]; a != nil {
		return "", (principal.Provider == "CanonicalUser") == (principal.Name == a.Canonical)
	}
	part := strings.SplitN(principal.Name, ":", 6)
	if len(part) != 6 {
		return "", false
	}
	if a := s.accounts[part[4]]; a == nil || a.ID != part[4] {
		return "", false
	}
	kind, name, _ := strings.Cut(part[5], "/")
	switch part[2] + " " + kind {
	case "iam root", "sts federated-user": // only the identity provider knows which federated users exist
		return "", true
	case "iam user", "iam role":
		k := User
		if kind == Role.String() {
			k = Role
		}
		_, _, name, _ = ParseARN(principal.Name)
		e, err := s.entity(part[4], k, name)
		if err != nil || e.ARN() != principal.Name {
			return "", false
		}
		return e.ID, true
	case "sts assumed-role":
		role, session, _ := strings.Cut(name, "/")
		e, err := s.entity(part[4], Role, role)
		if err != nil || e.Name != role {
			return "", false
		}
		return e.ID + ":" + session, true
	}
	return "", false
}

// principalName returns the ARN for an ID returned by principalID.
func (s *snapshot) principalName(id string) (string, bool) {
	entity, session, isSession := strings.Cut(id, ":")
	e := s.byID[entity]
	switch {
	case e == nil:
		return "", false
	case isSession:
		return sessionARN(e, session), true
	}
	return e.ARN(), true
}

// sessionARN returns the ARN of a role session.
func sessionARN(role *Entity, session string) string {
	return "arn:aws:sts::" + role.Account + ":assumed-role/" + role.Name + "/" + session
}

// Principal returns the identity with the given unique ID (see Identity.ID), or nil if it does not
// exist. The identity has the principal's current permissions.
func (s *Store) Principal(ctx context.Context, id string) (*Identity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if a, ok := n.enabledAccount(id); ok {
		return rootIdentity(a, nil), nil
	}
	entity, session, _ := strings.Cut(id, ":")
	e := n.byID[entity]
	if e == nil || n.isSuspended(e) {
		return nil, nil
	}
	if a, ok := n.enabledAccount(e.Account); ok && e.Kind == User {
		return n.userIdentity(a, e, nil), nil
	}
	return s.sessionIdentity(n, &claims{Account: e.Account, Entity: e.ID, Name: session}), nil
}

// IsSessionIndependent reports whether Store.Principal can reconstruct the identity's permissions
// after the session has expired. It returns false if the permissions depend on session policies or
// on the session's condition keys.
func (i *Identity) IsSessionIndependent() bool {
	return len(i.Session) == 0 && i.Type != policy.Federated && !slices.ContainsFunc(i.Policies, func(p *policy.Policy) bool {
		return slices.ContainsFunc(p.ConditionKeys(), func(key string) bool { return i.sessionTags[key] != nil })
	})
}

// PrincipalID implements Directory. It finds a principal even if another node has only just created
// it.
func (s *Store) PrincipalID(ctx context.Context, principal policy.PrincipalRef) (string, bool, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return "", false, err
	}
	id, known := n.principalID(principal)
	if !known {
		if n, err = s.freshSnapshot(ctx); err != nil {
			return "", false, err
		}
		id, known = n.principalID(principal)
	}
	return id, known, nil
}

// PrincipalName implements Directory.
func (s *Store) PrincipalName(ctx context.Context, id string) (string, bool, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return "", false, err
	}
	name, known := n.principalName(id)
	return name, known, nil
}

// resolveTrustPrincipals looks up the unique ID of each principal in the trust policy and stores it
// in e.TrustIDs. It fails if a principal does not exist.
func (e *Entity) resolveTrustPrincipals(snap *snapshot) error {
	p, err := policy.Compile([]byte(e.Trust), policy.Rules{Kind: policy.Trust, Account: e.Account, Strict: true})
	if err != nil {
		return err
	}
	e.TrustIDs = nil
	for _, principal := range p.Principals() {
		id, known := snap.principalID(principal)
		if !known {
			return policy.UnknownPrincipalError(policy.Trust, principal)
		}
		if id != "" {
			if e.TrustIDs == nil {
				e.TrustIDs = map[string]string{}
			}
			e.TrustIDs[principal.Name] = id
		}
	}
	return nil
}

// TrustDocument returns a role's trust policy as it was submitted, with two exceptions that match
// AWS. A renamed principal is shown with its new name, and a deleted principal is shown with its
// unique ID.
func (s *Store) TrustDocument(ctx context.Context, role *Entity) string {
	if len(role.TrustIDs) == 0 {
		return role.Trust
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil { // the current names are unavailable
		return role.Trust
	}
	return policy.WithCurrentNames(role.Trust, role.trustRules(), n.principalName)
}
