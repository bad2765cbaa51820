package access

import (
	"context"
	"fmt"

	"holdfast/identity/policy"
)

// TrustCheck is the result of evaluating a role's trust policy for a token.
type TrustCheck struct {
	Role    string `json:"role_arn"`
	Allowed bool   `json:"allowed"`
	// Failed lists the conditions that were not met.
	Failed []policy.FailedCondition `json:"failed,omitempty"`
	// Reason explains a denial that is not caused by a failed condition.
	Reason string `json:"reason,omitempty"`
}

// CheckToken verifies a token and evaluates it against every role in the account whose trust policy
// references the token's provider. Only the token's claims are available, so conditions on the
// client's address fail.
func (s *Store) CheckToken(ctx context.Context, account, raw string) (*Bearer, []TrustCheck, error) {
	b, err := s.VerifyBearer(ctx, account, raw)
	if err != nil {
		return nil, nil, err
	}
	roles, err := s.List(ctx, account, Role, "")
	if err != nil {
		return nil, nil, err
	}
	trials := []TrustCheck{}
	for _, role := range roles {
		if t, named := s.checkRoleTrust(b, role); named {
			trials = append(trials, t)
		}
	}
	return b, trials, nil
}

func (s *Store) checkRoleTrust(b *Bearer, role *Entity) (t TrustCheck, named bool) {
	r := s.NewBearerRequest(b, role, policy.AssumeRoleWithWebIdentity, map[string][]string{"aws:securetransport": {"true"}})
	t.Role = role.ARN()
	t.Failed, named = role.TrustPolicy().FailedConditions(r)
	d := policy.EvaluateWebIdentity(r, role.TrustPolicy())
	if d.Allowed() && len(b.Tags) > 0 {
		r.Action = policy.TagSession
		if d = policy.EvaluateWebIdentity(r, role.TrustPolicy()); !d.Allowed() {
			t.Reason = "The token has session tags, and the trust policy does not allow " + policy.TagSession + "."
		}
	}
	switch t.Allowed = d.Allowed(); {
	case t.Allowed: // ignore the failed conditions of other statements
		t.Failed = nil
	case t.Reason != "":
	case d.Effect == policy.ExplicitDeny:
		t.Reason = fmt.Sprintf("Statement %d of the trust policy denies it.", d.Statement+1)
	case len(t.Failed) == 0:
		t.Reason = "The trust policy would allow every user of the provider. Add a condition on a claim such as sub."
	}
	return t, named
}

// ClaimedPolicies verifies a token and returns the names of the existing policies listed in its
// policy claim. See NewClaimSession.
func (s *Store) ClaimedPolicies(ctx context.Context, raw string) (*Bearer, []string, error) {
	b, policies, err := s.resolvePolicyClaim(ctx, raw)
	names := make([]string, len(policies))
	for i, m := range policies {
		names[i] = m.Name
	}
	return b, names, err
}
