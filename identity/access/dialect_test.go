package access

import (
	"testing"
	"time"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/internal/testsupport/oidctest"
)

// revealsDialect is a policy whose dialect observedDialect can determine.
const revealsDialect = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::open/*"},` +
	`{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::closed/*"},{"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::closed/*"}]}`

func readsVersion(i *Identity, bucket, key string) bool {
	r := policy.Request{Action: policy.GetObjectVersion, Resource: policy.Resource{Bucket: bucket, Key: key}, Principal: i.Principal, Keys: i.Tags}
	return policy.Evaluate(&r, &policy.Policies{Identity: i.Policies, Session: i.Session}).Allowed()
}

func observedDialect(i *Identity) policy.Dialect {
	switch {
	case readsVersion(i, "closed", "k"):
		return policy.AWS
	case readsVersion(i, "open", "k"):
		return policy.MinIO
	}
	return policy.Both
}

func identityOfSession(t *testing.T, s *Store, session Session) *Identity {
	t.Helper()
	c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
	check(t, err)
	return c.Who.(*Identity)
}

func TestDialectFollowsModeAndOrigin(t *testing.T) {
	for _, mode := range []miniopolicy.Mode{false, true} {
		s := newFixture(t).newStore(t)
		s.cfg.MinIOMode = mode
		ctx, account := t.Context(), s.FirstAccount().ID
		managed := func(name string, doc miniopolicy.Stored) *Identity {
			m := must[*ManagedPolicy](t)(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: name}, doc))
			snap := must[*snapshot](t)(s.currentSnapshot(ctx))
			return snap.userIdentity(&s.root.Account, &Entity{Kind: User, Account: account, Attached: []Attachment{{m.ARN(), m.ID}}}, nil)
		}
		session := func(presigned bool) *Identity {
			opts := SessionOptions{Duration: time.Hour, Policy: revealsDialect, Presigned: presigned}
			return identityOfSession(t, s, must[Session](t)(s.NewUserSession(ctx, lookupIdentity(t, s, "rooter"), "rooter", opts)))
		}
		imported, _ := miniopolicy.Import([]byte(revealsDialect))
		for name, row := range map[string]struct {
			identity        *Identity
			outside, inMode policy.Dialect
		}{
			"IAM":         {managed("iam", miniopolicy.Stored{Document: revealsDialect}), policy.AWS, policy.Both},
			"mc":          {managed("mc", mode.Prepare([]byte(revealsDialect))), policy.Both, policy.MinIO},
			"mc of 0.5.0": {managed("old", miniopolicy.Stored{Document: revealsDialect, Source: revealsDialect}), policy.Both, policy.Both},
			"import":      {managed("imported", imported), policy.MinIO, policy.MinIO},
			"session":     {session(false), policy.Both, policy.MinIO},
			"share link":  {session(true), policy.AWS, policy.Both},
		} {
			if got := observedDialect(row.identity); mode && got != row.inMode || !mode && got != row.outside {
				t.Errorf("%s in mode %v has the dialect %s", name, mode, got)
			}
		}
	}
}

func TestMinIOPoliciesSeeClaims(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	ctx, account := t.Context(), s.FirstAccount().ID
	withDeny := func(rest string) miniopolicy.Stored {
		return miniopolicy.Mode(true).Prepare([]byte(`{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home/${jwt:nickname}/*"},{"Effect":"Deny",` + rest + `}]}`))
	}
	const all = `"Action":"s3:*","Resource":"*",`
	m := must[*ManagedPolicy](t)(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: "home"}, withDeny(all+`"Condition":{"StringEquals":{"jwt:groups":"interns"}}`)))
	signIn := func(nickname, group string) (Session, error) {
		token := idp.Sign(t, f.clock(), oidctest.Claims{"groups": []string{"home", group}, "nickname": nickname})
		_, session, err := s.NewClaimSession(ctx, token, SessionOptions{Duration: time.Hour})
		return session, err
	}
	reads := func(session Session, err error) bool {
		check(t, err)
		return readsVersion(identityOfSession(t, s, session), "home", "ann/private/k")
	}
	earlier, err := signIn("ann", "staff")
	if !reads(earlier, err) || reads(signIn("ann", "interns")) || reads(signIn("bob", "staff")) || reads(signIn("ann/private", "staff")) {
		t.Error("the claims do not determine the access")
	}
	check(t, s.ReplaceMinIOPolicy(ctx, account, m.ARN(), withDeny(all+`"Condition":{"StringEquals":{"jwt:scope":"none"}}`)))
	if reads(earlier, nil) || !reads(signIn("ann", "staff")) {
		t.Error("only a session that did not record the claim must be denied")
	}
	check(t, s.ReplaceMinIOPolicy(ctx, account, m.ARN(), withDeny(`"Action":"sts:AssumeRoleWithWebIdentity"`)))
	wantCode(t, errOf(signIn("ann", "staff")), CodeAccessDenied)
}
