package ldap_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/ldap"
	"holdfast/internal/testsupport/ldaptest"
)

func open(t *testing.T, cfg ldap.Config) *ldap.Directory {
	t.Helper()
	d, err := ldap.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	d.SetTimes(time.Minute, 0)
	return d
}

func signIn(t *testing.T, d *ldap.Directory, name string) (*ldap.User, error) {
	return d.Authenticate(t.Context(), "192.0.2.1", name, ldaptest.Password(name))
}

func TestTransports(t *testing.T) {
	s := ldaptest.New(t)
	s.AddUser("ann")
	for name, c := range map[string]struct {
		url                     string
		plaintext, noCA, anyone bool
		want                    string
	}{
		"LDAPS":                         {url: "ldaps://" + s.TLSAddress},
		"StartTLS":                      {url: "ldap://" + s.Address},
		"plain":                         {url: "ldap://" + s.Address, plaintext: true, noCA: true},
		"unverified":                    {url: "ldaps://" + s.TLSAddress, noCA: true, anyone: true},
		"LDAPS with an unknown CA":      {url: "ldaps://" + s.TLSAddress, noCA: true, want: "unknown authority"},
		"StartTLS with an unknown CA":   {url: "ldap://" + s.Address, noCA: true, want: "unknown authority"},
		"plaintext does not apply here": {url: "ldaps://" + s.TLSAddress, plaintext: true, noCA: true, want: "unknown authority"},
		"LDAPS on the plain port":       {url: "ldaps://" + s.Address, want: "check the port"},
	} {
		cfg := s.Config()
		if cfg.URLs, cfg.Plaintext, cfg.SkipVerify = []string{c.url}, c.plaintext, c.anyone; c.noCA {
			cfg.CAFile = ""
		}
		if _, err := signIn(t, open(t, cfg), "ann"); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestAuthenticateRejectsAllFailuresAlike(t *testing.T) {
	s := ldaptest.New(t)
	s.AddUser("ann")
	s.Disable(s.AddUser("disabled"))
	s.AddUser("expired", "pwdEndTime=20200101000000Z")
	s.AddUser("twin1", "uid=twin1", "uid=twin")
	s.AddUser("twin2", "uid=twin2", "uid=twin")
	s.Add("uid=outsider,"+ldaptest.Base, "objectClass=account", "objectClass=simpleSecurityObject", "userPassword="+ldaptest.Password("outsider"))
	d, right := open(t, s.Config()), ldaptest.Password("ann")
	for _, c := range [][2]string{
		{"ann", "wrong"}, {"ann", ""}, {"ann", "\x00"}, {"nobody", right}, {"", right}, {"a*", right}, {"*", right}, {"ann)(uid=*", right},
		{`\61nn`, right}, {"ann\x00", right}, {"ａｎｎ", right}, {"uid=ann," + ldaptest.People, right}, {strings.Repeat("a", 1<<20), right},
		{"disabled", ldaptest.Password("disabled")}, {"expired", ldaptest.Password("expired")}, {"twin", ldaptest.Password("twin1")},
		{"outsider", ldaptest.Password("outsider")},
	} {
		if u, err := d.Authenticate(t.Context(), "192.0.2.1", c[0], c[1]); u != nil && u.Inactive == "" || err != ldap.ErrRejected { //nolint:errorlint // the errors must be identical
			t.Errorf("%.20q with %q: got %v, %v", c[0], c[1], u, err)
		}
	}
	if u, err := d.Authenticate(t.Context(), "192.0.2.1", " ANN\n", right); err != nil || u.Names[0] != "ann" || u.UUID == "" {
		t.Errorf("got %+v, %v", u, err)
	}
}

func TestSpecialCharactersInNames(t *testing.T) {
	s := ldaptest.New(t)
	for _, name := range []string{"Müller, Jörg (IT)", `a*b\c`, "%d%s", "#1+2", "日本"} {
		group := s.AddGroup(name, s.AddUser(name))
		d := open(t, s.Config())
		u, err := signIn(t, d, name)
		if err != nil || u.Names[0] != name || len(u.Groups) != 1 {
			t.Fatalf("%s: got %+v, %v", name, u, err)
		}
		if g, err := d.LookUpGroup(t.Context(), group); err != nil || g.Ref() != u.GroupRefs()[0] {
			t.Errorf("%s: group %+v, %v; want %q", name, g, err, u.Groups[0])
		}
		key, _ := ldap.Key(u.DN)
		if again, err := d.LookUpUser(t.Context(), key); err != nil || again.DN != u.DN || again.Inactive != "" {
			t.Errorf("%s: got %+v, %v by DN", name, again, err)
		}
	}
}

func TestFailedSignInsAreLimited(t *testing.T) {
	s := ldaptest.New(t)
	s.AddUser("ann")
	s.AddUser("bob")
	d := open(t, s.Config())
	for _, name := range []string{"ann", "nobody"} {
		var rejected int
		var mu sync.Mutex
		var all sync.WaitGroup
		for i := range 40 {
			all.Go(func() {
				_, err := d.Authenticate(t.Context(), fmt.Sprint("192.0.2.", i), []string{name, strings.ToUpper(name)}[i%2], "wrong")
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(err, ldap.ErrRejected) {
					rejected++
				}
			})
		}
		all.Wait()
		if _, err := signIn(t, d, name); rejected < 5 || rejected > 13 || !errors.Is(err, ldap.ErrThrottled) {
			t.Errorf("%s: %d guesses reached the directory, and the next got %v", name, rejected, err)
		}
	}
	for range 20 {
		if _, err := signIn(t, d, "bob"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGroups(t *testing.T) {
	s := ldaptest.New(t)
	ann := s.AddUser("ann", "mail=ann@example.com")
	team := s.AddGroup("team", ann)
	staff := s.AddGroup("staff", team)
	all := s.AddGroup("all", staff)
	s.SetMembers(team, ann, all) // a cycle
	s.AddGroup("other")
	s.Add("cn=posix,"+ldaptest.Groups, "objectClass=posixGroup", "gidNumber=1", "memberUid=ann")
	s.Add("cn=namesake,"+ldaptest.Groups, "objectClass=posixGroup", "gidNumber=2", "memberUid=team")
	cfg := s.Config()
	cfg.UserFilter, cfg.GroupFilter = "(|(uid=%s)(mail=%s))", "(|(member=%d)(memberUid=%s))"
	for nested, want := range map[bool][]string{true: {all, "cn=posix," + ldaptest.Groups, staff, team}, false: {"cn=posix," + ldaptest.Groups, team}} {
		cfg.NestedGroups = nested
		u, err := open(t, cfg).Authenticate(t.Context(), "", "Ann@example.com", ldaptest.Password("ann"))
		if err != nil || !slices.Equal(u.Groups, want) || u.Names[0] != "ann" {
			t.Errorf("nested %v: got %+v, %v", nested, u, err)
		}
	}
	for _, dn := range []string{ann, "cn=missing," + ldaptest.Groups, "cn=x,dc=elsewhere"} {
		if _, err := open(t, cfg).LookUpGroup(t.Context(), dn); !errors.Is(err, ldap.ErrNotFound) {
			t.Errorf("%s: got %v", dn, err)
		}
	}
}

func TestTruncatedGroupsAreIncomplete(t *testing.T) {
	s := ldaptest.New(t)
	ann, bob := s.AddUser("ann"), s.AddUser("bob")
	for i := range ldaptest.SizeLimit + 1 {
		s.AddGroup(fmt.Sprint("g", i), ann)
	}
	d := open(t, s.Config())
	if u, err := signIn(t, d, "ann"); err != nil || len(u.Groups) != ldaptest.SizeLimit || !strings.Contains(u.Incomplete, "size limit exceeded") {
		t.Errorf("got %+v, %v", u, err)
	}
	results, err := d.LookUpUsers(t.Context(), ldap.Ref{DN: ann}, ldap.Ref{DN: bob}, ldap.Ref{DN: "uid=gone," + ldaptest.People})
	if err != nil || results[0].User.Incomplete == "" || results[1].User.Incomplete != "" || results[2] != (ldap.Result{}) {
		t.Errorf("got %+v, %v", results, err)
	}
}

func TestFailover(t *testing.T) {
	down, hung, empty, good := ldaptest.New(t), ldaptest.New(t), ldaptest.New(t), ldaptest.New(t)
	good.AddUser("ann")
	down.Stop()
	hung.Hang()
	cfg := good.Config()
	cfg.SkipVerify = true
	cfg.URLs = []string{"ldap://" + down.Address, "ldap://" + hung.Address, "ldap://" + empty.Address, "ldap://" + good.Address}
	d := open(t, cfg)
	d.SetTimes(3*time.Second, 0)
	if _, err := signIn(t, d, "ann"); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"connection refused", "no response within", "finds no users", "<nil>"} {
		if got := fmt.Sprint(d.Status()[i].Err); !strings.Contains(got, want) {
			t.Errorf("server %d: got %q, want %q", i, got, want)
		}
	}
	good.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	d.SetTimes(time.Hour, 0)
	if _, err := d.LookUpUser(ctx, "ann"); err == nil || errors.Is(err, ldap.ErrEmpty) || errors.Is(err, ldap.ErrNotFound) {
		t.Errorf("without a server: %v", err)
	}
}

func TestLookupPasswordIsReloaded(t *testing.T) {
	s := ldaptest.New(t)
	s.AddUser("ann")
	d := open(t, s.Config())
	s.Set(ldaptest.LookupDN, "userPassword", "new")
	if _, err := signIn(t, d, "ann"); errors.Is(err, ldap.ErrRejected) || !strings.Contains(fmt.Sprint(err), "lookup account") {
		t.Errorf("with the old password: %v", err)
	}
	if err := os.WriteFile(s.PasswordFile, []byte("new\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := signIn(t, d, "ann"); err != nil {
		t.Error(err)
	}
}
