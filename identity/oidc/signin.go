package oidc

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// scopeOpenID is the scope that identifies an OpenID Connect request.
const scopeOpenID = "openid"

// SignIn holds the operator's settings for interactive sign-in. The zero value disables sign-in.
type SignIn struct {
	Issuer   string   `json:"issuer,omitempty"`
	ClientID string   `json:"client_id,omitempty"`
	Scopes   []string `json:"scopes,omitempty"`
	// Role is the ARN of the role that users assume.
	Role string `json:"role_arn,omitempty"`
	// PolicyClaim is the claim that lists a user's policies, as in MinIO. If it is empty, users
	// must assume a role.
	PolicyClaim string `json:"-"`
	// AdminClaims allows the policy claim to grant administrative policies. It is a separate
	// setting because some providers let users create groups with arbitrary names.
	AdminClaims bool `json:"-"`
}

// Validate checks and normalizes the settings. Its errors refer to fields by their flag names.
func (s *SignIn) Validate() (err error) {
	if s.AdminClaims && strings.TrimSpace(s.PolicyClaim) == "" {
		return errors.New("--oidc-admin-claims requires --oidc-policy-claim")
	}
	if s.Issuer == "" {
		if s.ClientID != "" || s.Role != "" || s.PolicyClaim != "" || len(s.Scopes) > 0 {
			return errors.New("--oidc-issuer is missing: it is required by --oidc-client-id, --oidc-role, --oidc-policy-claim and --oidc-scope")
		}
		return nil
	}
	if s.Issuer, err = ParseIssuer(s.Issuer); err != nil {
		return fmt.Errorf("--oidc-issuer: %w", err)
	}
	if s.ClientID = strings.TrimSpace(s.ClientID); s.ClientID == "" {
		return errors.New("--oidc-client-id is missing: set it to the client ID under which Holdfast is registered with the provider")
	}
	if s.Role = strings.TrimSpace(s.Role); s.Role != "" && (!strings.HasPrefix(s.Role, "arn:aws:iam::") || !strings.Contains(s.Role, ":role/")) {
		return fmt.Errorf("--oidc-role %.100s: use the ARN of a role, such as arn:aws:iam::123456789012:role/staff", s.Role)
	}
	s.PolicyClaim = strings.TrimSpace(s.PolicyClaim)
	scopes := []string{scopeOpenID}
	for _, text := range s.Scopes {
		for _, name := range strings.Fields(text) {
			if !slices.Contains(scopes, name) {
				scopes = append(scopes, name)
			}
		}
	}
	s.Scopes = scopes
	return nil
}

// Origin returns the issuer's origin for use in a Content-Security-Policy, or "" if no issuer is
// set. Providers serve their token endpoint from the same origin.
func (s *SignIn) Origin() string {
	u, err := url.Parse(s.Issuer)
	if err != nil || s.Issuer == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host
}
