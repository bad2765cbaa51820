package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/ldaptest"
)

// newMoveFixture returns a directory in which ann can read the objects "own", "team" and "staff" through
// herself and these two groups. The group staff also allows "not-ann" and "not-team", but the policies
// of ann and team deny them.
func newMoveFixture(t *testing.T, uuids bool) (f *directoryFixture, team string) {
	f = &directoryFixture{fixture: newFixture(t), Server: ldaptest.New(t), t: t}
	f.store = f.newNode()
	f.account, f.ann = f.store.FirstAccount().ID, f.AddUser("ann")
	f.staff, team = f.AddGroup("staff", f.ann), f.AddGroup("team", f.ann)
	f.AddUser("bob")
	if !uuids {
		f.Set(f.ann, "description", "opaque")
		f.Set(team, "description", "opaque")
	}
	f.Add("ou=sales,"+ldaptest.People, "objectClass=organizationalUnit")
	f.Add("ou=sales,"+ldaptest.Groups, "objectClass=organizationalUnit")
	f.setPolicy(Group, f.staff, homeStatement("Allow", "staff"), homeStatement("Allow", "not-*"))
	f.setPolicy(Group, team, homeStatement("Allow", "team"), homeStatement("Deny", "not-team"))
	f.setPolicy(User, f.ann, homeStatement("Allow", "own"), homeStatement("Deny", "not-ann"))
	return f, team
}

const movedAnn = "uid=ann,ou=sales," + ldaptest.People

func homeStatement(effect, key string, elements ...string) string {
	return `{"Effect":"` + effect + `","Action":"s3:*",` + strings.Join(append(elements, `"Resource":"arn:aws:s3:::home/`+key+`"}`), ",")
}

func (f *directoryFixture) setPolicy(k Kind, dn string, statements ...string) {
	f.t.Helper()
	e := must[*Entity](f.t)(f.store.ResolveDirectoryEntity(f.t.Context(), f.account, k, DirectoryPrefix+dn, true))
	check(f.t, f.store.PutInline(f.t.Context(), f.account, k, e.Name, "p", `{"Version":"2012-10-17","Statement":[`+strings.Join(statements, ",")+`]}`))
}

// moveAnn moves ann, and updates the members of the given groups.
func (f *directoryFixture) moveAnn(dn string, groups ...string) {
	f.Move(f.ann, dn)
	f.ann = dn
	for _, g := range groups {
		f.SetMembers(g, dn)
	}
}

