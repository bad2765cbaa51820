package ldap

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"holdfast/internal/keyfile"
	"holdfast/internal/pki"
	"holdfast/internal/secret"
)

// Config describes a directory. The zero value disables LDAP.
type Config struct {
	// URLs lists servers that hold the same data. An ldap:// URL uses StartTLS unless Plaintext is
	// set.
	URLs      []string
	Plaintext bool
	// CAFile is a PEM file with certificates to trust in addition to the system roots.
	CAFile     string
	SkipVerify bool
	// BindDN is the name of the lookup account.
	BindDN string
	// BindPasswordFile holds the password of the lookup account. It is read for each connection, so
	// the password can change without a restart. If it is empty, BindPassword is used.
	BindPasswordFile string
	BindPassword     secret.Text
	// UserFilter finds a user below one of UserBases. %s stands for the user name.
	UserBases  []string
	UserFilter string
	// GroupFilter finds the groups of a member below GroupBases. %d stands for the member's DN, and
	// %s for the user name. If it is empty, users have no groups.
	GroupBases  []string
	GroupFilter string
	// NestedGroups makes a user a member of the groups that contain the user's groups.
	NestedGroups bool
	// TypedNames is the value of access.Config.TypedNames.
	TypedNames bool
	// MaxOutage is the value of access.Config.MaxDirectoryOutage.
	MaxOutage time.Duration
}

// minOutage is the lowest value of Config.MaxOutage. It exceeds the normal time between two refreshes.
const minOutage = 2 * time.Minute

// Enabled reports whether a directory is configured.
func (c *Config) Enabled() bool { return len(c.URLs) > 0 }

// Validate checks the settings and reads their files, but opens no connection. Its errors refer to
// the settings by their flag names.
func (c *Config) Validate() error {
	if !c.Enabled() {
		if c.BindDN+c.BindPasswordFile+c.UserFilter+c.GroupFilter+c.CAFile != "" || len(c.UserBases)+len(c.GroupBases) > 0 {
			return errors.New("--ldap-url is missing: it is required by the other --ldap-* flags")
		}
		return nil
	}
	_, serverErr := c.servers()
	_, filterErr := nameAssertions(c.UserFilter)
	_, passwordErr := c.bindPassword()
	errs := []error{serverErr, filterErr, passwordErr, validateBases("--ldap-user-base", c.UserBases)}
	if c.MaxOutage != 0 && c.MaxOutage < minOutage {
		errs = append(errs, fmt.Errorf("--ldap-max-outage must be at least %s, or 0 for no limit; got %s", minOutage, c.MaxOutage))
	}
	if c.BindDN == "" {
		errs = append(errs, errors.New("--ldap-bind-dn is missing: set it to the DN of an account that can read users and groups"))
	}
	if c.GroupFilter != "" || len(c.GroupBases) > 0 {
		errs = append(errs, validateBases("--ldap-group-base", c.GroupBases), validateGroupFilter(c.GroupFilter))
	}
	return errors.Join(errs...)
}

func (c *Config) bindPassword() (string, error) {
	if c.BindPasswordFile == "" {
		if c.BindPassword.IsZero() {
			return "", errors.New("--ldap-bind-password-file is missing: set it to a file with the password of --ldap-bind-dn")
		}
		return c.BindPassword.Reveal(), nil
	}
	password, err := keyfile.ReadLineAllowGroup(c.BindPasswordFile)
	if err != nil {
		return "", fmt.Errorf("--ldap-bind-password-file: %w", err)
	}
	return password, nil
}

// server describes how to connect to one server.
type server struct {
	url      string
	address  string
	tls      *tls.Config // nil for plain LDAP
	startTLS bool
}

func (c *Config) servers() (all []server, err error) {
	var roots *x509.CertPool // nil means the system roots
	if c.CAFile != "" {
		if roots, err = x509.SystemCertPool(); err != nil {
			roots = x509.NewCertPool()
		}
		if err := pki.AddCertificates(roots, c.CAFile); err != nil {
			return nil, fmt.Errorf("--ldap-ca: %w", err)
		}
	}
	for _, text := range c.URLs {
		u, err := url.Parse(text)
		// The error does not quote the URL, which might contain a password.
		if err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Hostname() == "" || u.User != nil || len(u.Path) > 1 || u.RawQuery != "" {
			return nil, errors.New("--ldap-url must be ldaps://HOST or ldap://HOST, with an optional port and nothing else")
		}
		port := "389"
		if u.Scheme == "ldaps" {
			port = "636"
		}
		s := server{address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))}
		s.url = u.Scheme + "://" + s.address
		if u.Scheme == "ldaps" || !c.Plaintext {
			s.startTLS = u.Scheme == "ldap"
			s.tls = &tls.Config{ServerName: u.Hostname(), RootCAs: roots, MinVersion: tls.VersionTLS12, InsecureSkipVerify: c.SkipVerify} //nolint:gosec // needs an explicit flag
		}
		all = append(all, s)
	}
	return all, nil
}

func validateBases(flag string, bases []string) error {
	if len(bases) == 0 {
		return fmt.Errorf("%s is missing: set it to the DN below which to search, such as dc=example,dc=com", flag)
	}
	for _, base := range bases {
		if _, err := Key(base); err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
	}
	return nil
}

// expandFilter replaces the placeholders of a filter with escaped values.
func expandFilter(filter, name, dn string) string {
	return strings.NewReplacer("%s", goldap.EscapeFilter(name), "%d", goldap.EscapeFilter(dn)).Replace(filter)
}

func validateGroupFilter(filter string) error {
	if !strings.Contains(filter, "%d") && !strings.Contains(filter, "%s") {
		return fmt.Errorf("--ldap-group-filter must contain %%d for the member's DN or %%s for the user name, as in (member=%%d); got %q", filter)
	}
	return validateFilterSyntax("--ldap-group-filter", filter)
}

func validateFilterSyntax(flag, filter string) error {
	if _, err := goldap.CompileFilter(expandFilter(filter, "name", "cn=name")); err != nil {
		return fmt.Errorf("%s is not a valid LDAP filter; check the parentheses in %q", flag, filter)
	}
	return nil
}

// nameAssertion is a part of the user filter of the form (attribute=prefix%ssuffix).
type nameAssertion struct{ attribute, prefix, suffix string }

var nameAssertionPattern = regexp.MustCompile(`\(([A-Za-z][A-Za-z0-9-]*)=([^()*\\%]*)%s([^()*\\%]*)\)`)

// nameAssertions returns the parts of a user filter that contain the user name. They determine the
// attributes from which a user's names are read.
func nameAssertions(filter string) (all []nameAssertion, err error) {
	for _, m := range nameAssertionPattern.FindAllStringSubmatch(filter, -1) {
		all = append(all, nameAssertion{m[1], m[2], m[3]})
	}
	if len(all) == 0 || len(all) != strings.Count(filter, "%s") || strings.Contains(filter, "%d") {
		return nil, fmt.Errorf("--ldap-user-filter must compare an attribute with %%s, without wildcards, as in (uid=%%s) or (sAMAccountName=%%s); got %q", filter)
	}
	return all, validateFilterSyntax("--ldap-user-filter", filter)
}

// name returns the user name for which the assertion matches an attribute value, or "".
func (a nameAssertion) name(value string) string {
	end := len(value) - len(a.suffix)
	if end <= len(a.prefix) || !strings.EqualFold(value[:len(a.prefix)], a.prefix) || !strings.EqualFold(value[end:], a.suffix) {
		return ""
	}
	return value[len(a.prefix):end]
}
