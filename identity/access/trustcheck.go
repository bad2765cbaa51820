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

// CheckToken verifies a token and determines which of the account's roles it can assume. It
// evaluates every trust policy that references the token's provider. Conditions on the client's
// address always fail, because only the token's claims are available.
func (s *Store) CheckToken(ctx context.Context, account, rawToken string) (*Bearer, []TrustCheck, error) {
	b, err := s.VerifyBearer(ctx, account, rawToken)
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

func (s *Store) checkRoleTrust(bearer *Bearer, role *Entity) (check TrustCheck, referencesProvider bool) {
	r := s.NewBearerRequest(bearer, role, policy.AssumeRoleWithWebIdentity, map[string][]string{"aws:securetransport": {"true"}})
	check.Role = role.ARN()
	check.Failed, referencesProvider = role.TrustPolicy().FailedConditions(r)
	d := policy.EvaluateWebIdentity(r, role.TrustPolicy())
	if d.Allowed() && len(bearer.Tags) > 0 {
		r.Action = policy.TagSession
		if d = policy.EvaluateWebIdentity(r, role.TrustPolicy()); !d.Allowed() {
			check.Reason = "The token has session tags, and the trust policy does not allow " + policy.TagSession + "."
		}
	}
	switch check.Allowed = d.Allowed(); {
	case check.Allowed: // ignore the failed conditions of other statements
		check.Failed = nil
	case check.Reason != "":
	case d.Effect == policy.ExplicitDeny:
		check.Reason = fmt.Sprintf("Statement %d of the trust policy denies it.", d.Statement+1)
	case len(check.Failed) == 0:
		check.Reason = "The trust policy would allow every user of the provider. Add a condition on a claim such as sub."
	}
	return check, referencesProvider
}

// ClaimedPolicies verifies a token and returns the policy names in its policy claim. It omits names
// for which no policy exists. See NewClaimSession.
func (s *Store) ClaimedPolicies(ctx context.Context, rawToken string) (*Bearer, []string, error) {
	b, policies, err := s.resolvePolicyClaim(ctx, rawToken)
	names := make([]string, len(policies))
	for i, m := range policies {
		names[i] = m.Name
	}
	return b, names, err
}