func (f *directoryFixture) wantReads(i *Identity, want string) {
	f.t.Helper()
	var got []string
	for _, key := range []string{"own", "team", "staff", "not-ann", "not-team"} {
		if i != nil && i.canRead(key) {
			got = append(got, key)
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("can read %q, want %q; problems: %s", got, want, f.problems())
	}
}

func (f *directoryFixture) wantKey(key, want string) {
	f.t.Helper()
	f.wantReads(lookupIdentity(f.t, f.store, key), want)
}

func (f *directoryFixture) wantSignIn(name, want string) *Identity {
	f.t.Helper()
	i := sessionIdentityOf(f.t, f.store, must[Session](f.t)(f.signIn(name)))
	f.wantReads(i, want)
	return i
}

// wantProblem checks that the problems contain want, or that there are none if it is empty.
func (f *directoryFixture) wantProblem(want string) {
	f.t.Helper()
	if got := f.problems(); !strings.Contains(got, want) || want == "" && got != "" {
		f.t.Errorf("problems: %q, want %q", got, want)
	}
}

func (f *directoryFixture) record(k Kind, name string) *Entity {
	f.t.Helper()
	return must[*Entity](f.t)(f.store.Get(f.t.Context(), f.account, k, DirectoryPrefix+name))
}

// downgradeRecords reduces all records to the fields that release 0.5.0 stores.
func (f *directoryFixture) downgradeRecords() {
	for _, e := range f.store.state.Load().byID {
		check(f.t, f.store.editDirectoryState(f.t.Context(), e, func(u *ldap.User) {
			if *u = (ldap.User{DN: u.DN, UUID: u.UUID, Names: u.Names, Groups: u.Groups, Inactive: u.Inactive}); e.Kind == Group {
				*u = ldap.User{DN: u.DN}
			}
		}))
	}
}

func TestDirectoryUserKeepsPoliciesAfterMove(t *testing.T) {
	for _, first := range []string{"sign-in", "refresh", "upgrade", "absence"} {
		t.Run(first, func(t *testing.T) {
			f, team := newMoveFixture(t, true)
			key, _ := f.credentials()
			session := must[Session](t)(f.signIn("ann"))
			switch first {
			case "upgrade":
				f.downgradeRecords()
			case "absence":
				f.moveAnn("uid=ann," + ldaptest.Base)
				f.wait(2 * time.Minute)
				f.wantKey(key, "")
			}
			if f.moveAnn(movedAnn, f.staff, team); first == "sign-in" {
				f.wantSignIn("ann", "own team staff")
			}
			f.wait(time.Minute)
			f.wantKey(key, "own team staff")
			f.wantReads(f.sessionOrNil(session), "own team staff")
			f.wantProblem("")
			check(t, f.store.Delete(t.Context(), f.account, User, "ldap:ann", true))
			f.wantKey(key, "")
		})
	}
}

func TestDirectoryGroupWithStaleMemberKeepsDeny(t *testing.T) {
	f, team := newMoveFixture(t, true)
	f.moveAnn(movedAnn, f.staff)
	f.wantSignIn("ann", "own staff")
	f.SetMembers(team)
	f.wantSignIn("ann", "own staff not-team")
	nested := f.AddGroup("nested", f.ann)
	f.SetMembers(team, nested)
	f.wantSignIn("ann", "own team staff")
	f.Move(nested, "cn=renamed,"+ldaptest.Groups)
	f.wantSignIn("ann", "own staff")
}

func TestDirectoryGroupKeepsPoliciesAfterRename(t *testing.T) {
	f, team := newMoveFixture(t, true)
	key, _ := f.credentials()
	f.downgradeRecords()
	f.wait(time.Minute)
	renamed, moved := "cn=crew,"+ldaptest.Groups, "cn=crew,ou=sales,"+ldaptest.Groups
	f.Move(team, renamed)
	f.wantSignIn("ann", "own team staff")
	f.Move(renamed, moved)
	carl := f.AddUser("carl")
	f.AddGroup("team", carl)
	f.SetMembers(f.staff, f.ann, carl)
	f.wait(time.Minute)
	f.wantKey(key, "own team staff")
	f.wantSignIn("carl", "staff not-ann not-team")
	f.wantProblem("")
	f.SetMembers(moved)
	f.wait(time.Minute)
	f.wantKey(key, "own staff not-team")
}

func TestDirectoryConditionsSurviveRenames(t *testing.T) {
	f, team := newMoveFixture(t, true)
	unrecorded := f.AddGroup("unrecorded", f.ann)
	denyIf := func(object, key, value string) string {
		return homeStatement("Deny", object, `"Condition":{"ForAnyValue:StringEquals":{"`+key+`":"`+value+`"}}`)
	}
	f.setPolicy(Group, team, homeStatement("Allow", "team"), denyIf("not-team", "ldap:groups", team), denyIf("team", "ldap:groups", unrecorded))
	f.setPolicy(User, f.ann, homeStatement("Allow", "own"), denyIf("not-ann", "ldap:user", f.ann), denyIf("own", "ldap:username", "ann"))
	key, _ := f.credentials()
	f.moveAnn("uid=anna,"+ldaptest.People, f.staff, team, unrecorded)
	f.Move(team, "cn=a,"+ldaptest.Groups)
	f.Move(unrecorded, "cn=b,"+ldaptest.Groups)
	f.wait(2 * time.Minute)
	f.wantKey(key, "staff")
}

func TestDirectoryEntryWithReusedDNInheritsOnlyDeny(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		f, team := newMoveFixture(t, true)
		key, _ := f.credentials()
		former := f.record(User, "ann")
		f.Delete(f.ann)
		f.Delete(team)
		f.AddGroup("team", f.AddUser("ann"))
		f.wait(delay)
		i := f.wantSignIn("ann", "staff")
		f.wantKey(key, "")
		for effect, object := range map[string]string{"Allow": "own", "Deny": "staff"} {
			doc := `{"Statement":[` + homeStatement(effect, object, `"Principal":{"AWS":"`+former.ARN()+`"}`) + `]}`
			bucket := must[*policy.Policy](t)(policy.Compile([]byte(doc), policy.Rules{Kind: policy.Bucket, Bucket: "home", IDs: map[string]string{former.ARN(): former.ID}}))
			r := policy.Request{Action: policy.GetObject, Principal: i.Principal, Resource: policy.Resource{Bucket: "home", Key: object, BucketOwner: f.account}}
			if policy.Evaluate(&r, &policy.Policies{Identity: i.Policies, Bucket: bucket}).Allowed() {
				t.Errorf("access with a bucket policy's %s for the former user", effect)
			}
		}
		f.setPolicy(Group, team, homeStatement("Allow", "team"))
		f.wait(2 * time.Minute)
		replaced := f.store.state.Load().byID[former.ID].Name
		f.wantProblem("earlier user " + replaced)
		check(t, f.store.Delete(t.Context(), f.account, User, replaced, true))
		f.wantSignIn("ann", "team staff not-ann")
	}
}

