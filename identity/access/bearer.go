package access

import (
	"context"
	"maps"
	"strings"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
)

// Bearer is a user who has presented a valid token from an identity provider.
type Bearer struct {
	*oidc.Token
	Provider *Provider
}

// VerifyBearer verifies a token against the account's identity providers. If the token is rejected,
// the error is an *Error or an *oidc.Error.
func (s *Store) VerifyBearer(ctx context.Context, account, rawToken string) (*Bearer, error) {
	rawToken = strings.TrimSpace(rawToken)
	issuer, err := oidc.UnverifiedIssuer(rawToken)
	if err != nil {
		return nil, err
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	_, open := n.enabledAccount(account)
	for _, p := range listInAccount(n, tableProviders, account, matchAll[*Provider]) {
		if open && oidc.SameIssuer(p.Issuer, issuer) {
			t, err := s.cfg.Tokens.Verify(ctx, &p.Provider, rawToken)
			return &Bearer{t, p}, err
		}
	}
	return nil, newError(oidc.CodeInvalidToken, "No OpenIDConnect provider found in your account for %.300s", issuer)
}

// ConditionKeys returns the condition keys for the bearer's request to assume a role.
func (b *Bearer) ConditionKeys() map[string][]string {
	keys := claimConditionKeys(b.Provider.Name(), b.Claims)
	keys["aws:federatedprovider"] = []string{b.Provider.ARN()}
	for _, t := range b.Tags {
		keys["aws:requesttag/"+strings.ToLower(t.Key)] = t.Values
		keys["aws:tagkeys"] = append(keys["aws:tagkeys"], t.Key)
	}
	return keys
}

// claimConditionKeys returns a lower-case condition key PROVIDER:CLAIM for each claim. It also
// returns each key in the form PROVIDER/:CLAIM, because a policy may spell the issuer with or
// without a trailing slash.
func claimConditionKeys(provider string, claims map[string][]string) map[string][]string {
	provider = strings.ToLower(strings.TrimSuffix(provider, "/"))
	keys := make(map[string][]string, 2*len(claims)+2)
	for name, values := range claims {
		keys[provider+":"+name], keys[provider+"/:"+name] = values, values
	}
	return keys
}

// NewBearerRequest returns the policy request for authorizing the bearer to perform an action on a
// role. The request contains the bearer's condition keys and extraKeys. If a key is in both, the
// bearer's value is used.
func (s *Store) NewBearerRequest(bearer *Bearer, role *Entity, action string, extraKeys map[string][]string) *policy.Request {
	all := map[string][]string{}
	maps.Copy(all, extraKeys)
	fromToken := bearer.ConditionKeys()
	maps.Copy(all, fromToken)
	return &policy.Request{
		Action: action, Resource: policy.Resource{ARN: role.ARN(), BucketOwner: role.Account},
		Principal: policy.Principal{Type: policy.Federated, ARN: bearer.Provider.ARN(), Caveats: newCaveats(fromToken)}, Keys: all, Time: s.cfg.Now(),
	}
}

// webIdentity holds the data from an identity provider's token that is stored in a session.
type webIdentity struct {
	Provider string              `json:"provider"`         // ARN of the provider
	Claims   map[string][]string `json:"claims,omitempty"` // the claims that policies can use
	Tags     []oidc.Tag          `json:"tags,omitempty"`
	// Policies lists the policies of a session that has no role.
	Policies []Attachment `json:"policies,omitempty"`
	// MinIOClaims holds the claims that the session's policies in MinIO's dialect used when it was
	// created. A claim that the token lacked has an empty list.
	MinIOClaims map[string][]string `json:"minio_claims,omitempty"`

	tokenClaims map[string][]string // all claims; set only while the session is created
}

// roleSessionClaims lists the claims that a role's policies can use in conditions, as on AWS.
var roleSessionClaims = []string{"sub", "aud", "azp", "amr"}

// newWebIdentity returns the webIdentity to store in a session token. It contains the bearer's
// provider, the session tags and the named claims.
func (b *Bearer) newWebIdentity(claims []string) (*webIdentity, error) {
	w := &webIdentity{Provider: b.Provider.ARN(), Claims: map[string][]string{}, Tags: b.Tags, tokenClaims: b.Claims}
	for _, name := range claims {
		if v := b.Claims[name]; len(v) > 0 {
			w.Claims[name] = v
		}
	}
	if len(b.Tags) > maxTags {
		return nil, newError(CodePackedPolicyTooLarge, "The token has %d session tags, but the maximum is %d.", len(b.Tags), maxTags)
	}
	for _, t := range b.Tags {
		for _, v := range t.Values {
			if e, wrong := AsError(validateTags([]Tag{{t.Key, v}})); wrong {
				return nil, newError(oidc.CodeInvalidToken, "The token has an invalid session tag. %s", e.Message)
			}
		}
	}
	return w, nil
}

// conditionKeys returns the condition keys for requests made with the session.
func (w *webIdentity) conditionKeys() map[string][]string {
	_, name, _ := strings.Cut(w.Provider, ":"+providerKind)
	keys := claimConditionKeys(name, w.Claims)
	keys["aws:federatedprovider"] = []string{w.Provider}
	for _, t := range w.Tags {
		keys[principalTag+strings.ToLower(t.Key)] = t.Values
	}
	if len(w.Policies) > 0 {
		maps.Copy(keys, jwtConditionKeys(w.Claims))
	}
	w.addMinIOClaimKeys(keys)
	return keys
}
