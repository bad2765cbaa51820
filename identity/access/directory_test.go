package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/ldaptest"
	"holdfast/proto/metapb"
)

const readWriteARN = "arn:aws:iam::aws:policy/AmazonS3FullAccess"

// directoryFixture has the user ann, whose group staff may use S3, and bob, who has no policy.
type directoryFixture struct {
	*fixture
	*ldaptest.Server
	t                   *testing.T
	store               *Store
	account, ann, staff string
}

func newDirectoryFixture(t *testing.T) *directoryFixture {
	f := &directoryFixture{fixture: newFixture(t), Server: ldaptest.New(t), t: t}
	f.store = f.newNode()
	f.account, f.ann = f.store.FirstAccount().ID, f.AddUser("ann")
	f.staff = f.AddGroup("staff", f.ann)
	f.AddUser("bob")
	f.attach(Group, f.staff, readWriteARN)
	return f
}

func (f *directoryFixture) newNode() *Store {
	s := f.newStore(f.t)
	s.cfg.Directory = f.Directory()
	return s
}

func (f *directoryFixture) attach(k Kind, dn, arn string) {
	f.t.Helper()
	root := AsRoot(f.t.Context())
	e := must[*Entity](f.t)(f.store.ResolveDirectoryEntity(root, f.account, k, DirectoryPrefix+dn, true))
	check(f.t, f.store.Attach(root, f.account, k, e.Name, arn))
}

func (f *directoryFixture) signIn(name string) (Session, error) {
	_, session, err := f.store.NewDirectorySession(f.t.Context(), "", name, ldaptest.Password(name), SessionOptions{Duration: 24 * time.Hour})
	return session, err
}

// credentials signs in as ann, and returns a function that reports what remains of each kind of
// credential: "allowed", "denied" or "invalid". It fails if they differ.
func (f *directoryFixture) credentials() (accessKey string, state func() string) {
	t, s := f.t, f.store
	session := must[Session](t)(f.signIn("ann"))
	ann := sessionIdentityOf(t, s, session)
	key, _, err := s.CreateKey(s.WithCaller(t.Context(), ann), f.account, ann.Name, nil, time.Time{})
	check(t, err)
	keySession := must[Session](t)(s.NewUserSession(t.Context(), lookupIdentity(t, s, key.AccessKey), key.AccessKey, SessionOptions{Duration: 24 * time.Hour}))
	return key.AccessKey, func() string {
		t.Helper()
		describe := func(i *Identity) string {
			if i == nil {
				return "invalid"
			}
			return map[bool]string{true: "allowed", false: "denied"}[i.isAllowed("s3:ListBucket", "b")]
		}
		got := describe(lookupIdentity(t, s, key.AccessKey))
		for _, session := range []Session{session, keySession} {
			if other := describe(f.sessionOrNil(session)); other != got {
				t.Errorf("the key is %s, but a session is %s", got, other)
			}
		}
		return got
	}
}

func (f *directoryFixture) sessionOrNil(session Session) *Identity {
	c, _ := f.store.lookupSession(f.t.Context(), session.AccessKey, session.SessionToken) // an error yields nil
	i, _ := c.Who.(*Identity)
	return i
}

// wait advances the clock, and runs the background work that would have run.
func (f *directoryFixture) wait(d time.Duration) {
	f.t.Helper()
	for ; d > 0; d -= time.Minute {
		f.advanceClock(time.Minute)
		check(f.t, f.store.refreshDirectoryIfDue(f.t.Context()))
	}
}

func (f *directoryFixture) problems() string { return strings.Join(f.store.DirectoryProblems(), "\n") }

func TestCredentialsFollowTheDirectory(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	team := f.AddGroup("team", f.ann)
	for i, step := range []struct {
		change func()
		want   string
	}{
		{func() {}, "allowed"},
		{func() { f.SetMembers(f.staff) }, "denied"},
		{func() { f.SetMembers(f.staff, team) }, "allowed"},
		{func() { f.Disable(f.ann) }, "invalid"},
		{func() { f.Enable(f.ann) }, "allowed"},
		{func() { f.Set(f.ann, "description", "hidden") }, "invalid"},
		{func() { f.Set(f.ann, "description") }, "allowed"},
		{func() { f.Delete(f.ann) }, "invalid"},
	} {
		step.change()
		if f.wait(time.Minute); state() != step.want || f.problems() != "" {
			t.Errorf("step %d: %s, want %s; problems: %s", i, state(), step.want, f.problems())
		}
	}
}

