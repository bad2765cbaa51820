package access

import (
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/identity/sigv4"
)

const trustAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":["sts:AssumeRole","sts:TagSession"]}]}`

// createRoleSession creates a role with all permissions and a session for it.
func (f *fixture) createRoleSession(t testing.TB, s *Store, terms SessionOptions) (*Entity, Session) {
	t.Helper()
	a := s.FirstAccount().ID
	must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Role, Account: a, Name: "role", Path: "/x/", Trust: trustAll, Tags: []Tag{{"Team", "blue"}, {"site", "a"}}}))
	if err := s.PutInline(t.Context(), a, Role, "role", "all", allowAll); err != nil {
		t.Fatal(err)
	}
	r := must[*Entity](t)(s.Get(t.Context(), a, Role, "role"))
	return r, must[Session](t)(s.NewRoleSession(t.Context(), r, terms))
}

func errorCode(err error) string {
	var e *sigv4.Error
	if errors.As(err, &e) {
		return e.Code
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

func TestRoleSessionIsLimitedBySessionPolicies(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	ctx := t.Context()
	r, session := b.createRoleSession(t, s, SessionOptions{Name: "me", Duration: time.Hour, Tags: []Tag{{"team", "red"}},
		Policy: `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`})
	c, err := b.newStore(t).lookupSession(ctx, session.AccessKey, session.SessionToken) // on another node
	if err != nil || c.SecretKey != session.SecretKey {
		t.Fatal(err)
	}
	i := c.Who.(*Identity)
	if i.ARN != r.ARN() || i.SessionARN != "arn:aws:sts::"+r.Account+":assumed-role/role/me" || i.ID != r.ID+":me" || !i.Temporary {
		t.Errorf("%+v", i.Principal)
	}
	if i.Tags["aws:principaltag/team"][0] != "red" || i.Tags["aws:principaltag/site"][0] != "a" {
		t.Errorf("%v", i.Tags)
	}
	if !i.isAllowed("s3:GetObject", "x") || i.isAllowed("s3:PutObject", "x") {
		t.Error("the session policy does not restrict the session")
	}
	if err := s.DeleteInline(ctx, r.Account, Role, "role", "all"); err != nil {
		t.Fatal(err)
	}
	if c, _ = s.lookupSession(ctx, session.AccessKey, session.SessionToken); c.Who.(*Identity).isAllowed("s3:GetObject", "x") {
		t.Error("the session kept a permission that was removed from its role")
	}
	m := must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: r.Account, Name: "p"}, allowAll))
	bound := must[Session](t)(s.NewRoleSession(ctx, r, SessionOptions{Name: "x", Duration: time.Hour, PolicyARNs: []string{m.ARN()}}))
	if err := errors.Join(s.PutInline(ctx, r.Account, Role, "role", "all", allowAll), s.DeletePolicy(ctx, r.Account, m.ARN(), true)); err != nil {
		t.Fatal(err)
	}
	if c, _ = s.lookupSession(ctx, bound.AccessKey, bound.SessionToken); c.Who.(*Identity).isAllowed("s3:GetObject", "x") {
		t.Error("the session is unrestricted after its session policy was deleted")
	}
	if err := s.Delete(ctx, r.Account, Role, "role", true); err != nil {
		t.Fatal(err)
	}
	if _, err = s.lookupSession(ctx, session.AccessKey, session.SessionToken); errorCode(err) != "InvalidToken" {
		t.Errorf("the session of a role that was deleted: %v", err)
	}
}

