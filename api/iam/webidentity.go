package iam

import (
	"mime"
	"net/http"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

const (
	actionWebIdentity = "AssumeRoleWithWebIdentity"
	parameterToken    = "WebIdentityToken"
	// maxClaimSessionDuration is the maximum duration of a web identity session that has no role.
	// The value is the same as in MinIO.
	maxClaimSessionDuration = 7 * 24 * time.Hour
)

// IsUnsignedSTSRequest reports whether r is unsigned and looks like an STS request. A request looks
// like one if its query string has an Action that needs no signature, or if it is a POST of a
// URL-encoded form. S3 does not use such forms.
func IsUnsignedSTSRequest(r *http.Request) bool {
	if r.Header.Get("Authorization") != "" {
		return false
	}
	if r.Method == http.MethodPost {
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		if kind == "application/x-www-form-urlencoded" {
			return true
		}
	}
	return (r.Method == http.MethodPost || r.Method == http.MethodGet) &&
		(strings.Contains(r.URL.RawQuery, "Action="+actionWebIdentity) || strings.Contains(r.URL.RawQuery, "Action="+actionLDAP))
}

// assumeRoleWithWebIdentity creates a session for a caller who presents a token from an identity
// provider.
func (c *call) assumeRoleWithWebIdentity() error {
	raw, err := c.requiredParam(parameterToken)
	if err != nil {
		return err
	}
	if c.param("ProviderId") != "" {
		return newAPIError(codeInvalidParameter, "ProviderId applies only to OAuth 2.0 access tokens. Omit it for OpenID Connect tokens.")
	}
	for name := range c.form.Values { // session tags affect authorization, so the caller must not set them
		if strings.HasPrefix(name, "Tag") {
			return newAPIError(codeInvalidParameter, "The session tags come from the token. Remove the parameter %.40s.", name)
		}
	}
	if c.param("RoleArn") == "" && c.s.cfg.Store.HasPolicyClaim() {
		return c.createSessionFromClaim(raw)
	}
	arn, err := c.requiredParam("RoleArn")
	if err != nil {
		return err
	}
	terms, err := c.parseSessionOptions()
	if err != nil {
		return err
	}
	account, kind, name, ok := access.ParseARN(arn)
	if !ok || kind != access.Role.String() {
		return newAPIError(access.CodeValidation, "%.200s is invalid", arn)
	}
	if terms.Bearer, err = c.s.cfg.Store.VerifyBearer(c.ctx, account, raw); err != nil {
		return err
	}
	c.recordBearer(terms.Bearer)
	role, err := c.s.cfg.Store.Get(c.ctx, account, access.Role, name)
	if err != nil && !access.IsNotFound(err) {
		return err
	}
	if err != nil || role.ARN() != arn || !c.trustsBearer(role, terms.Bearer) {
		return newAPIError(codeAccessDenied, "Not authorized to perform %s", policy.AssumeRoleWithWebIdentity)
	}
	if terms.Duration, err = c.sessionDuration(defaultRoleDuration, time.Duration(role.MaxSession)*time.Second); err != nil {
		return err
	}
	s, err := c.s.cfg.Store.NewRoleSession(c.ctx, role, terms)
	if err != nil {
		return err
	}
	c.writeWebIdentityResult(terms.Bearer, &s, "arn:aws:sts::"+role.Account+":assumed-role/"+role.Name+"/"+terms.Name, role.ID+":"+terms.Name)
	if terms.Policy != "" || len(terms.PolicyARNs)+len(terms.Bearer.Tags) > 0 {
		c.out.Number("PackedPolicySize", int64(s.Packed))
	}
	return nil
}

// trustsBearer reports whether the role's trust policy allows the token's bearer to assume the
// role.
func (c *call) trustsBearer(role *access.Entity, b *access.Bearer) bool {
	keys := c.conditionKeys(role.Tags)
	keys["sts:rolesessionname"] = []string{c.param("RoleSessionName")}
	allows := func(action string) bool {
		return policy.EvaluateWebIdentity(c.s.cfg.Store.NewBearerRequest(b, role, action, keys), role.TrustPolicy()).Allowed()
	}
	return allows(policy.AssumeRoleWithWebIdentity) && (len(b.Tags) == 0 || allows(policy.TagSession))
}

// createSessionFromClaim creates a session with the policies listed in the token's policy claim, as
// MinIO does.
func (c *call) createSessionFromClaim(token string) (err error) {
	var t access.SessionOptions
	if t.Policy, err = c.sessionPolicyParam(); err != nil {
		return err
	}
	if t.Duration, err = c.sessionDuration(defaultRoleDuration, maxClaimSessionDuration); err != nil {
		return err
	}
	b, s, err := c.s.cfg.Store.NewClaimSession(c.ctx, token, t)
	if err != nil {
		return err
	}
	c.recordBearer(b)
	c.writeWebIdentityResult(b, &s, s.ARN, s.ID)
	return nil
}

func (c *call) writeWebIdentityResult(b *access.Bearer, s *access.Session, arn, id string) {
	c.writeAssumedRole(s, arn, id)
	c.out.Elem("SubjectFromWebIdentityToken", b.Subject)
	c.out.Elem("Audience", strings.Join(b.Audience, " "))
	c.out.Elem("Provider", b.Issuer)
}
