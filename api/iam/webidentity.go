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
	// maxClaimSessionDuration is the maximum duration of a web identity session without a role. It
	// matches MinIO.
	maxClaimed = 7 * 24 * time.Hour
)

// IsUnsignedSTSRequest reports whether r is unsigned and may be an STS request. That is the case
// for a URL-encoded form posted to /, which S3 does not use, and for a query string that names the
// operation.
func ClaimsUnsigned(r *http.Request) bool {
	if r.Header.Get("Authorization") != "" {
		return false
	}
	if r.Method == http.MethodPost {
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		if kind == "application/x-www-form-urlencoded" {
			return true
		}
	}
	return (r.Method == http.MethodPost || r.Method == http.MethodGet) && strings.Contains(r.URL.RawQuery, "Action="+actionWebIdentity)
}

// assumeRoleWithWebIdentity creates a session for the bearer of an identity provider token.
func (c *call) assumeRoleWithWebIdentity() error {
	raw, err := c.must(parameterToken)
	if err != nil {
		return err
	}
	if c.get("ProviderId") != "" {
		return fail(codeInvalidParameter, "ProviderId applies only to OAuth 2.0 access tokens. Omit it for OpenID Connect tokens.")
	}
	for name := range c.form.Values { // session tags affect authorization, so the caller must not set them
		if strings.HasPrefix(name, "Tag") {
			return fail(codeInvalidParameter, "The session tags come from the token. Remove the parameter %.40s.", name)
		}
	}
	if c.get("RoleArn") == "" && c.s.cfg.Store.TakesPolicyClaim() {
		return c.sessionByClaim(raw)
	}
	arn, err := c.must("RoleArn")
	if err != nil {
		return err
	}
	terms, err := c.terms()
	if err != nil {
		return err
	}
	account, kind, name, ok := access.CutARN(arn)
	if !ok || kind != access.Role.String() {
		return fail(access.CodeValidation, "%.200s is invalid", arn)
	}
	if terms.Bearer, err = c.s.cfg.Store.Bearer(c.ctx, account, raw); err != nil {
		return err
	}
	c.noteBearer(terms.Bearer)
	role, err := c.s.cfg.Store.Get(c.ctx, account, access.Role, name)
	if err != nil && !access.IsAbsent(err) {
		return err
	}
	if err != nil || role.ARN() != arn || !c.admits(role, terms.Bearer) {
		return fail(codeAccessDenied, "Not authorized to perform %s", policy.AssumeRoleWithWebIdentity)
	}
	if terms.Duration, err = c.duration(defaultAssumed, time.Duration(role.MaxSession)*time.Second); err != nil {
		return err
	}
	s, err := c.s.cfg.Store.SessionFor(c.ctx, role, terms)
	if err != nil {
		return err
	}
	c.writeBearer(terms.Bearer, &s, "arn:aws:sts::"+role.Account+":assumed-role/"+role.Name+"/"+terms.Name, role.ID+":"+terms.Name)
	if terms.Policy != "" || len(terms.PolicyARNs)+len(terms.Bearer.Tags) > 0 {
		c.out.Number("PackedPolicySize", int64(s.Packed))
	}
	return nil
}

// trustsBearer reports whether the role's trust policy allows the bearer to assume it.
func (c *call) admits(role *access.Entity, b *access.Bearer) bool {
	keys := c.keys(role.Tags)
	keys["sts:rolesessionname"] = []string{c.get("RoleSessionName")}
	may := func(action string) bool {
		return policy.MayAssumeByToken(c.s.cfg.Store.Request(b, role, action, keys), role.TrustPolicy()).Allowed()
	}
	return may(policy.AssumeRoleWithWebIdentity) && (len(b.Tags) == 0 || may(policy.TagSession))
}

// createSessionFromClaim creates a session with the policies listed in the token's policy claim, as
// MinIO does.
func (c *call) sessionByClaim(raw string) (err error) {
	var t access.Terms
	if c.form.Has("Policy") { // an accidentally empty policy must not grant full access
		if t.Policy, err = c.document("Policy"); err != nil {
			return err
		}
	}
	if t.Duration, err = c.duration(defaultAssumed, maxClaimed); err != nil {
		return err
	}
	b, s, err := c.s.cfg.Store.SessionByClaim(c.ctx, raw, t)
	if err != nil {
		return err
	}
	c.noteBearer(b)
	c.writeBearer(b, &s, s.ARN, s.ID)
	return nil
}

func (c *call) writeBearer(b *access.Bearer, s *access.Session, arn, id string) {
	c.writeCredentials(s)
	c.out.in("AssumedRoleUser", func() {
		c.out.Elem("AssumedRoleId", id)
		c.out.Elem("Arn", arn)
	})
	c.out.Elem("SubjectFromWebIdentityToken", b.Subject)
	c.out.Elem("Audience", strings.Join(b.Audience, " "))
	c.out.Elem("Provider", b.Issuer)
}