func TestDirectoryUsersExchangeNames(t *testing.T) {
	f, team := newMoveFixture(t, true)
	key, _ := f.credentials()
	first, second := f.ann, "uid=bob,"+ldaptest.People
	f.setPolicy(User, second, homeStatement("Deny", "*"))
	bob := f.record(User, "bob").ID
	f.moveAnn(movedAnn)
	f.Move(second, first)
	f.moveAnn(second, f.staff, team)
	f.wait(time.Minute)
	f.wantKey(key, "own team staff")
	if f.wantProblem(""); f.record(User, "ann").ID != bob {
		t.Error("the name has not followed its entry")
	}
}

func TestDirectoryNameReusedElsewhereInheritsNothing(t *testing.T) {
	f, _ := newMoveFixture(t, true)
	f.Delete(f.ann)
	f.AddUser("ann")
	f.moveAnn(movedAnn, f.staff)
	f.wait(time.Minute)
	if f.wantSignIn("ann", "staff not-ann not-team").ID != f.record(User, "ann").ID {
		t.Error("the name refers to the former user")
	}
}

func TestDirectoryWithoutUUIDsKeepsDeny(t *testing.T) {
	f, team := newMoveFixture(t, false)
	key, _ := f.credentials()
	renamed := "cn=crew," + ldaptest.Groups
	f.Move(team, renamed)
	f.wantSignIn("ann", "own staff")
	f.moveAnn(movedAnn, f.staff, renamed)
	f.wantSignIn("ann", "staff")
	f.wait(time.Minute)
	f.wantKey(key, "")
	f.wantSignIn("ann", "staff")
	f.wantProblem(team)
	if c := must[*DirectoryCheck](t)(f.store.CheckDirectoryUser(t.Context(), "ann")); len(c.Restrictions) != 2 || !strings.Contains(fmt.Sprint(c.Warnings), "entryUUID") {
		t.Errorf("check: %+v", c)
	}
}

func TestDirectoryRecordWithOnlyADNKeepsDeny(t *testing.T) {
	f, _ := newMoveFixture(t, true)
	imported := "uid=bob,ou=sales," + ldaptest.People
	must[*Entity](t)(f.store.SaveDirectoryEntity(t.Context(), MissingDirectoryUser(f.account, imported)))
	f.setPolicy(User, imported, homeStatement("Allow", "own"), homeStatement("Deny", "not-*"))
	f.SetMembers(f.staff, "uid=bob,"+ldaptest.People)
	f.wantSignIn("bob", "staff")
}

func TestDirectoryMoveBeforeUpgradeRevivesOnlyDeny(t *testing.T) {
	for _, signedIn := range []bool{false, true} {
		f, team := newMoveFixture(t, true)
		key, _ := f.credentials()
		f.moveAnn("uid=ann," + ldaptest.Base)
		f.wait(time.Minute)
		if f.moveAnn(movedAnn, f.staff, team); signedIn {
			u := must[*ldap.User](t)(f.Directory().LookUpUser(t.Context(), "ann"))
			must[*Entity](t)(f.store.createEntity(t.Context(), Entity{Account: f.account, Name: DirectoryName(u.DN), LDAP: u}))
		}
		f.downgradeRecords()
		f.wait(2 * time.Minute)
		f.wantSignIn("ann", "team staff")
		f.wantKey(key, "")
		if f.wantProblem("earlier user"); f.record(User, "ann").LDAP.DN != movedAnn {
			t.Error("the name refers to the former record")
		}
	}
}

