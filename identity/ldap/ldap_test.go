package ldap

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
	"pgregory.net/rapid"

	"holdfast/internal/secret"
)

func TestKey(t *testing.T) {
	seen := map[string]string{}
	for _, same := range [][]string{
		{"cn=staff,dc=example", "CN=Staff, DC=Example ", `cn = st\61ff;dc=example`},
		{`cn=müller\, jörg,dc=x`, `CN=M\C3\9CLLER\2C JÖRG,DC=X`, "cn=mu\u0308ller\\, jo\u0308rg,dc=x"},
		{"cn=a+uid=b,dc=x", "UID=B + CN=A,dc=x"},
		{`cn=a\+uid=b,dc=x`},
		{`cn=a\,dc=x`},
		{"cn=a,dc=x"},
		{"cn=admins"}, {"cn=admİns"}, {"cn=admınş"}, {"cn=adminſ"}, {"cn=ａdmins"}, {`cn=admins\ `}, {`cn=admins\00`},
	} {
		want, err := Key(same[0])
		if err != nil || seen[strings.ToLower(want)] != "" {
			t.Errorf("Key(%q) = %q, %v; the same as for %q", same[0], want, err, seen[want])
		}
		seen[strings.ToLower(want)] = same[0]
		for _, dn := range same[1:] {
			if got, err := Key(dn); got != want {
				t.Errorf("Key(%q) = %q, %v; want %q", dn, got, err, want)
			}
		}
	}
	for _, dn := range []string{"", " ", "ann", "cn=", "cn=a,", "=a", `cn=\ff`, "c n=a", "cn=" + strings.Repeat("a", maxDN)} {
		if key, err := Key(dn); err == nil {
			t.Errorf("Key(%.20q) = %q", dn, key)
		}
	}
}

func checkKeyIsCanonical(t interface{ Fatalf(string, ...any) }, dn string) {
	key, err := Key(dn)
	if again, _ := Key(key); err == nil && (again != key || strings.ToLower(key) != key) {
		t.Fatalf("Key(%q) = %q, whose key is %q", dn, key, again)
	}
	if first, invalid := goldap.ParseDN(FirstRDN(key)); err == nil && (invalid != nil || len(first.RDNs) != 1) {
		t.Fatalf("FirstRDN(%q) = %q", key, FirstRDN(key))
	}
}

func TestKeyIsCanonical(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		checkKeyIsCanonical(t, "cn="+goldap.EscapeDN(rapid.StringN(1, 20, -1).Draw(t, "value"))+",dc=x")
	})
}

func FuzzKey(f *testing.F) {
	f.Add(`CN=M\C3\9Cller\, J+uid=#04024869,dc=x`)
	f.Fuzz(func(t *testing.T, dn string) { checkKeyIsCanonical(t, dn) })
}

