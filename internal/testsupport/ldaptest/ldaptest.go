// Package ldaptest runs OpenLDAP's slapd for tests.
package ldaptest

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"holdfast/identity/ldap"
	"holdfast/internal/pki"
	"holdfast/internal/testsupport/ports"
	"holdfast/internal/testsupport/slowtest"
)

// The entries that every Server has.
const (
	Base     = "dc=example,dc=com"
	People   = "ou=people," + Base
	Groups   = "ou=groups," + Base
	LookupDN = "cn=lookup," + Base
	// LookupPassword is the password of LookupDN.
	LookupPassword = "password-of-lookup"
	// SizeLimit is the number of entries after which the server truncates a result.
	SizeLimit = 8

	program = "/usr/sbin/slapd"
	adminDN = "cn=admin," + Base
)

// configuration is slapd.conf. Like Active Directory, the server accepts a bind with a DN and an empty
// password. An extensibleObject can have some attributes of other directories.
const configuration = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
attributetype ( 2.999.1 NAME 'objectGUID' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 2.999.2 NAME 'sAMAccountName' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 2.999.3 NAME 'userAccountControl' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 2.999.4 NAME 'krbPrincipalExpiration' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 2.999.5 NAME 'ak-active' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
allow bind_anon_dn
TLSCertificateFile %[1]s/certs/public.crt
TLSCertificateKeyFile %[1]s/certs/private.key
sizelimit %[2]d
database mdb
suffix "` + Base + `"
rootdn "` + adminDN + `"
rootpw admin
directory %[1]s
dbnosync
access to attrs=userPassword by anonymous auth
access to filter=(description=hidden) by * none
access to filter=(description=opaque) attrs=entryUUID,userAccountControl by * none
access to filter=(description=private) attrs=member by * none
access to * by users read by anonymous auth
overlay ppolicy
`

// Server is a running slapd. The lookup account cannot see entries with the description "hidden", nor
// the entryUUID and userAccountControl of entries with the description "opaque".
type Server struct {
	// Address serves plain LDAP and StartTLS, and TLSAddress serves LDAPS.
	Address, TLSAddress string
	// CAFile holds the CA certificate, and PasswordFile holds LookupPassword.
	CAFile, PasswordFile string

	t       testing.TB
	dir     string
	process *exec.Cmd
	admin   *goldap.Conn
}

// New starts a server that has no users or groups. It skips the test unless integration tests are
// enabled and slapd is installed.
func New(t testing.TB) *Server {
	t.Helper()
	slowtest.Integration(t)
	if _, err := os.Stat(program); err != nil && os.Getenv("CI_MUST_RUN") == "" {
		t.Skip("slapd is not installed")
	}
	s := &Server{t: t, dir: t.TempDir()}
	for _, address := range []*string{&s.Address, &s.TLSAddress} {
		reserved, release, err := ports.Reserve("127.0.0.1")
		s.check(err)
		t.Cleanup(release)
		*address = reserved
	}
	certs, err := pki.Open(pki.Config{Dir: filepath.Join(s.dir, "certs"), Secret: []byte(rand.Text() + rand.Text())[:32], Rand: rand.Reader, Now: time.Now})
	s.check(err)
	s.CAFile, s.PasswordFile = certs.CAPath(), filepath.Join(s.dir, "password")
	s.check(os.WriteFile(s.PasswordFile, []byte(LookupPassword+"\n"), 0o600))
	s.check(os.WriteFile(filepath.Join(s.dir, "slapd.conf"), fmt.Appendf(nil, configuration, s.dir, SizeLimit), 0o600))
	s.Start()
	t.Cleanup(s.Stop)
	s.Add(Base, "objectClass=dcObject", "objectClass=organization", "o=Example")
	s.Add(People, "objectClass=organizationalUnit")
	s.Add(Groups, "objectClass=organizationalUnit")
	s.Add(LookupDN, "objectClass=person", "sn=lookup", "userPassword="+LookupPassword)
	return s
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("slapd: %v", err)
	}
}

// Config returns settings that use LDAPS and resolve nested groups.
func (s *Server) Config() ldap.Config {
	return ldap.Config{
		URLs: []string{"ldaps://" + s.TLSAddress}, CAFile: s.CAFile, BindDN: LookupDN, BindPasswordFile: s.PasswordFile,
		UserBases: []string{People}, UserFilter: "(uid=%s)", GroupBases: []string{Groups}, GroupFilter: "(member=%d)", NestedGroups: true,
	}
}

// Directory returns a client with the settings of Config.
func (s *Server) Directory() *ldap.Directory {
	d, err := ldap.New(s.Config())
	s.check(err)
	return d
}

// Start starts the server again after Stop.
func (s *Server) Start() {
	s.t.Helper()
	s.process = exec.Command(program, "-d", "0", "-f", filepath.Join(s.dir, "slapd.conf"), "-h", "ldaps://"+s.TLSAddress+" ldap://"+s.Address)
	s.check(s.process.Start())
	var err error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if s.admin, err = goldap.DialURL("ldap://" + s.Address); err == nil {
			err = s.admin.Bind(adminDN, "admin")
			break
		}
	}
	s.check(err)
}

// Stop kills the server. It keeps the data.
func (s *Server) Stop() {
	if s.process != nil {
		_ = s.process.Process.Kill() // it may have exited
		_ = s.process.Wait()         // it reports the signal
		s.process = nil
	}
}

// Hang makes the server accept connections but never respond.
func (s *Server) Hang() { s.check(s.process.Process.Signal(syscall.SIGSTOP)) }

// Add adds an entry. Each attribute has the form NAME=VALUE.
func (s *Server) Add(dn string, attributes ...string) {
	s.t.Helper()
	values, r := map[string][]string{}, goldap.NewAddRequest(dn, nil)
	for _, a := range attributes {
		name, value, _ := strings.Cut(a, "=")
		values[name] = append(values[name], value)
	}
	for name := range values {
		r.Attribute(name, values[name])
	}
	s.check(s.admin.Add(r))
}

// Password returns the password of a user that AddUser has added.
func Password(name string) string { return "password-of-" + name }

// AddUser adds a user and returns its DN.
func (s *Server) AddUser(name string, attributes ...string) string {
	s.t.Helper()
	dn := "uid=" + goldap.EscapeDN(name) + "," + People
	s.Add(dn, append(attributes, "objectClass=inetOrgPerson", "cn="+name, "sn="+name, "userPassword="+Password(name))...)
	return dn
}

// AddGroup adds a group and returns its DN.
func (s *Server) AddGroup(name string, members ...string) string {
	s.t.Helper()
	dn := "cn=" + goldap.EscapeDN(name) + "," + Groups
	s.Add(dn, "objectClass=groupOfNames", "member="+adminDN)
	s.SetMembers(dn, members...)
	return dn
}

// SetMembers replaces the members of a group.
func (s *Server) SetMembers(group string, members ...string) {
	s.t.Helper()
	s.Set(group, "member", append(members, adminDN)...) // a group cannot be empty
}

// Set replaces the values of an attribute.
func (s *Server) Set(dn, attribute string, values ...string) {
	s.t.Helper()
	r := goldap.NewModifyRequest(dn, nil)
	r.Replace(attribute, values)
	s.check(s.admin.Modify(r))
}

// Disable locks a user's account permanently.
func (s *Server) Disable(dn string) { s.Set(dn, "pwdAccountLockedTime", "000001010000Z") }

// Enable reverses Disable.
func (s *Server) Enable(dn string) { s.Set(dn, "pwdAccountLockedTime") }

// Delete deletes an entry.
func (s *Server) Delete(dn string) {
	s.t.Helper()
	s.check(s.admin.Del(goldap.NewDelRequest(dn, nil)))
}

// Move changes the DN of an entry. It does not update the members of groups.
func (s *Server) Move(dn, newDN string) {
	s.t.Helper()
	rdn := ldap.FirstRDN(newDN)
	s.check(s.admin.ModifyDN(goldap.NewModifyDNRequest(dn, rdn, true, newDN[len(rdn)+1:])))
}