func TestDirectoryChangesWaitForTheUpgrade(t *testing.T) {
	f, team := newMoveFixture(t, true)
	key, _ := f.credentials()
	level := release.DirectoryUUIDs - 1
	f.store.cfg.Level = func() release.Level { return level }
	invalid := f.addInvalidGroup()
	f.wait(time.Minute)
	f.wantKey(key, "")
	f.Delete(invalid)
	renamed := "cn=crew," + ldaptest.Groups
	f.Move(team, renamed)
	f.wait(time.Minute)
	f.wantKey(key, "own staff")
	f.moveAnn(movedAnn, f.staff, renamed)
	wantCode(t, errOf(f.signIn("ann")), CodeInvalidInput)
	f.wait(time.Minute)
	f.wantKey(key, "")
	f.wantProblem("upgrade finish")
	level++
	f.wait(time.Minute)
	f.wantKey(key, "own team staff")
	f.wantProblem("")
}

// lateGroup starts the names of groups that slapd returns after staff and team.
const lateGroup = "unrelated"

// addInvalidGroup adds ann to a group whose DN is too long for ldap.Key.
func (f *directoryFixture) addInvalidGroup() string {
	dn := ldaptest.Groups
	for range 5 {
		dn = "ou=" + strings.Repeat("x", 200) + "," + dn
		f.Add(dn, "objectClass=organizationalUnit")
	}
	f.Add("cn=long,"+dn, "objectClass=groupOfNames", "member="+f.ann)
	return "cn=long," + dn
}

func TestDirectoryMembershipThatIsUnconfirmedOnlyDenies(t *testing.T) {
	for problem, start := range map[string]func(f *directoryFixture, team string) (stop func()){
		"invalid DN": func(f *directoryFixture, _ string) func() {
			dn := f.addInvalidGroup()
			return func() { f.Delete(dn) }
		},
		"size limit exceeded": func(f *directoryFixture, _ string) func() {
			for i := range ldaptest.SizeLimit {
				f.AddGroup(fmt.Sprint(lateGroup, i), f.ann)
			}
			return func() { f.Delete("cn=" + lateGroup + "0," + ldaptest.Groups) }
		},
		"lacks 1 of the groups": func(f *directoryFixture, team string) func() {
			f.Set(team, "description", "hidden")
			return func() { f.Set(team, "description") }
		},
	} {
		t.Run(problem, func(t *testing.T) {
			f, team := newMoveFixture(t, true)
			key, _ := f.credentials()
			stop := start(f, team)
			f.SetMembers(team)
			f.wait(2 * time.Minute)
			f.wantKey(key, "own staff")
			f.wantSignIn("ann", "own staff")
			f.wantProblem(problem)
			stop()
			f.wait(time.Minute)
			f.wantKey(key, "own staff not-team")
			f.wantProblem("")
		})
	}
}

func TestDirectoryGroupWithHiddenMembersKeepsItsDeny(t *testing.T) {
	f, team := newMoveFixture(t, true)
	key, _ := f.credentials()
	f.Set(team, "description", "private")
	f.wait(2 * time.Minute)
	f.wantKey(key, "own staff")
}

func TestDirectoryTruncationCannotHideNewDeny(t *testing.T) {
	f, _ := newMoveFixture(t, true)
	for i := range ldaptest.SizeLimit {
		f.AddGroup(fmt.Sprint(lateGroup, i), f.ann)
	}
	f.setPolicy(Group, f.AddGroup(lateGroup+"9", f.ann), homeStatement("Deny", "own"))
	f.wantSignIn("ann", "team staff")
}

func TestDirectoryWithoutGroupBaseGrantsNoGroups(t *testing.T) {
	f, _ := newMoveFixture(t, true)
	key, _ := f.credentials()
	wrong, cfg := f.newStore(t), f.Config()
	cfg.GroupBases = []string{"ou=typo," + ldaptest.Base}
	wrong.cfg.Directory = must[*ldap.Directory](t)(ldap.New(cfg))
	for range 5 {
		check(t, f.store.refreshDirectoryIfDue(t.Context()))
		f.advanceClock(time.Minute)
		check(t, wrong.refreshDirectoryIfDue(t.Context()))
		f.wantKey(key, "own team staff")
	}
	f.Set(ldaptest.Groups, "description", "hidden")
	f.wait(grouplessRefreshInterval)
	f.wantKey(key, "own")
	f.wantProblem("cannot search for groups")
}

