package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/oidc"
	"holdfast/identity/policy"
)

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

// Token is the request of TestToken.
type Token struct{ Text string }

func (t *Token) formatBody() ([]byte, error) { return []byte(t.Text), nil }

func (t *Token) parseBody(text []byte) error {
	if t.Text = strings.TrimSpace(string(text)); t.Text == "" {
		return errors.New("the token is empty")
	}
	return nil
}

// TestToken returns the roles that the token in the body may assume.
var TestToken = declare("POST oidc/test", policy.AdminSimulatePolicy, testToken, readOnly)

func testToken(ctx context.Context, c *call, r Token) (*TokenTest, error) {
	tokens, token := c.cfg.Tokens, r.Text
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
