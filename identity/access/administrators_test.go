package access

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/identity/oidc"
	"holdfast/identity/policy"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/oidctest"
)

const (
	viewerARN   = "arn:aws:iam::aws:policy/" + policy.ClusterViewer
	operatorARN = "arn:aws:iam::aws:policy/" + policy.ClusterOperator
)

func oneStatement(statement string) string {
	return `{"Version":"2012-10-17","Statement":[{` + statement + `}]}`
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if err != nil {
			t.Fatalf("step %d: %v", i+1, err)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

// adminLevel returns "operate", "view" or "none".
func (i *Identity) adminLevel() string {
	switch {
	case i.AuthorizeAdmin(policy.AdminHeal, nil, time.Time{}).Allowed():
		return "operate"
	case i.AuthorizeAdmin(policy.AdminServerInfo, nil, time.Time{}).Allowed():
		return "view"
	}
	return "none"
}

func sessionIdentityOf(t *testing.T, s *Store, session Session) *Identity {
	t.Helper()
	c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
	check(t, err)
	return c.Who.(*Identity)
}

func TestOnlyAdministrativePoliciesAllowAdminActions(t *testing.T) {
	f := newFixture(t)
	s := f.newStore(t)
	root, account := AsRoot(t.Context()), s.FirstAccount().ID
	key := f.createUser(t, s, account, "ann")
	want := func(level string) {
		t.Helper()
		if got := lookupIdentity(t, s, key.AccessKey).adminLevel(); got != level {
			t.Errorf("got %s, want %s", got, level)
		}
	}
	for i, actions := range []string{`"Action":"*"`, `"Action":"admin:*"`, `"Action":"admin:ServerInfo"`, `"NotAction":"s3:*"`} {
		check(t, s.PutInline(root, account, User, "ann", fmt.Sprint("p", i), oneStatement(`"Effect":"Allow","Resource":"*",`+actions)))
	}
	for _, name := range []string{"consoleAdmin", "diagnostics", "AdministratorAccess"} {
		check(t, s.Attach(root, account, User, "ann", "arn:aws:iam::aws:policy/"+name))
	}
	want("none")
	check(t, s.Attach(root, account, User, "ann", viewerARN))
	want("view")
	check(t, errOf(s.Create(root, Entity{Kind: Group, Account: account, Name: "ops"})), s.Attach(root, account, Group, "ops", operatorARN), s.AddUserToGroup(root, account, "ops", "ann"))
	want("operate")
	if lookupIdentity(t, s, key.AccessKey).AuthorizeAdmin(policy.AdminExportIAM, nil, time.Time{}).Allowed() {
		t.Error("an operator with a wildcard policy may export accounts")
	}
	check(t, s.PutInline(root, account, Group, "ops", "less", oneStatement(`"Effect":"Deny","Action":"admin:Heal","Resource":"*"`)))
	want("view")

	extra, _, err := s.CreateKey(root, account, "", nil, time.Time{})
	check(t, err)
	if who := lookupIdentity(t, s, extra.AccessKey); who.adminLevel() != "none" {
		t.Error("an additional key of the root user is an administrator")
	}
	wantCode(t, errOf(s.CreatePolicy(root, ManagedPolicy{Account: account, Name: "clusteroperator"}, allowAll)), CodeInvalidInput)
}

func TestSessionsOfAdministrators(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	root, account := AsRoot(t.Context()), s.FirstAccount().ID
	key := f.createUser(t, s, account, "ann")
	editable := must[*ManagedPolicy](t)(s.CreatePolicy(root, ManagedPolicy{Account: account, Name: "editable"}, allowAll))
	role := must[*Entity](t)(s.Create(root, Entity{Kind: Role, Account: account, Name: "ops", Trust: oneStatement(`"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"` + account + `"}`)}))
	check(t, s.Attach(root, account, User, "ann", operatorARN), s.Attach(root, account, Role, "ops", operatorARN),
		errOf(s.CreateProvider(root, Provider{Account: account, Provider: oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}})))
	own := func(opts SessionOptions) Session {
		opts.Duration = time.Hour
		return must[Session](t)(s.NewUserSession(root, lookupIdentity(t, s, key.AccessKey), key.AccessKey, opts))
	}
	token := idp.Sign(t, f.clock(), oidctest.Claims{"groups": "readonly,ClusterOperator"})
	claim := func() Session {
		_, session, err := s.NewClaimSession(root, token, SessionOptions{Duration: time.Hour})
		check(t, err)
		return session
	}
	before := claim()
	s.cfg.SignIn.AdminClaims = true
	after, bearer := claim(), must[*Bearer](t)(s.VerifyBearer(root, account, token))
	for name, c := range map[string]struct {
		session Session
		want    string
	}{
		"own":                      {own(SessionOptions{}), "operate"},
		"own, for S3":              {own(SessionOptions{Policy: oneStatement(`"Effect":"Allow","Action":"s3:*","Resource":"*"`)}), "none"},
		"own, to view":             {own(SessionOptions{PolicyARNs: []string{viewerARN}}), "view"},
		"own, editable policy":     {own(SessionOptions{PolicyARNs: []string{editable.ARN()}}), "none"},
		"AssumeRole":               {must[Session](t)(s.NewRoleSession(root, role, SessionOptions{Name: "x", Duration: time.Hour})), "none"},
		"role through a provider":  {must[Session](t)(s.NewRoleSession(root, role, SessionOptions{Name: "x", Duration: time.Hour, Bearer: bearer})), "operate"},
		"claim before the setting": {before, "none"},
		"claim":                    {after, "operate"},
	} {
		if got := sessionIdentityOf(t, s, c.session).adminLevel(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
	s.cfg.SignIn.AdminClaims = false
	if got := sessionIdentityOf(t, s, after).adminLevel(); got != "none" {
		t.Errorf("after the setting was removed: %s", got)
	}

	// A session policy can only restrict.
	other := f.createUser(t, s, account, "bob")
	check(t, s.PutInline(root, account, User, "bob", "all", allowAll))
	session := must[Session](t)(s.NewUserSession(root, lookupIdentity(t, s, other.AccessKey), other.AccessKey, SessionOptions{Duration: time.Hour, PolicyARNs: []string{operatorARN}}))
	if got := sessionIdentityOf(t, s, session).adminLevel(); got != "none" {
		t.Errorf("ClusterOperator as a session policy: %s", got)
	}
}

func TestOnlyRootChangesWhatAdministratorsDependOn(t *testing.T) {
	f := newFixture(t)
	s := f.newStore(t)
	root, a := AsRoot(t.Context()), s.FirstAccount().ID
	annKey, bobKey := f.createUser(t, s, a, "ann"), f.createUser(t, s, a, "bob")
	limit := must[*ManagedPolicy](t)(s.CreatePolicy(root, ManagedPolicy{Account: a, Name: "limit"}, allowAll))
	provider := must[*Provider](t)(s.CreateProvider(root, Provider{Account: a, Provider: oidc.Provider{Issuer: "https://id.example.com"}}))
	trust := oneStatement(`"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"` + a + `"}`)
	for _, name := range []string{"ops", "staff", "other"} {
		check(t, errOf(s.Create(root, Entity{Kind: Group, Account: a, Name: name})))
	}
	check(t, errOf(s.Create(root, Entity{Kind: Role, Account: a, Name: "sso", Trust: trust})), s.Attach(root, a, Role, "sso", viewerARN),
		s.Attach(root, a, Group, "ops", operatorARN), s.Attach(root, a, Group, "staff", limit.ARN()), s.AddUserToGroup(root, a, "ops", "ann"), s.AddUserToGroup(root, a, "staff", "ann"))
	_, rootKey, err := s.CreateKey(root, a, "", nil, time.Time{})
	check(t, err)

	newKey := func(ctx context.Context, user string) error {
		_, _, err := s.CreateKey(ctx, a, user, nil, time.Time{})
		return err
	}
	for caller, ctx := range map[string]context.Context{
		"unknown":             t.Context(),
		"user":                s.WithCaller(t.Context(), lookupIdentity(t, s, bobKey.AccessKey)),
		"additional root key": s.WithCaller(t.Context(), lookupIdentity(t, s, rootKey.AccessKey)),
	} {
		for change, err := range map[string]error{
			"attach to a user":     s.Attach(ctx, a, User, "bob", viewerARN),
			"attach to a group":    s.Attach(ctx, a, Group, "other", viewerARN),
			"join the group":       s.AddUserToGroup(ctx, a, "ops", "bob"),
			"leave a group":        s.RemoveUserFromGroup(ctx, a, "staff", "ann"),
			"demote":               s.RemoveUserFromGroup(ctx, a, "ops", "ann"),
			"detach":               s.Detach(ctx, a, Group, "ops", operatorARN),
			"edit another group":   s.PutInline(ctx, a, Group, "staff", "p", allowAll),
			"edit a policy":        s.ReplacePolicy(ctx, a, limit.ARN(), allowAll),
			"delete a policy":      s.DeletePolicy(ctx, a, limit.ARN(), true),
			"rename":               s.Rename(ctx, a, User, "ann", "anna", ""),
			"delete":               s.Delete(ctx, a, User, "ann", true),
			"create a key":         newKey(ctx, "ann"),
			"replace a key":        s.PutKey(ctx, a, "ann", KeySpec{AccessKey: annKey.AccessKey, SecretKey: "a-known-secret"}),
			"reset a secret":       s.ChangeKey(ctx, a, "ann", annKey.AccessKey, KeyChange{SecretKey: "a-known-secret"}),
			"disable":              s.SetUserActive(ctx, a, "ann", false),
			"delete a key":         s.DeleteKey(ctx, a, "ann", annKey.AccessKey),
			"edit the role":        s.UpdateRole(ctx, a, "sso", func(e *Entity) { e.Description = "x" }),
			"delete the provider":  s.DeleteProvider(ctx, a, provider.ARN()),
			"add another provider": errOf(s.CreateProvider(ctx, Provider{Account: a, Provider: oidc.Provider{Issuer: "https://other.example.com"}})),
		} {
			if e, ok := AsError(err); !ok || e.Code != CodeAccessDenied {
				t.Errorf("%s, by %s: %v", change, caller, err)
			}
		}
		check(t, s.AddUserToGroup(ctx, a, "staff", "bob"), s.Attach(ctx, a, User, "bob", limit.ARN()), s.PutInline(ctx, a, Group, "other", "p", allowAll))
	}

	ann := s.WithCaller(t.Context(), lookupIdentity(t, s, annKey.AccessKey))
	check(t, newKey(ann, "ann"))
	wantCode(t, s.AddUserToGroup(ann, a, "ops", "bob"), CodeAccessDenied)
	check(t, s.AddUserToGroup(s.WithCaller(t.Context(), lookupIdentity(t, s, "rooter")), a, "ops", "bob"))
}

func TestSignInProviderIsProtectedIfClaimsGrantAdmin(t *testing.T) {
	s := newFixture(t).newStore(t)
	s.cfg.SignIn = oidc.SignIn{Issuer: "https://id.example.com", PolicyClaim: "groups", AdminClaims: true}
	create := func(issuer string) error {
		return errOf(s.CreateProvider(t.Context(), Provider{Account: s.FirstAccount().ID, Provider: oidc.Provider{Issuer: issuer}}))
	}
	wantCode(t, create("https://id.example.com"), CodeAccessDenied)
	check(t, create("https://other.example.com"))
}

func TestAdministratorsRequireProtocolLevel(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	s.cfg.SignIn.AdminClaims, s.cfg.Level = true, func() release.Level { return release.NamedAdministrators - 1 }
	f.createUser(t, s, s.FirstAccount().ID, "ann")
	wantCode(t, s.Attach(AsRoot(t.Context()), s.FirstAccount().ID, User, "ann", viewerARN), CodeInvalidInput)
	_, _, err := s.NewClaimSession(t.Context(), idp.Sign(t, f.clock(), oidctest.Claims{"groups": policy.ClusterViewer}), SessionOptions{Duration: time.Hour})
	wantCode(t, err, CodeNoPolicies)
}

func TestImportNeitherCreatesNorChangesAdministrators(t *testing.T) {
	from, to := newFixture(t), newSecondFixture(t)
	source, local := from.newStore(t), to.newStore(t)
	root, there, here := AsRoot(t.Context()), source.FirstAccount().ID, local.FirstAccount().ID
	key := from.createUser(t, source, there, "ann")
	check(t, source.Attach(root, there, User, "ann", operatorARN))
	exportAndImport(t, source, local, ImportOptions{})
	if got := lookupIdentity(t, local, key.AccessKey).adminLevel(); got != "none" {
		t.Errorf("imported administrator: %s", got)
	}

	// Releases before 0.4.0 import the attachment unchanged.
	copied := must[*Entity](t)(source.Get(root, there, User, "ann")).Attached
	check(t, local.updateEntity(root, here, User, "ann", func(_ *snapshot, e *Entity) error { e.Attached = copied; return nil }))
	if got := lookupIdentity(t, local, key.AccessKey).adminLevel(); got != "none" {
		t.Errorf("attachment from another cluster: %s", got)
	}

	check(t, local.Attach(root, here, User, "ann", viewerARN))
	_, second, err := source.CreateKey(root, there, "ann", nil, time.Time{})
	check(t, err)
	from.createUser(t, source, there, "bob")
	result := exportAndImport(t, source, local, ImportOptions{Update: true})
	if _, err := local.Key(root, second.AccessKey); !IsNotFound(err) || result.Users != 1 || lookupIdentity(t, local, key.AccessKey).adminLevel() != "view" ||
		!slices.ContainsFunc(result.Notes, func(n string) bool {
			return strings.HasPrefix(n, "access key "+second.AccessKey+" was not imported: Only")
		}) {
		t.Errorf("the import changed an administrator, or skipped another user: %v, %+v", err, result)
	}
}
