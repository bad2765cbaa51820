package access

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
)

// As on MinIO, a claim of the token can list the policies of the person who signs in. Then there is no role: the operator's own provider
// decides about rights in the first account.

// namedClaims are those that such policies can go by, as jwt:NAME. They identify a person.
var namedClaims = []string{"sub", "aud", "azp", "iss", "preferred_username", "upn", "email", "name", "given_name", "family_name"}

func jwtKeys(claims map[string][]string) map[string][]string {
	keys := make(map[string][]string, len(claims))
	for name, v := range claims {
		keys["jwt:"+name] = v
	}
	return keys
}

// TakesPolicyClaim reports whether the operator has a claim list policies.
func (s *Store) TakesPolicyClaim() bool { return s.cfg.SignIn.PolicyClaim != "" }

// SessionByClaim makes a session with the policies that the token's claim lists. Names without a policy are passed over: the claim may be
// a list of groups.
func (s *Store) SessionByClaim(ctx context.Context, raw string, t Terms) (*Bearer, Session, error) {
	b, policies, err := s.claimedPolicies(ctx, raw)
	if err != nil {
		return nil, Session{}, err
	}
	if t.web, err = b.kept(namedClaims); err != nil {
		return nil, Session{}, err
	}
	for _, m := range policies {
		t.web.Policies = append(t.web.Policies, Attachment{m.ARN(), m.ID})
	}
	t.Name, t.Lineage = federatedName(b.Subject), b.Lineage()
	session, err := s.sessionFor(ctx, claims{Account: s.First().ID}, t)
	who := federatedPrincipal(&s.root.Account, t.Name)
	session.ARN, session.ID = who.ARN, who.ID
	return b, session, err
}

// claimedPolicies verifies a token of the operator's provider, and finds the policies that its claim lists.
func (s *Store) claimedPolicies(ctx context.Context, raw string) (*Bearer, []*Managed, error) {
	account, signIn := s.First().ID, s.cfg.SignIn
	p := &Provider{Account: account, Provider: oidc.Provider{Issuer: signIn.Issuer, ClientIDs: []string{signIn.ClientID}}}
	n, err := s.current(ctx)
	if err != nil {
		return nil, nil, err
	}
	if known, err := n.provider(account, p.ARN()); err == nil {
		p.Thumbprints = known.Thumbprints
	}
	token, err := s.cfg.Tokens.Verify(ctx, &p.Provider, strings.TrimSpace(raw))
	if err != nil {
		return nil, nil, err
	}
	var names []string
	var policies []*Managed
	for _, v := range token.Claims[strings.ToLower(signIn.PolicyClaim)] {
		for name := range strings.SplitSeq(v, ",") {
			if name = strings.TrimSpace(name); name == "" {
				continue
			}
			names = append(names, name)
			if m, err := n.policyNamed(account, name); err == nil {
				policies = append(policies, m)
			}
		}
	}
	switch {
	case len(names) == 0:
		return nil, nil, refuse(CodeNoPolicies, "The token has no claim %s, which lists the policies of its user. Have the provider add it to ID tokens.", signIn.PolicyClaim)
	case len(policies) == 0:
		return nil, nil, refuse(CodeNoPolicies, "None of the policies in the claim %s exists: %.300q.", signIn.PolicyClaim, names)
	}
	return &Bearer{token, p}, policies, nil
}

// federatedName is a subject as an ARN can have it. One with other characters is replaced by its hash, which no other subject equals.
func federatedName(subject string) string {
	if isWord(subject, nameMarks, 128) {
		return subject
	}
	sum := sha256.Sum256([]byte(subject))
	return "~" + hex.EncodeToString(sum[:16])
}

// federated is the identity of a session without a role; nil if the operator's claim lists no policies any more.
func (s *Store) federated(n *snapshot, a *Account, c *claims) *Identity {
	if !s.TakesPolicyClaim() {
		return nil
	}
	return &Identity{Principal: federatedPrincipal(a, c.Name), Account: *a, Policies: n.attached(a.ID, c.Web.Policies)}
}

func federatedPrincipal(a *Account, name string) policy.Principal {
	return policy.Principal{
		Type: policy.Federated, Account: a.ID, CanonicalID: a.Canonical, ARN: "arn:aws:sts::" + a.ID + ":federated-user/" + name, ID: a.ID + ":" + name,
	}
}