// Changing a leaked secret must also invalidate the sessions that were created with it.
func TestAttack_A15_SecretChangeInvalidatesSessions(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	a, ctx := s.FirstAccount().ID, t.Context()
	works := func(s *Store, one Session) bool {
		_, err := s.lookupSession(ctx, one.AccessKey, one.SessionToken)
		return err == nil
	}
	root := must[Session](t)(s.NewUserSession(t.Context(), lookupIdentity(t, s, "rooter"), "rooter", SessionOptions{Duration: time.Hour}))
	if !works(b.newStore(t), root) {
		t.Error("another node does not know the root's session")
	}
	if works(b.newStoreWithPassword(t, "another-password-of-root"), root) {
		t.Error("the root's session outlives its password")
	}
	must[*Entity](t)(s.Create(ctx, Entity{Kind: User, Account: a, Name: "ann"}))
	made := func(secret string) {
		t.Helper()
		if _, _, err := s.CreateKey(ctx, a, "ann", &KeySpec{AccessKey: "mine", SecretKey: secret}, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	made("my-first-secret")
	ann := must[Session](t)(s.NewUserSession(t.Context(), lookupIdentity(t, s, "mine"), "mine", SessionOptions{Duration: time.Hour}))
	if err := errors.Join(s.SetKeyActive(ctx, a, "ann", "mine", false), s.SetKeyActive(ctx, a, "ann", "mine", true)); err != nil || !works(s, ann) {
		t.Errorf("the session of a key that was switched off and on: %v", err)
	}
	if err := s.DeleteKey(ctx, a, "ann", "mine"); err != nil {
		t.Fatal(err)
	}
	made("my-second-secret")
	if works(s, ann) {
		t.Error("the session is still valid after its key was recreated with a different secret")
	}
}

// A token must be rejected if it is modified, truncated, or used with a different access key or
// secret.
func TestAttack_A15_SessionTokensAreAuthentic(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	r, one := b.createRoleSession(t, s, SessionOptions{Name: "me", Duration: time.Hour})
	two := must[Session](t)(s.NewRoleSession(t.Context(), r, SessionOptions{Name: "me", Duration: time.Hour}))
	verifier := sigv4.New(sigv4.Config{Lookup: s.Lookup, Now: b.clock})
	verify := func(c sigv4.Credentials) string {
		t.Helper()
		q, err := http.NewRequest("GET", "https://h/b/k", nil)
		if err != nil {
			t.Fatal(err)
		}
		sigv4.Sign(q, c, "", "", b.clock(), sigv4.UnsignedPayload)
		id, _, err := verifier.Verify(q)
		if err == nil && From(id).SessionARN == "" {
			t.Fatal("the verified request has no session identity")
		}
		return errorCode(err)
	}
	if got := verify(one.Credentials); got != "" {
		t.Fatal(got)
	}
	with := func(token string) sigv4.Credentials {
		return sigv4.Credentials{AccessKey: one.AccessKey, SecretKey: one.SecretKey, SessionToken: token}
	}
	raw, _ := base64.RawURLEncoding.DecodeString(one.SessionToken)
	for bit := range 8 * len(raw) {
		raw[bit/8] ^= 1 << (bit % 8)
		if got := verify(with(base64.RawURLEncoding.EncodeToString(raw))); got != "InvalidToken" {
			t.Fatalf("bit %d: %q", bit, got)
		}
		raw[bit/8] ^= 1 << (bit % 8)
	}
	for n := range len(one.SessionToken) { // a token must have only one valid encoding
		for _, x := range []byte{1, 2, 4, 8, 16, 32} {
			text := []byte(one.SessionToken)
			text[n] ^= x
			if got := verify(with(string(text))); got != "InvalidToken" {
				t.Fatalf("character %d: %q", n, got)
			}
		}
	}
	for what, c := range map[string]sigv4.Credentials{
		"another key's": with(two.SessionToken), "cut": with(one.SessionToken[:len(one.SessionToken)-1]), "longer": with(one.SessionToken + "A"),
		"padded": with(one.SessionToken + "="), "long": with(strings.Repeat("A", maxTokenLen)), "alg none": with("eyJhbGciOiJub25lIn0.e30."),
	} {
		if got := verify(c); got != "InvalidToken" {
			t.Errorf("%s: %q", what, got)
		}
	}
	if got := verify(with("")); got != "InvalidAccessKeyId" {
		t.Errorf("without a token: %q", got)
	}
	long := b.createUser(t, s, s.FirstAccount().ID, "ann")
	long.SessionToken = one.SessionToken
	if got := verify(long); got != "InvalidToken" {
		t.Errorf("a user's key with a session's token: %q", got)
	}
	guess := one.Credentials
	guess.SecretKey = "guess"
	if got := verify(guess); got != "SignatureDoesNotMatch" {
		t.Errorf("a stolen token without its secret: %q", got)
	}
	b.advanceClock(time.Hour)
	if got := verify(one.Credentials); got != "ExpiredToken" {
		t.Errorf("after expiry: %q", got)
	}
}

func FuzzToken(f *testing.F) {
	b := newFixture(f)
	b.rand = rand.NewChaCha8([32]byte{}) // give every fuzz worker the same session
	s := b.newStore(f)
	_, one := b.createRoleSession(f, s, SessionOptions{Name: "me", Duration: time.Hour})
	f.Add(one.AccessKey, one.SessionToken)
	f.Add(one.AccessKey, "")
	f.Add("ASIA", "AQAA")
	f.Add(one.AccessKey, strings.Repeat("A", maxTokenLen))
	f.Fuzz(func(t *testing.T, key, token string) {
		if _, ok := s.decodeToken(key, token); ok && (key != one.AccessKey || token != one.SessionToken) {
			t.Errorf("%q opens for %q", token, key)
		}
	})
}
