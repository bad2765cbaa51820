package access

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/oidctest"
)

var allowS3 = oneStatement(`"Effect":"Allow","Action":"s3:*","Resource":"*"`)

func TestMinIONamesHaveDistinctARNs(t *testing.T) {
	s := newFixture(t).newStore(t)
	ctx, account := t.Context(), s.FirstAccount().ID
	for name, inARN := range map[string]string{"b": "b", "a/b": "a%2Fb", "a%2Fb": "a%252Fb", "a b:*": "a%20b%3A%2A", "café": "café"} {
		m := must[*ManagedPolicy](t)(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: name}, miniopolicy.Mode(true).Prepare([]byte(allowS3))))
		if got, err := s.Policy(ctx, account, m.ARN()); err != nil || got.ID != m.ID || !strings.HasSuffix(m.ARN(), ":policy/"+inARN) {
			t.Errorf("%q has the ARN %s: %v", name, m.ARN(), err)
		}
	}
	for _, name := range []string{"", " a", "a b,c", "a\x1b[2J", "a\u202eb", "a\u00a0b", "\xff", "arn:aws:iam::aws:policy/readonly", strings.Repeat("a ", 40) + "a"} {
		wantCode(t, errOf(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: name}, miniopolicy.Mode(true).Prepare([]byte(allowS3)))), CodeValidation)
	}
	for _, name := range []string{"a/b", "a*b", "a b", "a:b", "${aws:userid}"} {
		wantCode(t, errOf(s.CreateMinIOEntity(ctx, Entity{Kind: User, Account: account, Name: name})), CodeValidation)
	}
	wantCode(t, errOf(s.CreatePolicy(ctx, ManagedPolicy{Account: account, Name: "x y"}, allowS3)), CodeValidation)
	wantCode(t, errOf(s.Create(ctx, Entity{Kind: Group, Account: account, Name: "x y"})), CodeValidation)
}

func TestMinIOIdentitiesRequireProtocolLevel(t *testing.T) {
	s := newFixture(t).newStore(t)
	s.cfg.Level = func() release.Level { return release.MinIOIdentities - 1 }
	ctx, account := t.Context(), s.FirstAccount().ID
	check(t,
		errOf(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: "a-b"}, miniopolicy.Mode(true).Prepare([]byte(allowS3)))),
		errOf(s.CreateMinIOEntity(ctx, Entity{Kind: Group, Account: account, Name: "team"})),
		s.SetGroupEnabled(ctx, account, "team", true),
	)
	variant, _ := policy.MinIOVariant("readonly")
	wantCode(t, errOf(s.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: "a/b"}, miniopolicy.Mode(true).Prepare([]byte(allowS3)))), CodeInvalidInput)
	wantCode(t, errOf(s.CreateMinIOEntity(ctx, Entity{Kind: User, Account: account, Name: "a$b"})), CodeInvalidInput)
	wantCode(t, s.SetGroupEnabled(ctx, account, "team", false), CodeInvalidInput)
	wantCode(t, s.Attach(ctx, account, Group, "team", variant.ARN), CodeInvalidInput)
	if m := must[*ManagedPolicy](t)(s.MinIOPolicy(ctx, account, "readonly")); m.Name != "readonly" {
		t.Errorf("readonly resolves to %s, which older nodes do not have", m.Name)
	}
}

func TestMinIOIdentitiesSurviveExport(t *testing.T) {
	from := newFixture(t)
	source, local := from.newStore(t), newSecondFixture(t).newStore(t)
	ctx, account := t.Context(), source.FirstAccount().ID
	key := from.createUser(t, source, account, "ann")
	m := must[*ManagedPolicy](t)(source.CreateMinIOPolicy(ctx, ManagedPolicy{Account: account, Name: "team/all data"}, miniopolicy.Mode(true).Prepare([]byte(allowS3))))
	check(t,
		errOf(source.CreateMinIOEntity(ctx, Entity{Kind: Group, Account: account, Name: "on leave"})),
		source.Attach(ctx, account, Group, "on leave", m.ARN()),
		source.AddUserToGroup(ctx, account, "on leave", "ann"),
		source.SetGroupEnabled(ctx, account, "on leave", false),
	)
	exportAndImport(t, source, local, ImportOptions{})
	g := must[*Entity](t)(local.Get(ctx, local.FirstAccount().ID, Group, "on leave"))
	if policies := lookupIdentity(t, local, key.AccessKey).Policies; !g.IsDisabled() || len(policies) != 2 {
		t.Errorf("disabled = %t, and the member has %d policies", g.IsDisabled(), len(policies))
	}
}

func TestPolicyClaimAcceptsMinIOName(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	check(t, errOf(s.CreateMinIOPolicy(t.Context(), ManagedPolicy{Account: s.FirstAccount().ID, Name: "/team/all data"}, miniopolicy.Mode(true).Prepare([]byte(allowS3)))))
	_, session, err := s.NewClaimSession(t.Context(), idp.Sign(t, f.clock(), oidctest.Claims{"groups": "/team/all data"}), SessionOptions{Duration: time.Hour})
	check(t, err)
	if policies := sessionIdentityOf(t, s, session).Policies; len(policies) != 1 {
		t.Errorf("the session has %d policies, want 1", len(policies))
	}
}
