package admin

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/oidc"
)

// Tokens verifies and evaluates identity provider tokens. It is implemented by *access.Store.
type Tokens interface {
	FirstAccount() access.Account
	CheckToken(ctx context.Context, account, token string) (*access.Bearer, []access.TrustCheck, error)
	HasPolicyClaim() bool
	ClaimedPolicies(ctx context.Context, token string) (*access.Bearer, []string, error)
}

var _ Tokens = (*access.Store)(nil)

// TokenTest is the response to oidc/test. It describes a token and the access that the token
// grants.
type TokenTest struct {
	Issuer   string              `json:"issuer"`
	Subject  string              `json:"subject"`
	Audience []string            `json:"audience"`
	Expires  time.Time           `json:"expires"`
	Claims   map[string][]string `json:"claims"`
	// Roles lists the roles whose trust policies reference the token's provider.
	Roles []access.TrustCheck `json:"roles"`
	// Policies lists the policy names in the token's policy claim (see --oidc-policy-claim).
	Policies []string `json:"policies,omitempty"`
}

func tokenCalls(t Tokens) map[string]call {
	test := call{handle: func(ctx context.Context, _ url.Values) (any, error) {
		raw, _ := ctx.Value(bodyKey{}).(string) // set by readSecretBody
		return testToken(ctx, t, raw)
	}}
	test.parseBody = func(text []byte) (any, error) {
		if raw := strings.TrimSpace(string(text)); raw != "" {
			return raw, nil
		}
		return nil, errors.New("the token is empty")
	}
	return map[string]call{"POST oidc/test": test}
}

func testToken(ctx context.Context, tokens Tokens, token string) (*TokenTest, error) {
	b, roles, err := tokens.CheckToken(ctx, tokens.FirstAccount().ID, token)
	var policies []string
	if tokens.HasPolicyClaim() {
		if claimed, names, failed := tokens.ClaimedPolicies(ctx, token); failed == nil {
			policies = names
			if err != nil { // the provider is configured by the operator but not registered in IAM
				b, roles, err = claimed, []access.TrustCheck{}, nil
			}
		}
	}
	if e, ok := oidc.AsError(err); ok && e.Cause != nil { // the caller is an operator, so include the cause
		return nil, &access.Error{Code: e.Code, Message: e.Message + " " + e.Cause.Error()}
	}
	if err != nil {
		return nil, err
	}
	return &TokenTest{Issuer: b.Issuer, Subject: b.Subject, Audience: b.Audience, Expires: b.Expires, Claims: b.Claims, Roles: roles, Policies: policies}, nil
}
