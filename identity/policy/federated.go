package policy

import (
	"slices"
	"strings"
)

// Actions for requests that are authenticated with an identity provider's token.
const (
	AssumeRoleWithWebIdentity = "sts:AssumeRoleWithWebIdentity"
	TagSession                = "sts:TagSession"
)

// providerARNMarker separates the account from the provider name in a provider's ARN.
const providerARNMarker = ":oidc-provider/"

// EvaluateWebIdentity decides whether a caller with an identity provider's token can assume a role
// or set session tags. Only the role's trust policy applies. The policy must name the provider
// explicitly, because the principal "*" matches only callers that have credentials.
//
// r.Principal.ARN must be the provider's ARN, and r.Keys must contain the token's claims.
func EvaluateWebIdentity(r *Request, trust *Policy) Decision {
	e := newEnv(r)
	allowed := -1
	for i := range trust.statements {
		s := &trust.statements[i]
		switch {
		case s.match(&e) == gradeNone:
		case !s.allow:
			return statementMatch{policy: trust, index: i, grade: gradeEntity}.decision(ExplicitDeny)
		case allowed < 0 && s.trustsProviderUser(&e):
			allowed = i
		}
	}
	if allowed < 0 {
		return decisionWithoutStatement(ImplicitDeny, Trust.String())
	}
	return statementMatch{policy: trust, index: allowed, grade: gradeEntity}.decision(Allow)
}

// trustsProviderUser reports whether the statement names the token's provider and is restricted to
// a subset of that provider's users. The restriction is checked again at evaluation time, because
// releases without OpenID Connect support may have stored policies that apply to all users.
func (s *statement) trustsProviderUser(e *env) bool {
	return s.principals.hasEntity(&e.Principal) && (e.Action != AssumeRoleWithWebIdentity || s.restrictsUsers(e.Principal.ARN))
}

// FailedCondition is a trust policy condition that a token does not satisfy.
type FailedCondition struct {
	Statement int      `json:"statement"` // 1-based
	Sid       string   `json:"sid,omitempty"`
	Operator  string   `json:"operator"`
	Key       string   `json:"key"`
	Want      []string `json:"want"`
	Have      []string `json:"have"` // empty if the token lacks the claim
}

// FailedConditions returns the conditions that the request does not meet. It considers only Allow
// statements that match the request's action and name its identity provider. The found result
// reports whether the policy has any such statement.
func (p *Policy) FailedConditions(r *Request) (failed []FailedCondition, found bool) {
	e := newEnv(r)
	for i := range p.statements {
		s := &p.statements[i]
		if !s.allow || s.matchesAction(e.action) == s.notAction || !s.principals.hasEntity(&r.Principal) {
			continue
		}
		found = true
		for j := range s.conditions {
			c := &s.conditions[j]
			if c.evaluate(&e) {
				continue
			}
			m := FailedCondition{Statement: i + 1, Sid: s.sid, Operator: c.operatorText, Key: c.keyText, Have: append([]string{}, e.lookupKey(c.key)...)}
			for _, v := range c.values {
				m.Want = append(m.Want, v.text)
			}
			failed = append(failed, m)
		}
	}
	return failed, found
}

// validateFederated rejects a statement that allows every user of an identity provider.
func (r Rules) validateFederated(s *statement) error {
	if !s.allow || s.matchesAction(strings.ToLower(AssumeRoleWithWebIdentity)) == s.notAction {
		return nil
	}
	for _, arn := range s.principals.arns {
		if _, provider, ok := strings.Cut(arn, providerARNMarker); ok && !s.restrictsUsers(arn) {
			return &Error{CodeMalformedPolicyDocument, "The trust policy lets every user of the identity provider " + truncate(provider) + " assume the role.",
				"add a condition on a claim that identifies users, such as StringEquals with " + quoted(provider+":sub") + "; the audience is the same for all users of an application"}
		}
	}
	return nil
}

// sharedClaims lists the claims that cannot distinguish one user of an application from another.
var sharedClaims = []string{"aud", "iss", "exp", "iat", "nbf", "auth_time", "jti", "typ"}

// restrictsUsers reports whether the statement excludes some of the provider's users by testing a
// claim in a condition.
func (s *statement) restrictsUsers(providerARN string) bool {
	_, provider, _ := strings.Cut(providerARN, providerARNMarker)
	provider = strings.ToLower(strings.TrimSuffix(provider, "/"))
	return slices.ContainsFunc(s.conditions, func(c condition) bool {
		claim, ok := strings.CutPrefix(c.key, provider)
		claim, colon := strings.CutPrefix(strings.TrimPrefix(claim, "/"), ":")
		ok = ok && colon && !slices.Contains(sharedClaims, claim)
		// The tags of a web identity session come only from the token, so they count as claims.
		return (ok || c.key == "aws:tagkeys" || strings.HasPrefix(c.key, "aws:requesttag/")) && c.isSelective()
	})
}

// isSelective reports whether the condition is met only by specific values. Such a condition
// requires its key to be present, and to equal a number or match a pattern that contains literal
// text.
func (c *condition) isSelective() bool {
	if c.negate || c.ifExists || c.set == setAll || len(c.values) == 0 {
		return false
	}
	switch c.class {
	case classNumeric:
		return c.order == equal
	case classString, classFold, classLike:
		return !slices.ContainsFunc(c.values, func(v conditionValue) bool {
			return !slices.ContainsFunc(v.pattern.tokens, func(t token) bool { return t.kind == literal && t.text != "" })
		})
	}
	return false
}
