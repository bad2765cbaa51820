package access

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
)

// As in MinIO, a token claim can list the policies of the user who signs in. The resulting session
// has no role and belongs to the first account. The identity provider that the operator configured
// therefore controls the session's permissions.

func jwtConditionKeys(claims map[string][]string) map[string][]string {
	keys := make(map[string][]string, len(claims))
	for name, v := range claims {
		keys["jwt:"+name] = v
	}
	return keys
}

// HasPolicyClaim reports whether the operator has configured a token claim from which to read a
// user's policies.
func (s *Store) HasPolicyClaim() bool { return s.cfg.SignIn.PolicyClaim != "" }

// NewClaimSession creates a session with the policies listed in the token's policy claim. It
// ignores names for which no policy exists, because the claim may be a list of the user's groups.
func (s *Store) NewClaimSession(ctx context.Context, rawToken string, opts SessionOptions) (*Bearer, Session, error) {
	b, policies, err := s.resolvePolicyClaim(ctx, rawToken)
	if err != nil {
		return nil, Session{}, err
	}
	if opts.web, err = b.newWebIdentity(policy.SessionClaims); err != nil {
		return nil, Session{}, err
	}
	for _, m := range policies {
		opts.web.Policies = append(opts.web.Policies, Attachment{m.ARN(), m.ID})
	}
	opts.Name, opts.Lineage = federatedName(b.Subject), b.Lineage()
	session, err := s.newSession(ctx, claims{Account: s.FirstAccount().ID}, opts)
	who := federatedPrincipal(&s.root.Account, opts.Name)
	session.ARN, session.ID = who.ARN, who.ID
	return b, session, err
}

// resolvePolicyClaim verifies a token from the configured provider and returns the policies listed
// in its policy claim.
func (s *Store) resolvePolicyClaim(ctx context.Context, rawToken string) (*Bearer, []*ManagedPolicy, error) {
	account, signIn := s.FirstAccount().ID, s.cfg.SignIn
	p := &Provider{Account: account, Provider: oidc.Provider{Issuer: signIn.Issuer, ClientIDs: []string{signIn.ClientID}}}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	if known, err := n.provider(account, p.ARN()); err == nil {
		p.Thumbprints = known.Thumbprints
	}
	token, err := s.cfg.Tokens.Verify(ctx, &p.Provider, strings.TrimSpace(rawToken))
	if err != nil {
		return nil, nil, err
	}
	var names []string
	var ignored string
	var policies []*ManagedPolicy
	for _, v := range token.Claims[strings.ToLower(signIn.PolicyClaim)] {
		for name := range strings.SplitSeq(v, ",") {
			if name = strings.TrimSpace(name); name == "" {
				continue
			}
			names = append(names, name)
			if m, err := n.policyByName(account, name); err == nil && m.administrative && !s.claimsCanGrantAdmin() {
				ignored = m.Name
			} else if err == nil && s.claimSelects(name, m) {
				policies = append(policies, m)
			}
		}
	}
	switch {
	case len(names) == 0:
		return nil, nil, newError(CodeNoPolicies, "The token has no claim %s, which must list the user's policies. Configure the provider to add it to ID tokens.", signIn.PolicyClaim)
	case len(policies) == 0 && ignored != "":
		return nil, nil, newError(CodeNoPolicies, "A claim can grant %s only if the server runs with --oidc-admin-claims and its upgrade is finished.", ignored)
	case len(policies) == 0:
		return nil, nil, newError(CodeNoPolicies, "None of the policies in the claim %s exists: %.300q.", signIn.PolicyClaim, names)
	}
	return &Bearer{token, p}, policies, nil
}

// claimSelects reports whether a name in a claim selects m, which has that name except for case. In
// MinIO mode, a name that granted nothing in MinIO must not select a policy by coincidence.
func (s *Store) claimSelects(name string, m *ManagedPolicy) bool {
	switch {
	case !bool(s.cfg.MinIOMode) || m.administrative:
		return true
	case m.Account == s.FirstAccount().ID:
		return m.Name == name || m.Dialect() != policy.MinIO
	}
	return policy.MinIOName(m.ARN()) != "" || slices.Contains([]string{"readonly", "readwrite", "writeonly", "diagnostics", "consoleAdmin"}, name)
}

// federatedName converts a token's subject to a name that is valid in an ARN. If the subject is too
// long or has invalid characters, the name is "~" followed by a hash of the subject. Such a name
// cannot collide with a valid subject, which never contains "~".
func federatedName(subject string) string {
	if isValidName(subject, namePunctuation, 128) {
		return subject
	}
	sum := sha256.Sum256([]byte(subject))
	return "~" + hex.EncodeToString(sum[:16])
}

// federatedIdentity returns the identity of a session that has no role. It returns nil if the
// policy claim is no longer configured.
func (s *Store) federatedIdentity(snap *snapshot, account *Account, c *claims) *Identity {
	if !s.HasPolicyClaim() {
		return nil
	}
	attached := c.Web.Policies
	if !s.claimsCanGrantAdmin() { // the setting was removed after the session was created
		attached = slices.DeleteFunc(slices.Clone(attached), snap.isAdminAttachment)
	}
	return &Identity{Principal: federatedPrincipal(account, c.Name), Account: *account, Policies: snap.attachedPolicies(account.ID, attached)}
}

func federatedPrincipal(a *Account, name string) policy.Principal {
	return policy.Principal{
		Type: policy.Federated, Account: a.ID, CanonicalID: a.Canonical, ARN: "arn:aws:sts::" + a.ID + ":federated-user/" + name, ID: a.ID + ":" + name,
	}
}
