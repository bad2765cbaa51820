package access

import (
	"slices"
	"strings"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// sessionPolicy returns the inline policy of a session.
func (s *snapshot) sessionPolicy(c *claims) miniopolicy.Stored {
	doc := miniopolicy.Stored{Document: c.Policy, Dialect: c.Dialect, Origin: miniopolicy.FromMinIOAPI}
	if e := s.byID[c.Entity]; e != nil && e.Kind == Role {
		doc.Origin = miniopolicy.FromIAM
	}
	return doc
}

// setSessionPolicy validates the inline policy of a new session, if any, and stores it in c.
func (s *Store) setSessionPolicy(snap *snapshot, c *claims, opts *SessionOptions) error {
	text, origin := opts.Policy, snap.sessionPolicy(c).Origin
	if text == "" {
		return nil
	}
	if opts.Presigned {
		origin = miniopolicy.FromIAM
	}
	if c.Dialect = s.cfg.MinIOMode.Dialect(origin); c.Dialect == policy.MinIO {
		text = miniopolicy.Translate([]byte(text), miniopolicy.SyntaxOnly).Text
	}
	c.Policy = string(policy.Compact([]byte(text))) // strip white space to keep the token small
	_, err := policy.Compile([]byte(text), policy.Rules{Kind: policy.Session, Dialect: c.Dialect, Strict: true})
	return err
}

const minioClaimPrefix = policy.MinIOKeyPrefix + "jwt:"

// applyMinIOPolicies prepares a new session of an identity provider's user for its policies in
// MinIO's dialect. It records only the claims that they use, because all claims may not fit in a
// session token. As in MinIO, such a policy can also deny the sign-in.
func (s *Store) applyMinIOPolicies(snap *snapshot, c *claims) error {
	identity := s.sessionIdentity(snap, c)
	if identity == nil {
		return nil // the session will be rejected when it is used
	}
	c.Web.MinIOClaims = map[string][]string{}
	for _, p := range slices.Concat(identity.Policies, identity.Session) {
		for _, key := range p.ConditionKeys() {
			if claim, ok := strings.CutPrefix(key, minioClaimPrefix); ok {
				c.Web.MinIOClaims[claim] = c.Web.tokenClaims[claim]
			}
		}
	}
	const action = "sts:AssumeRoleWithWebIdentity"
	r := policy.Request{Action: action, Principal: identity.Principal, Keys: c.Web.conditionKeys(), Time: s.cfg.Now()}
	if d := policy.FindNamedMinIODenial(&r, identity.Policies); d.Effect == policy.ExplicitDeny {
		return newError(CodeAccessDenied, "The policy %s denies %s.", d.Policy, action)
	}
	return nil
}

// addMinIOClaimKeys adds the jwt: keys of MinIO's dialect. A claim that a policy started to use
// after the session was created is unknown.
func (w *webIdentity) addMinIOClaimKeys(keys map[string][]string) {
	for _, claim := range policy.MinIOClaims {
		values, recorded := w.MinIOClaims[claim]
		if len(w.Policies) > 0 && slices.Contains(policy.SessionClaims, claim) {
			values = w.Claims[claim]
		} else if !recorded {
			values = []string{policy.UnknownClaim}
		}
		keys[minioClaimPrefix+claim] = values
	}
}
