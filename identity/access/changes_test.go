package access

import (
	"testing"
	"time"

	"holdfast/identity/policy"
)

// The default version of a policy applies to every user that it is attached to, on all nodes.
func TestPolicyVersionRollback(t *testing.T) {
	b := newFixture(t)
	s, other := b.newStore(t), b.newStore(t)
	a := s.FirstAccount().ID
	c := b.createUser(t, s, a, "ann")
	const reads = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"}]}`
	m := must[*ManagedPolicy](t)(s.CreatePolicy(t.Context(), ManagedPolicy{Account: a, Name: "p"}, reads))
	if err := s.Attach(t.Context(), a, User, "ann", m.ARN()); err != nil {
		t.Fatal(err)
	}
	deletes := func(when string, want bool) {
		t.Helper()
		for _, s := range []*Store{s, other} {
			if _, err := s.freshSnapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			if i := lookupIdentity(t, s, c.AccessKey); !i.isAllowed(policy.ListBucket, "b") || i.isAllowed(policy.DeleteBucket, "b") != want {
				t.Errorf("%s: may list: %t, may delete: %t", when, i.isAllowed(policy.ListBucket, "b"), i.isAllowed(policy.DeleteBucket, "b"))
			}
		}
	}
	v := must[Version](t)(s.AddVersion(t.Context(), a, m.ARN(), allowAll, false))
	deletes("with a version that is not used yet", false)
	if err := s.SetDefaultVersion(t.Context(), a, m.ARN(), v.ID); err != nil {
		t.Fatal(err)
	}
	deletes("with the new version", true)
	wantCode(t, s.DeleteVersion(t.Context(), a, m.ARN(), v.ID), CodeDeleteConflict)
	if err := s.SetDefaultVersion(t.Context(), a, m.ARN(), "v1"); err != nil {
		t.Fatal(err)
	}
	deletes("after the rollback", false)
	for range maxVersions + 2 { // scripts replace the policy on every run
		if err := s.ReplacePolicy(t.Context(), a, m.ARN(), allowAll); err != nil {
			t.Fatal(err)
		}
	}
	deletes("after many replacements", true)
}

// After a rejected change, the key keeps its secret and permissions.
func TestRejectedKeyChangeHasNoEffect(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	a := s.FirstAccount().ID
	if _, _, err := s.CreateKey(t.Context(), a, "", &KeySpec{AccessKey: "service", SecretKey: "service-secret"}, time.Time{}); err != nil {
		t.Fatal(err)
	}
	const nothing = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}`
	noPolicy, limits, past := "no policy", nothing, b.clock().Add(-time.Hour)
	for what, change := range map[string]KeyChange{
		"an invalid policy":          {SecretKey: "another-secret", Policy: &noPolicy},
		"a secret that is too short": {SecretKey: "short", Policy: &limits},
		"an expiry in the past":      {SecretKey: "another-secret", Expires: &past},
		"an unknown key":             {},
	} {
		key := "service"
		if change == (KeyChange{}) {
			key = "unknown"
		}
		if err := s.ChangeKey(t.Context(), a, "", key, change); err == nil {
			t.Errorf("%s was accepted", what)
		}
		c, ok, err := s.Lookup(t.Context(), "service")
		if err != nil || !ok || c.SecretKey != "service-secret" || !lookupIdentity(t, s, "service").isAllowed(policy.DeleteBucket, "b") {
			t.Errorf("after %s the key has changed: %t, %v", what, ok, err)
		}
	}
	if err := s.ChangeKey(t.Context(), a, "", "service", KeyChange{SecretKey: "another-secret", Policy: &limits}); err != nil {
		t.Fatal(err)
	}
	if c, ok, err := s.Lookup(t.Context(), "service"); err != nil || !ok || c.SecretKey != "another-secret" || lookupIdentity(t, s, "service").isAllowed(policy.DeleteBucket, "b") {
		t.Errorf("the valid change was not applied: %t, %v", ok, err)
	}
}

// A changed secret must be detected, so that requests signed with the old one can be aborted.
func TestSameSecretDetectsChangedSecret(t *testing.T) {
	s := newFixture(t).newStore(t)
	a := s.FirstAccount().ID
	put := func(secret string) *Identity {
		t.Helper()
		if err := s.PutKey(t.Context(), a, "", KeySpec{AccessKey: "service", SecretKey: secret}); err != nil {
			t.Fatal(err)
		}
		c, ok, err := s.Lookup(t.Context(), "service")
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		return c.Who.(*Identity)
	}
	before := put("first-secret")
	if same := put("first-secret"); !before.SameSecret(same) {
		t.Error("SameSecret = false for the same secret")
	}
	if other := put("other-secret"); before.SameSecret(other) {
		t.Error("SameSecret = true for a different secret")
	}
}