func TestReusedDNDoesNotReviveCredentials(t *testing.T) {
	f := newDirectoryFixture(t)
	key, state := f.credentials()
	rule := lookupIdentity(t, f.store, key).Reference()
	f.Delete(f.ann)
	f.AddUser("ann")
	if f.wait(time.Minute); state() != "invalid" || must[*Key](t)(f.store.Key(t.Context(), key)).Active {
		t.Errorf("the credentials of the former user are %s", state())
	}
	if _, state := f.credentials(); state() != "allowed" || !strings.Contains(f.problems(), key) {
		t.Errorf("the credentials of the new user are %s, with problems %q", state(), f.problems())
	}
	newcomer := f.store.WithCaller(t.Context(), sessionIdentityOf(t, f.store, must[Session](t)(f.signIn("ann"))))
	wantCode(t, f.store.SetKeyActive(newcomer, f.account, "ldap:ann", key, true), CodeAccessDenied)
	wantCode(t, f.store.DeleteKey(newcomer, f.account, "ldap:ann", key), CodeNoSuchEntity)
	if f.store.resolveReference(f.store.state.Load().snapshot, &rule) != nil {
		t.Error("a rule of the former user runs as the new user")
	}
}

func TestRootRestoresKeysAfterTheDirectoryIsRebuilt(t *testing.T) {
	f := newDirectoryFixture(t)
	key, _ := f.credentials()
	f.Delete(f.ann)
	f.AddUser("ann")
	f.wait(time.Minute)
	check(t, f.store.SetKeyActive(AsRoot(t.Context()), f.account, "ldap:ann", key, true))
	if lookupIdentity(t, f.store, key) == nil || f.problems() != "" {
		t.Errorf("the key does not work, or there are problems: %s", f.problems())
	}
}

func TestOneNodeWithAnEmptyDirectorySuspendsNobody(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	wrong, cfg := f.newStore(t), f.Config()
	cfg.UserBases = []string{"ou=typo," + ldaptest.Base}
	wrong.cfg.Directory = must[*ldap.Directory](t)(ldap.New(cfg))
	for minute := range 12 {
		f.advanceClock(time.Minute)
		check(t, wrong.refreshDirectoryIfDue(t.Context()), f.store.refreshDirectoryIfDue(t.Context()))
		if state() != "allowed" {
			t.Fatalf("minute %d: %s", minute, state())
		}
	}
}

func TestSecondaryNameDoesNotDisplaceUser(t *testing.T) {
	f := newDirectoryFixture(t)
	cfg, bob := f.Config(), "uid=bob,"+ldaptest.People
	cfg.UserFilter = "(|(uid=%s)(mail=%s))"
	f.store.cfg.Directory = must[*ldap.Directory](t)(ldap.New(cfg))
	_, state := f.credentials()
	f.Set(bob, "mail", "ann")
	f.attach(User, bob, readWriteARN)
	f.wait(time.Minute)
	e := must[*Entity](t)(f.store.ResolveDirectoryEntity(t.Context(), f.account, User, "ldap:ann", true))
	if state() != "allowed" || e.LDAP.DN != f.ann {
		t.Errorf("ann is %s, and her name refers to %s", state(), e.LDAP.DN)
	}
}

func TestMissingGroupWithPoliciesIsAProblem(t *testing.T) {
	f := newDirectoryFixture(t)
	f.credentials()
	f.Delete(f.staff)
	if f.wait(time.Minute); !strings.Contains(f.problems(), f.staff) {
		t.Errorf("problems: %q", f.problems())
	}
	check(t, f.store.Detach(t.Context(), f.account, Group, DirectoryPrefix+f.staff, readWriteARN))
	if f.wait(time.Minute); f.problems() != "" {
		t.Errorf("after the policy was detached: %q", f.problems())
	}
}

