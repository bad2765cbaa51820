package main

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/cluster/jobs"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/telemetry"
	"holdfast/internal/testsupport/ldaptest"
	"holdfast/internal/testsupport/servertest"
)

// startWithDirectory starts a server whose directory has ann, a member of staff through a nested
// group, and bob. The members of staff may use their own prefix in the bucket "home".
func startWithDirectory(t *testing.T) (*ldaptest.Server, *servertest.Fixture, *servertest.Server) {
	d := ldaptest.New(t)
	f := servertest.New(t, 1, erasure.Scheme{})
	d.AddGroup("All Staff", d.AddGroup("team", d.AddUser("ann")))
	d.AddUser("bob")
	f.Config.LDAP, f.Config.Audit.Dir = d.Config(), filepath.Join(f.Dir, "audit")
	logger, err := telemetry.NewLogger(f.Log, "text", "debug")
	if err != nil {
		t.Fatal(err)
	}
	f.Config.Logger = logger
	r := f.Start(t)
	setAdminEnv(t, r)
	if err := r.MakeBucket(t.Context(), "home", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	r.CallIAM(t, "CreatePolicy", "PolicyName", "home", "PolicyDocument",
		servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home/${ldap:username}/*"}`))
	runAdminOK(t, "policy", "attach", "home", "--group", "ldap:CN=all  staff, OU=Groups, DC=example, DC=com")
	return d, f, r
}

func signInWithLDAP(t *testing.T, r *servertest.Server, name, password string, opts ...credentials.LDAPIdentityOpt) (sigv4.Credentials, error) {
	provider, err := credentials.NewLDAPIdentity("https://"+r.Address, name, password, opts...)
	if err != nil {
		t.Fatal(err)
	}
	v, err := provider.GetWithContext(&credentials.CredContext{Client: r.HTTP})
	return sigv4.Credentials{AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken}, err
}

func TestLDAPUserSignsInAndManagesOwnKeys(t *testing.T) {
	d, _, r := startWithDirectory(t)
	session, err := signInWithLDAP(t, r, "ANN", ldaptest.Password("ann"))
	if err != nil {
		t.Fatal(err)
	}
	callIAM := func(who sigv4.Credentials, form string, want int) string {
		t.Helper()
		code, text := r.SendRequest(t, who, "iam", "POST", "/", form, "Content-Type", "application/x-www-form-urlencoded")
		if code != want {
			t.Errorf("%s: %d %s; want %d", form, code, text, want)
		}
		return text
	}
	created := callIAM(session, "Action=CreateAccessKey", 200)
	key := sigv4.Credentials{AccessKey: servertest.XMLElement(created, "AccessKeyId"), SecretKey: servertest.XMLElement(created, "SecretAccessKey")}
	restricted, err := signInWithLDAP(t, r, "ann", ldaptest.Password("ann"),
		credentials.LDAPIdentityPolicyOpt(servertest.PolicyDocument(`{"Effect":"Allow","Action":["s3:GetObject","iam:*"],"Resource":"*"}`)))
	if err != nil {
		t.Fatal(err)
	}
	runAdminOK(t, "key", "create", "ldap:bob")
	callIAM(session, "Action=ListAccessKeys", 200)
	callIAM(session, "Action=CreateAccessKey&UserName=ldap:bob", 403)
	callIAM(session, "Action=ListUsers", 403)
	callIAM(session, "Action=AttachUserPolicy&UserName=ldap:ann&PolicyArn=arn:aws:iam::aws:policy/AmazonS3FullAccess", 403)
	callIAM(key, "Action=CreateAccessKey", 403)
	callIAM(restricted, "Action=CreateAccessKey", 403)
	r.CallIAM(t, "PutUserPolicy", "UserName", "ldap:ann", "PolicyName", "p", "PolicyDocument", servertest.PolicyDocument(`{"Effect":"Deny","Action":"iam:CreateAccessKey","Resource":"*"}`))
	callIAM(session, "Action=CreateAccessKey", 403)

	d.Hang() // requests must not wait for the directory
	for _, c := range []struct {
		who  sigv4.Credentials
		path string
		want int
	}{{session, "ann", 200}, {key, "ann", 200}, {session, "ANN", 403}, {key, "bob", 403}, {restricted, "ann", 403}} {
		if code, text := r.SendRequest(t, c.who, "s3", "PUT", "/home/"+c.path+"/x", "data"); code != c.want {
			t.Errorf("%s to %s: %d %s", c.who.AccessKey, c.path, code, text)
		}
	}
	runAdminOK(t, "policy", "detach", "home", "--group", "ldap:cn=All Staff,"+ldaptest.Groups)
	if code, _ := r.SendRequest(t, key, "s3", "GET", "/home/ann/x", ""); code != http.StatusForbidden {
		t.Errorf("after the policy was detached: %d", code)
	}
}

func TestDeletingLDAPUserEndsSessions(t *testing.T) {
	_, _, r := startWithDirectory(t)
	session, err := signInWithLDAP(t, r, "ann", ldaptest.Password("ann"))
	if err != nil {
		t.Fatal(err)
	}
	runAdminOK(t, "key", "create", "ldap:ann")
	runAdminOK(t, "policy", "attach", "readonly", "--user", "ldap:ann")
	runAdminOK(t, "user", "delete", "ldap:ann", "--force")
	if _, err := signInWithLDAP(t, r, "ann", ldaptest.Password("ann")); err != nil {
		t.Fatal(err)
	}
	if code, text := r.SendRequest(t, session, "s3", "PUT", "/home/ann/x", ""); !strings.Contains(text, "InvalidToken") {
		t.Errorf("the earlier session: %d %s", code, text)
	}
}

func TestLDAPCheckAndStatusNameTheCause(t *testing.T) {
	d, _, r := startWithDirectory(t)
	d.Disable(d.AddUser("eve\u202e"))
	wantCheck := func(user string, wantCode int, want string) {
		t.Helper()
		if code, out, errs := runAdmin(t, "ldap", "check", user); code != wantCode || !strings.Contains(out, want) || strings.Contains(out, "\u202e") {
			t.Errorf("%s: exit status %d, want %d and %q in:\n%s%s", user, code, wantCode, want, out, errs)
		}
	}
	wantCheck("ann", 0, "groups      cn=All Staff,"+ldaptest.Groups+"\n            cn=team,"+ldaptest.Groups+"\npolicies    home, from group ldap:cn=all staff,")
	wantCheck("ldap:ann", 0, "can sign in")
	wantCheck("ann", 0, "warning     the entry shows no account status")
	wantCheck("bob", 1, "No policy is attached")
	wantCheck("eve\u202e", 1, "the account is disabled")
	wantCheck("nobody", 1, "no unique user")
	if _, err := signInWithLDAP(t, r, "bob", ldaptest.Password("bob")); err == nil || !strings.Contains(err.Error(), "No policy") {
		t.Errorf("without a policy: %v", err)
	}
	if code, _, errs := runAdmin(t, "policy", "attach", "home", "--group", "ldap:cn=typo,"+ldaptest.Groups); code == 0 || !strings.Contains(errs, "no unique group") {
		t.Errorf("attach to a missing group: %d %s", code, errs)
	}
	d.Stop()
	if _, err := signInWithLDAP(t, r, "ann", ldaptest.Password("ann")); err == nil || !strings.Contains(err.Error(), "directory is unavailable") {
		t.Errorf("during an outage: %v", err)
	}
	servertest.Eventually(t, "a problem in the status", func() bool {
		_, out, _ := runAdmin(t, "status", "--json")
		return strings.Contains(out, "ldap-failing")
	})
	wantCheck("ann", 1, "FAILED: cannot connect")
}

func TestLDAPPasswordsAreNeverRecorded(t *testing.T) {
	d, f, r := startWithDirectory(t)
	const misplaced = "password-of-someone"
	query := "Action=AssumeRoleWithLDAPIdentity&Version=2011-06-15&LDAPUsername=ann&LDAPPassword=" + ldaptest.Password("ann")
	send := func(who sigv4.Credentials, method, target string, headers ...string) (int, string) {
		return r.SendRequest(t, who, "s3", method, target, "", headers...)
	}
	if code, text := send(sigv4.Credentials{}, "POST", "/?"+query); code != http.StatusOK {
		t.Fatalf("sign-in with a query string: %d %s", code, text)
	}
	_, wrongPassword := signInWithLDAP(t, r, "ann", misplaced)
	_, unknownUser := signInWithLDAP(t, r, misplaced, "ann")
	if wrongPassword == nil || unknownUser == nil || wrongPassword.Error() != unknownUser.Error() {
		t.Errorf("the errors differ: %v, %v", wrongPassword, unknownUser)
	}
	for _, target := range []string{"/?" + query + "%zz", "/home?" + query, "/home/x?" + query + "%22:%20" + misplaced, "/home/" + url.PathEscape("?"+query), "/-/admin/v1/status?" + query} {
		for _, method := range []string{"GET", "PUT", "POST"} {
			send(sigv4.Credentials{}, method, target, "Referer", "https://host/?"+query)
			send(servertest.Root, method, target)
		}
	}
	d.Stop()
	send(sigv4.Credentials{}, "POST", "/?"+query)

	bundle := filepath.Join(t.TempDir(), "bundle.zip")
	runAdminOK(t, "bundle", "--file", bundle, "--cpu-profile", "0")
	archive, err := zip.OpenReader(bundle)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	records := map[string]string{"trace": runAdminOK(t, "trace", "--since", "1h", "--json")}
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}
	records["log"] = f.Log.String()
	for name, files := range map[string]fs.FS{"bundle": archive, "audit": os.DirFS(f.Config.Audit.Dir)} {
		err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				var text []byte
				text, err = fs.ReadFile(files, path)
				records[name] += string(text)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range records {
		if i := strings.Index(text, "password-of-"); i >= 0 || text == "" {
			t.Errorf("the %s is empty or has a password after %q", name, text[max(0, i-200):max(0, i)])
		}
	}
	if dn := "uid=ann," + ldaptest.People; !strings.Contains(records["audit"], "user/ldap%3A"+dn) || !strings.Contains(records["audit"], `"LDAPUser":"`+dn) {
		t.Error("the audit log does not name the user of a successful and a failed sign-in")
	}
}

func TestPausedRebalanceLeavesOtherJobsActive(t *testing.T) {
	startWithDirectory(t)
	runAdminOK(t, "rebalance", "pause")
	servertest.Eventually(t, "the jobs are listed as idle", func() bool {
		var all []jobs.Status
		if err := json.Unmarshal([]byte(runAdminOK(t, "jobs", "--json")), &all); err != nil {
			t.Fatal(err)
		}
		want := map[string]jobs.State{"repair": jobs.Idle, "events": jobs.Idle, "ldap-refresh": jobs.Idle}
		for _, j := range all {
			if j.State == want[j.Name] && j.LastError == "" {
				delete(want, j.Name)
			}
		}
		return len(want) == 0
	})
}