func TestDirectoryFollowsObjectGUID(t *testing.T) {
	f := newDirectoryFixture(t)
	attributes := []string{"objectClass=extensibleObject", "objectGUID=\x00\xff*()\\0123456789", "userAccountControl=512"}
	f.Delete(f.ann)
	f.AddUser("ann", attributes...)
	_, state := f.credentials()
	f.moveAnn("uid=anna,"+ldaptest.People, f.staff)
	f.wait(time.Minute)
	f.SetMembers(f.staff, f.ann, f.AddUser("copy", attributes...))
	wantCode(t, errOf(f.signIn("copy")), CodeAccessDenied)
	if f.wantProblem(""); state() != "allowed" {
		t.Errorf("after the rename: %s", state())
	}
}

func TestDirectoryStatusAttributes(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	f.Set(f.ann, "objectClass", "inetOrgPerson", "extensibleObject")
	for attribute, value := range map[string]string{"krbPrincipalExpiration": "20200101000000Z", "ak-active": "FALSE", "shadowExpire": "1", "userAccountControl": "514"} {
		f.Set(f.ann, attribute, value)
		if f.wait(time.Minute); state() != "invalid" {
			t.Errorf("with %s: %s", attribute, state())
		}
		f.Set(f.ann, attribute)
		if f.wait(time.Minute); state() != "allowed" {
			t.Errorf("without %s: %s", attribute, state())
		}
	}
	f.Set(f.ann, "sAMAccountName", "ann")
	f.Set(f.ann, "userAccountControl", "512")
	f.Set(f.ann, "description", "opaque")
	f.wait(time.Minute)
	f.wantProblem("userAccountControl")
	for user, want := range map[string]string{"ann": "userAccountControl", "bob": "no account status"} {
		if c := must[*DirectoryCheck](t)(f.store.CheckDirectoryUser(t.Context(), user)); !strings.Contains(fmt.Sprint(c.Warnings), want) {
			t.Errorf("%s: %q", user, c.Warnings)
		}
	}
}

func TestDirectoryOutageIsLimited(t *testing.T) {
	f := newDirectoryFixture(t)
	_, state := f.credentials()
	isolated, cfg := f.newStore(t), f.Config()
	cfg.BindDN = "cn=typo," + ldaptest.Base
	isolated.cfg.Directory, isolated.cfg.MaxDirectoryOutage = must[*ldap.Directory](t)(ldap.New(cfg)), 2*time.Minute
	f.wait(5 * time.Minute)
	check(t, isolated.refreshDirectoryIfDue(t.Context()))
	f.Stop()
	f.wait(10 * time.Minute)
	restarted := f.newNode()
	restarted.cfg.MaxDirectoryOutage = 16 * time.Minute
	for _, want := range []string{"allowed", "invalid"} {
		f.advanceClock(5 * time.Minute)
		if check(t, restarted.refreshDirectoryIfDue(t.Context())); state() != want || !strings.Contains(fmt.Sprint(restarted.DirectoryProblems()), "--ldap-max-outage") {
			t.Errorf("%s, want %s; problems: %s", state(), want, restarted.DirectoryProblems())
		}
	}
	f.Start()
	if f.wait(time.Minute); state() != "allowed" {
		t.Errorf("after the outage: %s", state())
	}
	// Refreshes that finish, but always miss the user, do not extend the limit.
	f.store.cfg.MaxDirectoryOutage = 150 * time.Second
	for _, want := range []string{"allowed", "allowed", "invalid"} {
		previous := f.clock()
		f.advanceClock(time.Minute)
		if check(t, f.store.expireDirectoryUsers(t.Context(), []*Entity{f.record(User, "ann")}, previous, true)); state() != want {
			t.Errorf("after a missed refresh: %s, want %s", state(), want)
		}
	}
}

func TestDirectoryNameCannotSelectAnotherPrefix(t *testing.T) {
	f, _ := newMoveFixture(t, true)
	f.SetMembers(f.staff, f.ann, f.AddUser("ann/private"))
	for _, variable := range []string{"${ldap:username}", "${aws:username}"} {
		f.setPolicy(Group, f.staff, homeStatement("Allow", variable+"/*"))
		for _, name := range []string{"ann", "ann/private"} {
			i := sessionIdentityOf(t, f.store, must[Session](t)(f.signIn(name)))
			key, _, err := f.store.CreateKey(t.Context(), f.account, i.Name, nil, time.Time{})
			check(t, err)
			for _, i := range []*Identity{i, lookupIdentity(t, f.store, key.AccessKey)} {
				if got := i.canRead("ann/private/x"); got != (name == "ann") {
					t.Errorf("%s as %s: allowed is %v", variable, name, got)
				}
			}
		}
	}
}