func TestRoleSessionsEndWithTheirDirectoryUser(t *testing.T) {
	f := newDirectoryFixture(t)
	caller := sessionIdentityOf(t, f.store, must[Session](t)(f.signIn("ann")))
	role, first := f.createRoleSession(t, f.store, SessionOptions{Name: "first", Duration: time.Hour, Caller: caller})
	chained := must[Session](t)(f.store.NewRoleSession(t.Context(), role, SessionOptions{Name: "second", Duration: time.Hour, Caller: sessionIdentityOf(t, f.store, first)}))
	if i := f.sessionOrNil(chained); i == nil || i.IsDirectorySignIn() {
		t.Fatalf("role session: %v", i)
	}
	f.Disable(f.ann)
	if f.wait(time.Minute); f.sessionOrNil(first) != nil || f.sessionOrNil(chained) != nil {
		t.Error("a role session outlives its user")
	}
}

func TestDirectoryOutagesKeepAccess(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	for _, c := range []struct {
		want        string
		start, stop func()
	}{
		{"connection refused", f.Stop, f.Start},
		{"lookup account", func() { f.Set(ldaptest.LookupDN, "userPassword", "x") }, func() { f.Set(ldaptest.LookupDN, "userPassword", ldaptest.LookupPassword) }},
	} {
		c.start()
		if f.wait(15 * time.Minute); state() != "allowed" || !strings.Contains(f.problems(), c.want) {
			t.Errorf("%s: %s, with problems %q", c.want, state(), f.problems())
		}
		wantCode(t, errOf(f.signIn("ann")), CodeUnavailable)
		c.stop()
		if f.wait(time.Minute); state() != "allowed" || f.problems() != "" {
			t.Errorf("after %s: %s, with problems %q", c.want, state(), f.problems())
		}
	}
	f.Set(ldaptest.Groups, "description", "hidden")
	f.Disable(f.ann)
	if f.wait(grouplessRefreshInterval); state() != "invalid" {
		t.Errorf("a disabled user is %s while the groups are unreadable", state())
	}
}

func TestEmptyDirectorySuspendsButKeepsKeys(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	f.Set(ldaptest.People, "description", "hidden")
	if f.wait(emptyDirectoryGrace); state() != "allowed" || !strings.Contains(f.problems(), "finds no users") {
		t.Errorf("at first: %s, with problems %q", state(), f.problems())
	}
	wantCode(t, errOf(f.signIn("ann")), CodeUnavailable)
	if f.wait(maxDirectoryAge - emptyDirectoryGrace - time.Minute); state() != "invalid" || !strings.Contains(f.problems(), "lost their access") {
		t.Errorf("later: %s, with problems %q", state(), f.problems())
	}
	f.Set(ldaptest.People, "description")
	if f.wait(time.Minute); state() != "allowed" || f.problems() != "" {
		t.Errorf("afterward: %s, with problems %q", state(), f.problems())
	}
}

func TestDirectorySignInRequirements(t *testing.T) {
	f := newDirectoryFixture(t)
	wantCode(t, errOf(f.signIn("bob")), CodeAccessDenied)
	wantCode(t, errOf(f.store.Get(t.Context(), f.account, User, "ldap:bob")), CodeNoSuchEntity)

	other, plain := f.newNode(), f.newStore(t)
	check(t, other.refresh(t.Context()))
	session := must[Session](t)(f.signIn("ann"))
	sessionIdentityOf(t, other, session) // although its cache predates the user
	if _, err := plain.lookupSession(t.Context(), session.AccessKey, session.SessionToken); err == nil || len(plain.DirectoryProblems()) != 1 {
		t.Errorf("a node without a directory: %v, with problems %q", err, plain.DirectoryProblems())
	}
	f.store.cfg.Level = func() release.Level { return release.DirectoryUsers - 1 }
	wantCode(t, errOf(f.signIn("ann")), CodeInvalidInput)
}

