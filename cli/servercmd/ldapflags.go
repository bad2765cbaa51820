package servercmd

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/identity/ldap"
)

// ldapFlags holds the flags that configure sign-in with an LDAP directory.
type ldapFlags struct {
	ldap.Config
	userBases, groupBases string
}

func (l *ldapFlags) bind(f *pflag.FlagSet) {
	f.StringArrayVar(&l.URLs, "ldap-url", nil, "`URL` of an LDAP or Active Directory server whose users can sign in: ldaps://HOST, or ldap://HOST for StartTLS; repeatable")
	cmdline.PathVar(f, &l.CAFile, "ldap-ca", "", "PEM `file` with CA certificates to trust for --ldap-url, in addition to the system roots")
	cmdline.BoolVar(f, &l.Plaintext, "ldap-plaintext", false, "use ldap:// without StartTLS, which exposes passwords on the network")
	cmdline.BoolVar(f, &l.SkipVerify, "ldap-skip-verify", false, "accept any certificate from --ldap-url, which lets a false server collect passwords")
	f.StringVar(&l.BindDN, "ldap-bind-dn", "", "`DN` of the lookup account, which needs to read users and groups")
	cmdline.PathVar(f, &l.BindPasswordFile, "ldap-bind-password-file", "", "`file` with the password of --ldap-bind-dn, mode 0600 or 0640; a change needs no restart")
	f.StringVar(&l.userBases, "ldap-user-base", "", "`DN` below which to search for users; separate several with semicolons")
	f.StringVar(&l.UserFilter, "ldap-user-filter", "", "`filter` that finds a user, with %s for the user name, such as (sAMAccountName=%s)")
	f.StringVar(&l.groupBases, "ldap-group-base", "", "`DN` below which to search for groups; separate several with semicolons (default: users have no groups)")
	f.StringVar(&l.GroupFilter, "ldap-group-filter", "", "`filter` that finds a member's groups, with %d for its DN or %s for the user name, such as (member=%d)")
	cmdline.BoolVar(f, &l.NestedGroups, "ldap-nested-groups", true, "also apply the policies of the groups that contain a user's groups")
	cmdline.DurationVar(f, &l.MaxOutage, "ldap-max-outage", 24*time.Hour, "how long the sessions and keys of LDAP users keep working while the directory is unreachable; 0 means no limit")
	cmdline.BoolVar(f, &l.TypedNames, "ldap-typed-names", false, "let policies see a user name as it was typed, as in MinIO, instead of the directory's spelling")
}

// config returns the validated settings.
func (l *ldapFlags) config() (ldap.Config, error) {
	c := l.Config
	c.URLs, c.UserBases, c.GroupBases = cmdline.SplitCommaList(l.URLs...), splitDNs(l.userBases), splitDNs(l.groupBases)
	c.BindDN = strings.TrimSpace(c.BindDN)
	c.UserFilter, c.GroupFilter = parenthesize(c.UserFilter), parenthesize(c.GroupFilter)
	return c, c.Validate()
}

// splitDNs splits a list of DNs at each semicolon that is not escaped.
func splitDNs(list string) (dns []string) {
	for dn := range strings.SplitSeq(strings.NewReplacer(`\\`, `\5c`, `\;`, `\3b`).Replace(list), ";") {
		if dn = strings.TrimSpace(dn); dn != "" {
			dns = append(dns, dn)
		}
	}
	return dns
}

// parenthesize adds the outer parentheses of a filter, which ldapsearch does not require.
func parenthesize(filter string) string {
	if filter = strings.TrimSpace(filter); filter == "" || filter[0] == '(' {
		return filter
	}
	return "(" + filter + ")"
}