// FuzzExpandFilter checks that no value changes the structure of a filter.
func FuzzExpandFilter(f *testing.F) {
	f.Add("*)(uid=*", `%s\`)
	f.Add("%d", "\x00é")
	f.Fuzz(func(t *testing.T, name, dn string) {
		p, err := goldap.CompileFilter(expandFilter("(&(a=%s)(b=%d))", name, dn))
		if err != nil || len(p.Children) != 2 {
			t.Fatalf("%q, %q: %v", name, dn, err)
		}
		for i, want := range []string{name, dn} {
			if c := p.Children[i]; c.Tag != goldap.FilterEqualityMatch || c.Children[1].Data.String() != want {
				t.Fatalf("%q is not compared literally", want)
			}
		}
	})
}

func TestValidate(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"<nil>":                        func(*Config) {},
		"--ldap-url is missing":        func(c *Config) { c.URLs = nil },
		"ldaps://HOST or":              func(c *Config) { c.URLs = []string{"dc1.example.com:636"} },
		"nothing else":                 func(c *Config) { c.URLs = []string{"ldaps://user:hunter2@dc1"} },
		"--ldap-max-outage":            func(c *Config) { c.MaxOutage = time.Minute },
		"--ldap-ca":                    func(c *Config) { c.CAFile = "/missing" },
		"--ldap-bind-dn is missing":    func(c *Config) { c.BindDN = "" },
		"-password-file is missing":    func(c *Config) { c.BindPassword = secret.Text{} },
		"--ldap-user-base is missing":  func(c *Config) { c.UserBases = nil },
		`"example.com" is not a DN`:    func(c *Config) { c.UserBases = []string{"example.com"} },
		"must compare an attribute":    func(c *Config) { c.UserFilter = "(objectClass=person)" },
		"without wildcards":            func(c *Config) { c.UserFilter = "(|(uid=%s)(cn=%s*))" },
		"check the parentheses":        func(c *Config) { c.UserFilter = "(&(uid=%s)" },
		"--ldap-group-base is missing": func(c *Config) { c.GroupFilter = "(member=%d)" },
		"must contain %d":              func(c *Config) { c.GroupBases, c.GroupFilter = c.UserBases, "(objectClass=group)" },
	} {
		c := Config{URLs: []string{"LDAPS://dc1/"}, BindDN: "lookup@example.com", BindPassword: secret.NewText("hunter2"), UserBases: []string{"dc=x"}, UserFilter: "(upn=%s@x)"}
		change(&c)
		if got := fmt.Sprint(c.Validate()); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestInactiveReason(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for attribute, want := range map[string]string{
		"userAccountControl=512": "", "userAccountControl=66050": "disabled", "userAccountControl=528": "",
		"accountExpires=0": "", "accountExpires=9223372036854775807": "", "accountExpires=134116992010000000": "", "accountExpires=134116991990000000": "expired",
		"pwdAccountLockedTime=000001010000Z": "disabled", "pwdAccountLockedTime=20251231235959Z": "",
		"pwdEndTime=20251231235959Z": "expired", "pwdEndTime=20260101000001Z": "", "nsaccountlock=TRUE": "disabled", "nsAccountLock=false": "",
		"krbPrincipalExpiration=20251231235959Z": "expired", "krbPrincipalExpiration=20260101000001Z": "", "krbPrincipalExpiration=19700101000000Z": "",
		"ak-active=false": "disabled", "ak-active=TRUE": "", "shadowExpire=20454": "expired", "shadowExpire=20455": "", "shadowExpire=0": "", "shadowExpire=-1": "",
	} {
		name, value, _ := strings.Cut(attribute, "=")
		if got := inactiveReason(goldap.NewEntry("cn=a", map[string][]string{name: {value}}), now); !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", attribute, got, want)
		}
	}
}

func TestLimiterCountsAddressesAndRecovers(t *testing.T) {
	l, now := newSignInLimiter(), time.Now()
	for i := range 100 {
		l.recordFailure(fmt.Sprintf("2001:db8::%x", i), fmt.Sprint("user", i), now)
	}
	if l.allows("2001:db8::ffff", "ann", now) || !l.allows("2001:db8::ffff", "ann", now.Add(time.Second)) {
		t.Error("the network is not limited to one failure per second")
	}
	for range 5 {
		l.recordFailure("192.0.2.1", "Bob", now)
	}
	if l.allows("192.0.2.2", "bob", now.Add(59*time.Second)) || !l.allows("192.0.2.2", "bob", now.Add(2*time.Minute)) {
		t.Error("the name is not limited to one failure per minute")
	}
}

func TestWaitingSignInsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Directory{signIns: newSignInLimiter()}
		for range maxConcurrentSignIns {
			d.signIns.running <- struct{}{}
		}
		waitTime := func() time.Duration {
			start := time.Now()
			if _, err := d.Authenticate(t.Context(), "192.0.2.1", "ann", "hunter2"); !errors.Is(err, errBusy) {
				t.Errorf("got %v, want %v", err, errBusy)
			}
			return time.Since(start)
		}
		for range 2 { // the second round needs the places that the first one released
			var wg sync.WaitGroup
			for range maxPendingSignIns {
				wg.Go(func() {
					if got := waitTime(); got != signInTimeout {
						t.Errorf("a sign-in within the limit waited for %s", got)
					}
				})
			}
			synctest.Wait()
			if got := waitTime(); got != 0 {
				t.Errorf("a sign-in above the limit waited for %s", got)
			}
			wg.Wait()
		}
	})
}