func TestDirectoryNamesAndConditionKeys(t *testing.T) {
	f := newDirectoryFixture(t)
	ctx, s := t.Context(), f.store
	f.SetMembers(f.staff, f.AddUser("Jörg/x *"))
	_, session, err := s.NewDirectorySession(ctx, "", "JÖRG/X *", ldaptest.Password("Jörg/x *"), SessionOptions{Duration: time.Hour})
	check(t, err)
	i := sessionIdentityOf(t, s, session)
	if got := fmt.Sprint(i.Tags["ldap:username"], i.Username, i.Tags["ldap:groups"]); got != "[Jörg/x *]Jörg/x *["+f.staff+"]" {
		t.Errorf("condition keys: %s", got)
	}
	if id, known, err := s.PrincipalID(ctx, policy.PrincipalRef{Provider: "AWS", Name: i.ARN}); id != i.ID || !known || strings.ContainsAny(i.ARN, "* ") {
		t.Errorf("%s resolves to %q, %v", i.ARN, id, err)
	}
	for _, name := range []string{i.Name, "LDAP:UID=JÖRG/X *, OU=People, DC=Example, DC=Com", "ldap:jörg/x *"} {
		if e, err := s.Get(ctx, f.account, User, name); err != nil || e.ID != i.ID {
			t.Errorf("%s: %v", name, err)
		}
	}
	wantCode(t, s.Rename(ctx, f.account, User, i.Name, "local", ""), CodeUnmodifiable)
	wantCode(t, s.SetUserActive(ctx, f.account, i.Name, false), CodeUnmodifiable)
	wantCode(t, errOf(s.CreateMinIOEntity(ctx, Entity{Kind: Group, Account: f.account, Name: "ldap:cn=x"})), CodeValidation)
	f.createUser(t, s, f.account, "ann")
	wantCode(t, s.AddUserToGroup(ctx, f.account, DirectoryPrefix+f.staff, "ann"), CodeUnmodifiable)

	f.SetMembers(f.staff, f.ann)
	if i := sessionIdentityOf(t, s, must[Session](t)(f.signIn("ann"))); i.Username != "" || i.Tags["ldap:username"][0] != "ann" {
		t.Errorf("a directory user has the aws:username %q of a local user", i.Username)
	}
}

func TestOnlyRootMakesDirectoryAdministrators(t *testing.T) {
	f := newDirectoryFixture(t)
	s, admins := f.store, f.AddGroup("admins")
	helpdesk := s.WithCaller(t.Context(), lookupIdentity(t, s, f.createUser(t, s, f.account, "helpdesk").AccessKey))
	own, _ := f.credentials()
	planted, _, err := s.CreateKey(helpdesk, f.account, "ldap:ann", nil, time.Time{})
	check(t, err)
	group := must[*Entity](t)(s.ResolveDirectoryEntity(helpdesk, f.account, Group, DirectoryPrefix+admins, true))
	wantCode(t, s.Attach(helpdesk, f.account, Group, group.Name, operatorARN), CodeAccessDenied)
	wantCode(t, s.Attach(helpdesk, f.account, User, "ldap:ann", operatorARN), CodeAccessDenied)

	f.attach(Group, admins, operatorARN)
	f.SetMembers(admins, f.ann)
	f.wait(time.Minute)
	plantedIdentity := lookupIdentity(t, s, planted.AccessKey)
	plantedSession := must[Session](t)(s.NewUserSession(t.Context(), plantedIdentity, planted.AccessKey, SessionOptions{Duration: time.Hour}))
	got := fmt.Sprint([]string{
		sessionIdentityOf(t, s, must[Session](t)(f.signIn("ann"))).adminLevel(), lookupIdentity(t, s, own).adminLevel(),
		plantedIdentity.adminLevel(), sessionIdentityOf(t, s, plantedSession).adminLevel(),
	})
	if got != "[operate operate none none]" {
		t.Errorf("session, own key, another's key and its session: %s", got)
	}
	_, _, err = s.CreateKey(helpdesk, f.account, "ldap:ann", nil, time.Time{})
	wantCode(t, err, CodeAccessDenied)
	wantCode(t, s.Detach(helpdesk, f.account, Group, DirectoryPrefix+f.staff, readWriteARN), CodeAccessDenied)
	wantCode(t, s.SetKeyActive(s.WithCaller(t.Context(), plantedIdentity), f.account, "ldap:ann", own, false), CodeAccessDenied)
	f.Disable(f.ann)
	f.wait(time.Minute)
	wantCode(t, s.SetKeyActive(helpdesk, f.account, "ldap:ann", own, false), CodeAccessDenied)
}

