package access

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
	"holdfast/internal/testsupport/oidctest"
)

// newStoreWithPolicyClaim returns a Store whose policy claim is "Groups".
func (f *fixture) newStoreWithPolicyClaim(t *testing.T, idp *oidctest.Provider) *Store {
	t.Helper()
	s := f.newStore(t)
	s.cfg.SignIn = oidc.SignIn{Issuer: idp.Issuer, ClientID: "app", PolicyClaim: "Groups"}
	return s
}

func TestClaimListsPolicies(t *testing.T) {
	b, idp := newFixture(t), oidctest.New(t)
	s := b.newStoreWithPolicyClaim(t, idp)
	ctx, account := t.Context(), s.FirstAccount().ID
	must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: account, Name: "home"},
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::${jwt:preferred_username}/*"}]}`))
	for name, groups := range map[string]any{"text": "home, readonly,unknown", "list": []string{"unknown", "home", "readonly"}} {
		raw := idp.Sign(t, b.clock(), oidctest.Claims{"groups": groups, "preferred_username": "ann", "sub": "a|1"})
		bearer, session, err := s.NewClaimSession(ctx, raw, SessionOptions{Duration: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		c, err := s.lookupSession(ctx, session.AccessKey, session.SessionToken)
		if err != nil {
			t.Fatal(err)
		}
		who := c.Who.(*Identity)
		for _, one := range []struct {
			action, bucket string
			want           bool
		}{{"s3:PutObject", "ann", true}, {"s3:PutObject", "bob", false}, {"s3:GetObject", "bob", true}, {"s3:DeleteObject", "ann", false}} {
			r := policy.Request{Action: one.action, Resource: policy.Resource{Bucket: one.bucket, Key: "x"}, Principal: who.Principal, Keys: who.Tags}
			if d := policy.Evaluate(&r, &policy.Policies{Identity: who.Policies}); d.Allowed() != one.want {
				t.Errorf("%s: %+v: %+v", name, one, d)
			}
		}
		if who.Type != policy.Federated || who.IsRoot() || who.ARN != session.ARN || !strings.HasPrefix(who.ARN, "arn:aws:sts::"+account+":federated-user/~") || bearer.Subject != "a|1" {
			t.Errorf("%+v", who.Principal)
		}
		s.cfg.SignIn.PolicyClaim = ""
		if _, err := s.lookupSession(ctx, session.AccessKey, session.SessionToken); errorCode(err) != "InvalidToken" {
			t.Errorf("%s: session is still valid after the policy claim was unset: %v", name, err)
		}
		s.cfg.SignIn.PolicyClaim = "groups"
	}
}

func TestClaimWithoutPoliciesIsRejected(t *testing.T) {
	b, idp, other := newFixture(t), oidctest.New(t), oidctest.New(t)
	s := b.newStoreWithPolicyClaim(t, idp)
	for cause, raw := range map[string]string{
		"no claim Groups": idp.Sign(t, b.clock(), nil),
		`None of the policies in the claim Groups exists`: idp.Sign(t, b.clock(), oidctest.Claims{"groups": "staff"}),
		"issued by": other.Sign(t, b.clock(), oidctest.Claims{"groups": "readwrite"}),
		"audience":  idp.Sign(t, b.clock(), oidctest.Claims{"groups": "readwrite", "aud": "other"}),
	} {
		if _, _, err := s.NewClaimSession(t.Context(), raw, SessionOptions{Duration: time.Hour}); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%v; want %q", err, cause)
		}
	}
}

// Release 0.1.0 opens tokens with only the access key as additional data. It must fail to open this
// one, because it would mistake a session without a role for a root session.
func TestOlderVersionsRejectWebIdentitySessions(t *testing.T) {
	b, idp := newFixture(t), oidctest.New(t)
	s := b.newStoreWithPolicyClaim(t, idp)
	_, session, err := s.NewClaimSession(t.Context(), idp.Sign(t, b.clock(), oidctest.Claims{"groups": "readwrite"}), SessionOptions{Duration: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	boxes, err := s.tokenBoxes()
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := base64.RawURLEncoding.DecodeString(session.SessionToken)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := boxes[0].Open(sealed, session.AccessKey); err == nil {
		t.Error("token was decrypted without the web suffix")
	}
}

// canRead reports whether the identity can read an object of the bucket "home".
func (i *Identity) canRead(key string) bool {
	r := policy.Request{Action: policy.GetObject, Resource: policy.Resource{Bucket: "home", Key: key}, Principal: i.Principal, Keys: i.Tags}
	return policy.Evaluate(&r, &policy.Policies{Identity: i.Policies}).Allowed()
}

func TestClaimCannotSelectAnotherPrefix(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	for _, claim := range []string{"sub", "preferred_username", "email", "name"} {
		must[*ManagedPolicy](t)(s.CreatePolicy(t.Context(), ManagedPolicy{Account: s.FirstAccount().ID, Name: claim},
			`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home/${jwt:`+claim+`}/*"}]}`))
		for _, value := range []string{"ann", "ann/private", "*", "a?n"} {
			_, session, err := s.NewClaimSession(t.Context(), idp.Sign(t, f.clock(), oidctest.Claims{"groups": claim, claim: value}), SessionOptions{Duration: time.Hour})
			check(t, err)
			if got := sessionIdentityOf(t, s, session).canRead("ann/private/x"); got != (value == "ann") {
				t.Errorf("%s=%s: allowed is %v", claim, value, got)
			}
		}
	}
}

func TestClaimSelectsOnlyMinIOsBuiltInPoliciesInMinIOMode(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	s.cfg.MinIOMode = true
	for name, want := range map[string]bool{"readwrite": true, "ReadWrite": false, "AmazonS3FullAccess": false} {
		_, _, err := s.NewClaimSession(t.Context(), idp.Sign(t, f.clock(), oidctest.Claims{"groups": name}), SessionOptions{Duration: time.Hour})
		if (err == nil) != want {
			t.Errorf("%s: got %v, want a session: %t", name, err, want)
		}
	}
}
