package set

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/go-ldap/ldap/v3"
)

// The layout of the LDAP directory of a MinIO set. Every password in it is RootPassword.
const (
	BaseDN  = "dc=example,dc=com"
	People  = "ou=people," + BaseDN
	Groups  = "ou=groups," + BaseDN
	adminDN = "cn=admin," + BaseDN
)

// Slapd is the path of the LDAP server.
const Slapd = "/usr/sbin/slapd"

const slapdConfig = `include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix ` + BaseDN + `
rootdn ` + adminDN + `
rootpw ` + RootPassword + `
directory %q
dbnosync
`

// StartDirectory serves the entries in the file DirectoryName. They are loaded offline, so that they
// keep the UUIDs that the release has stored.
func (d *Deployment) StartDirectory(ctx context.Context) {
	config := filepath.Join(d.Dir, "slapd.conf")
	d.Fail(os.WriteFile(config, fmt.Appendf(nil, slapdConfig, d.Dir), 0o600))
	if out, err := exec.CommandContext(ctx, Slapd, "-T", "add", "-f", config, "-l", filepath.Join(d.Dir, DirectoryName)).CombinedOutput(); err != nil {
		d.Fail(fmt.Errorf("load the LDAP directory: %w: %s", err, out))
	}
	cmd := exec.CommandContext(ctx, Slapd, "-d", "0", "-f", config, "-h", "ldap://"+d.address("ldap"))
	if d.startProcess(cmd, "slapd") {
		d.cleanups = append(d.cleanups, func() {
			cmd.Process.Kill()
			cmd.Wait()
		})
	}
	d.retry(ctx, func() error { return d.withDirectory(func(*ldap.Conn) error { return nil }) })
}

func (d *Deployment) withDirectory(fn func(*ldap.Conn) error) error {
	conn, err := ldap.DialURL("ldap://" + d.address("ldap"))
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Bind(adminDN, RootPassword); err != nil {
		return err
	}
	return fn(conn)
}

// minioEnvironment returns the variables of the server of a MinIO set.
func (d *Deployment) minioEnvironment() []string {
	const prefix = "MINIO_IDENTITY_LDAP_"
	return []string{
		"HOME=" + d.Dir, "MINIO_ROOT_USER=" + RootUser, "MINIO_ROOT_PASSWORD=" + RootPassword, "MINIO_DEFAULT_BUCKETS=site:download",
		"MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK=http://" + d.address("offline webhook"),
		prefix + "SERVER_ADDR=" + d.address("ldap"), prefix + "SERVER_INSECURE=on",
		prefix + "LOOKUP_BIND_DN=" + adminDN, prefix + "LOOKUP_BIND_PASSWORD=" + RootPassword,
		prefix + "USER_DN_SEARCH_BASE_DN=" + People, prefix + "USER_DN_SEARCH_FILTER=(uid=%s)",
		prefix + "GROUP_SEARCH_BASE_DN=" + Groups, prefix + "GROUP_SEARCH_FILTER=(member=%d)", "HOLDFAST_LDAP_NESTED_GROUPS=true",
	}
}

// SignIn creates a session for a directory user.
func (c *Client) SignIn(ctx context.Context, user string) (Identity, error) {
	query := url.Values{"Action": {"AssumeRoleWithLDAPIdentity"}, "Version": {"2011-06-15"}, "LDAPUsername": {user}, "LDAPPassword": {RootPassword}}
	r, err := c.Do(ctx, Request{As: Anonymous, Method: "POST", Target: "/?" + query.Encode()})
	if err := responseError(r, err); err != nil {
		return Identity{}, fmt.Errorf("sign in as %s: %w", user, err)
	}
	var session struct {
		AccessKey string `xml:"AssumeRoleWithLDAPIdentityResult>Credentials>AccessKeyId"`
		SecretKey string `xml:"AssumeRoleWithLDAPIdentityResult>Credentials>SecretAccessKey"`
		Token     string `xml:"AssumeRoleWithLDAPIdentityResult>Credentials>SessionToken"`
	}
	err = xml.Unmarshal(r.Body, &session)
	return Identity(session), err
}

// checkDirectoryUsers checks that new sessions get the same responses as the stored keys of their
// users, and that a stored key follows a change in the directory.
func (d *Deployment) checkDirectoryUsers(ctx context.Context) {
	c := d.Client()
	for _, user := range []string{"ann", "ben"} {
		session, err := c.SignIn(ctx, user)
		d.Fail(err)
		key := d.Set.Identities[user]
		d.Set.Identities[user] = session
		d.verify(ctx, "with a session of "+user)
		d.Set.Identities[user] = key
	}
	leave, rejoin := ldap.NewModifyRequest("cn=Staff,"+Groups, nil), ldap.NewModifyRequest("cn=Staff,"+Groups, nil)
	leave.Delete("member", []string{"uid=ann," + People})
	rejoin.Add("member", []string{"uid=ann," + People})
	for _, step := range []struct {
		change *ldap.ModifyRequest
		status int
	}{{leave, http.StatusForbidden}, {rejoin, http.StatusOK}} {
		d.Fail(d.withDirectory(func(conn *ldap.Conn) error { return conn.Modify(step.change) }))
		_, err := c.SignIn(ctx, "ann") // refreshes the groups before the next periodic comparison
		d.Fail(err)
		d.Fail(c.Await(ctx, Request{As: "ann", Method: "GET", Target: "/home/ann/file"}, func(r *Response) bool { return r.Status == step.status }))
	}
}