func TestImportKeepsDirectoryUsersBoundToTheDirectory(t *testing.T) {
	f := newDirectoryFixture(t)
	key, _ := f.credentials()
	to := newSecondFixture(t)
	plain := to.newStore(t)
	if result := exportAndImport(t, f.store, plain, ImportOptions{}); result.Keys != 0 || !strings.Contains(fmt.Sprint(result.Notes), "--ldap-url") {
		t.Errorf("without a directory: %+v", result)
	}
	local := to.newStore(t)
	local.cfg.Directory = f.store.cfg.Directory
	exportAndImport(t, f.store, local, ImportOptions{})
	if i := lookupIdentity(t, local, key); i == nil || !i.isAllowed("s3:ListBucket", "b") {
		t.Fatal("the imported key does not work")
	}
	f.Disable(f.ann)
	if check(t, local.refreshDirectoryIfDue(t.Context())); lookupIdentity(t, local, key) != nil {
		t.Error("the imported key outlives its user")
	}
}

func TestTypedNamesReachSessionsAndKeys(t *testing.T) {
	f := newDirectoryFixture(t)
	s := f.store
	s.cfg.TypedNames = true
	_, session, err := s.NewDirectorySession(t.Context(), "", " Ann", ldaptest.Password("ann"), SessionOptions{Duration: time.Hour})
	check(t, err)
	ann := sessionIdentityOf(t, s, session)
	key, _, err := s.CreateKey(s.WithCaller(t.Context(), ann), f.account, ann.Name, nil, time.Time{})
	check(t, err)
	for _, i := range []*Identity{ann, lookupIdentity(t, s, key.AccessKey)} {
		if i.Username != "Ann" || i.Tags["ldap:username"][0] != "Ann" {
			t.Errorf("got %q and %q", i.Username, i.Tags["ldap:username"])
		}
	}
}

func TestFailedRefreshIsReportedUntilOneFinishes(t *testing.T) {
	f := newDirectoryFixture(t)
	f.credentials()
	f.wait(time.Minute)
	f.Disable(f.ann)
	commands := 0
	f.groups.FailCommands(func(*metapb.Command) error {
		if commands++; commands == 1 { // records the start of the refresh
			return nil
		}
		return &kind.Error{Kind: kind.Full}
	})
	for _, pause := range []time.Duration{time.Minute, directoryProbeInterval} {
		if f.advanceClock(pause); f.store.refreshDirectoryIfDue(t.Context()) == nil {
			t.Errorf("no error after another %v", pause)
		}
	}
	f.groups.FailCommands(nil)
	f.wait(time.Minute)
	check(t, f.store.refreshDirectoryIfDue(t.Context()))
}

func TestUnwritableMetadataFailsRefresh(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	f.wait(time.Minute)
	f.Disable(f.ann)
	f.groups.FailCommands(func(*metapb.Command) error { return &kind.Error{Kind: kind.Full} })
	f.advanceClock(2 * maxDirectoryAge) // the directory is not to blame for the age of the last refresh
	if err := f.store.refreshDirectoryIfDue(t.Context()); !strings.Contains(fmt.Sprint(err), "previous access") || f.problems() != "" {
		t.Errorf("got %v, with problems %q", err, f.problems())
	}
	f.groups.FailCommands(nil)
	if f.wait(time.Minute); state() != "invalid" || f.problems() != "" {
		t.Errorf("afterward: %s, with problems %q", state(), f.problems())
	}
}
