package main

import (
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/api/admin"
	"holdfast/erasure"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// deniedFixture is a server with an audit log, on which the commands run as a viewer.
type deniedFixture struct {
	*servertest.Server
	keys    map[string]sigv4.Credentials
	account string // the first account
}

func newDeniedFixture(t *testing.T) *deniedFixture {
	config := servertest.New(t, 1, erasure.Scheme{})
	config.Config.Audit.Dir = filepath.Join(config.Dir, "audit")
	f := &deniedFixture{Server: config.Start(t), keys: map[string]sigv4.Credentials{"root": servertest.Root, "anonymous": {}}}
	setAdminEnv(t, f.Server)
	lab, _ := createAccountClient(t, f.Server, "create", "lab")
	f.keys[lab.AccessKey] = sigv4.Credentials{AccessKey: lab.AccessKey, SecretKey: lab.SecretKey}
	for name, statement := range map[string]string{
		"ann":  `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`,
		"bob":  `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"},{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"open/*"}}}`,
		"vera": `{"Effect":"Deny","Action":"s3:DeleteBucket","Resource":"*"}`,
	} {
		f.keys[name] = f.CreateUser(t, name, servertest.PolicyDocument(statement))
	}
	f.account, _, _ = strings.Cut(strings.TrimPrefix(servertest.XMLElement(f.CallIAM(t, "CreateGroup", "GroupName", "staff"), "Arn"), "arn:aws:iam::"), ":")
	f.CallIAM(t, "AddUserToGroup", "GroupName", "staff", "UserName", "ann")
	// The user has an inline policy with the same name.
	f.CallIAM(t, "PutGroupPolicy", "GroupName", "staff", "PolicyName", "p", "PolicyDocument", servertest.PolicyDocument(
		`{"Effect":"Allow","Action":"s3:GetBucketLocation","Resource":"*"}`, `{"Sid":"NoPayroll","Effect":"Deny","Action":"s3:*Object","Resource":"arn:aws:s3:::photos/payroll"}`))
	for _, step := range [][]string{
		{"/photos", "", "X-Amz-Object-Ownership", "ObjectWriter"},
		{"/photos?publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicAcls>false</BlockPublicAcls></PublicAccessBlockConfiguration>"},
		{"/photos?acl", "", "X-Amz-Grant-Write", "id=" + lab.Canonical},
		{"/photos/payroll", "x"}, {"/photos/linked", "x"}, {"/photos/open/a", "x", "X-Amz-Acl", "public-read"}, {"/photos/tagged", "x", "X-Amz-Tagging", "class=secret"},
		{"/photos?policy", servertest.PolicyDocument(
			`{"Sid":"Tagged","Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*","Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"secret"}}}`,
			`{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/linked","Condition":{"StringNotEquals":{"aws:Referer":"canary"}}}`)},
	} {
		if code, text := f.SendRequest(t, servertest.Root, "s3", "PUT", step[0], step[1], step[2:]...); code >= 300 {
			t.Fatalf("%s: %d %s", step[0], code, text)
		}
	}
	for _, target := range []string{"/photos/theirs", "/labdata"} {
		if code, text := f.SendRequest(t, f.keys[lab.AccessKey], "s3", "PUT", target, ""); code != http.StatusOK {
			t.Fatalf("%s: %d %s", target, code, text)
		}
	}
	waitForAdministrators(t, f.Server)
	runAdminOK(t, "policy", "attach", policy.ClusterViewer, "--user", "vera")
	t.Setenv(secret.EnvUser, "")
	t.Setenv(secret.EnvPassword, "")
	t.Setenv("AWS_ACCESS_KEY_ID", f.keys["vera"].AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", f.keys["vera"].SecretKey)
	return f
}

func runAdminOK(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := runAdmin(t, args...)
	if code != 0 {
		t.Fatalf("%q: exit status %d: %s", args, code, errs)
	}
	return out
}

func checkContains(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("missing %q in:\n%s", w, text)
		}
	}
}

func TestSimulationAgreesWithRealRequests(t *testing.T) {
	slowtest.Integration(t)
	f := newDeniedFixture(t)
	requests := [][4]string{ // action, resource, method, target
		{"s3:ListBucket", "photos", "GET", "/photos"}, {"s3:ListBucket", "photos/open/", "GET", "/photos?prefix=open/"}, {"s3:ListBucket", "labdata", "GET", "/labdata"},
		{"s3:PutObject", "photos/new", "PUT", "/photos/new"}, {"s3:GetBucketPolicy", "photos", "GET", "/photos?policy"},
		{"s3:DeleteObjectVersion", "photos/none", "DELETE", "/photos/none?versionId=null"}, {"s3:DeleteObject", "photos/none", "DELETE", "/photos/none"},
	}
	for _, key := range []string{"payroll", "linked", "open/a", "tagged", "theirs"} {
		requests = append(requests, [4]string{"s3:GetObject", "photos/" + key, "GET", "/photos/" + key}, [4]string{"s3:GetObjectAcl", "photos/" + key, "GET", "/photos/" + key + "?acl"},
			[4]string{"s3:GetObjectVersion", "photos/" + key, "GET", "/photos/" + key + "?versionId=null"})
	}
	for user, key := range f.keys {
		for _, r := range requests {
			var result admin.SimulationResult
			if err := json.Unmarshal([]byte(runAdminOK(t, "policy", "simulate", "--json", "--user", user, "--action", r[0], "--resource", r[1])), &result); err != nil {
				t.Fatal(err)
			}
			if code, text := f.SendRequest(t, key, "s3", r[2], r[3], ""); result.Allowed != (code < 300) {
				t.Errorf("%s %v: simulated %+v, but got %d %s", user, r, result, code, text)
			}
		}
	}
}

func TestSimulateNamesDecidingStatement(t *testing.T) {
	newDeniedFixture(t)
	simulate := func(user, action, resource string, more ...string) string {
		t.Helper()
		return runAdminOK(t, append([]string{"policy", "simulate", "--user", user, "--action", action, "--resource", resource}, more...)...)
	}
	checkContains(t, simulate("ann", "getobject", "s3://photos/payroll"), "denied", "p, inline in group staff", "number 2, Sid NoPayroll", `"Effect":"Deny"`)
	checkContains(t, simulate("ann", "s3:PutObject", "arn:aws:s3:::photos/x"), "allowed", "p, inline in user ann")
	checkContains(t, simulate("bob", "s3:GetObject", "photos/tagged"), "the policy of bucket photos", "Sid Tagged")
	checkContains(t, simulate("bob", "s3:GetObject", "photos/absent"), "allowed", "403 instead of 404")
	checkContains(t, simulate("anonymous", "s3:GetObject", "photos/open/a"), "allowed", "ACL")
	checkContains(t, simulate("vera", "admin:ServerInfo", ""), "allowed", "ClusterViewer, attached to user vera")
	checkContains(t, simulate("ann", "kms:Decrypt", "backups"), "denied")
	checkContains(t, simulate("ann", "s3:GetObject", "photos/linked", "--context", "aws:Referer=canary"), "allowed")
	out := simulate("ann", "s3:GetObject", "photos/linked")
	if checkContains(t, out, "denied", "may depend on", "aws:Referer", "number 2"); strings.Contains(out, "canary") {
		t.Errorf("a viewer can read the expected Referer:\n%s", out)
	}
	for args, want := range map[string]string{
		"ann s3:HeadObject photos/a": "Specify the action s3:GetObject", "ann s3:GetObjekt photos/a": "not an S3 action", "ann s3:GetObject photos": "photos/KEY",
		"ann s3:GetObject nothing/a": "does not exist", "anne s3:GetObject photos/a": "No user", "ann s3:DeleteBucket photos/a": "applies to a bucket",
	} {
		a := strings.Fields(args)
		if code, _, errs := runAdmin(t, "policy", "simulate", "--user", a[0], "--action", a[1], "--resource", a[2]); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: %d %s, want %q", args, code, errs, want)
		}
	}
}

func TestSimulatePrincipalPolicy(t *testing.T) {
	f := newDeniedFixture(t)
	simulate := func(caller, source, resource string, more ...string) (int, string) {
		form := url.Values{"Action": {"SimulatePrincipalPolicy"}, "PolicySourceArn": {source}, "ActionNames.member.1": {"s3:GetObject"}, "ResourceArns.member.1": {resource}}
		for i := 0; i < len(more); i += 2 {
			form.Set(more[i], more[i+1])
		}
		return f.SendRequest(t, f.keys[caller], "iam", "POST", "/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	}
	ann, s3 := "arn:aws:iam::"+f.account+":user/ann", "arn:aws:s3:::"
	readsTag := servertest.PolicyDocument(`{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringLike":{"s3:ExistingObjectTag/class":"s*"}}}`)
	for _, c := range []struct {
		resource, decision, source string
		more                       []string
	}{
		{s3 + "photos/payroll", "explicitDeny", "group_staff_p", nil},
		{s3 + "photos/tagged", "explicitDeny", "ResourcePolicy", nil},
		{s3 + "photos/theirs", "implicitDeny", "", nil},
		{"*", "allowed", "user_ann_p", nil},
		{s3 + "labdata/a", "allowed", "user_ann_p", nil}, // the settings of other accounts are not revealed
		{s3 + "photos/tagged", "allowed", "user_ann_p", []string{"PolicyInputList.member.1", readsTag}},
		{s3 + "photos/a", "implicitDeny", "", []string{"PermissionsBoundaryPolicyInputList.member.1", readsTag}},
	} {
		if _, text := simulate("vera", ann, c.resource, c.more...); servertest.XMLElement(text, "EvalDecision") != c.decision || servertest.XMLElement(text, "SourcePolicyId") != c.source {
			t.Errorf("%+v: %s", c, text)
		}
	}
	if code, text := simulate("bob", ann, "*"); code != http.StatusForbidden {
		t.Errorf("without permission: %d %s", code, text)
	}
	if code, text := simulate("vera", "arn:aws:iam::123456789012:user/ann", "*"); code != http.StatusBadRequest {
		t.Errorf("another account: %d %s", code, text)
	}
}

func TestAuditNamesAdministratorAndMissingAction(t *testing.T) {
	f := newDeniedFixture(t)
	_, denial := f.SendRequest(t, f.keys["ann"], "s3", "GET", "/photos/payroll", "")
	f.SendRequest(t, f.keys["bob"], "s3", "GET", "/photos/absent", "")
	f.SendRequest(t, f.keys["bob"], "iam", "POST", "/", "Action=ListUsers", "Content-Type", "application/x-www-form-urlencoded")
	if code, _, errs := runAdmin(t, "scrub", "pause"); code == 0 || !strings.Contains(errs, policy.ClusterOperator) {
		t.Errorf("a viewer paused the scrub: %d %s", code, errs)
	}
	out := runAdminOK(t, "audit", "search", "--status", "4XX")
	if checkContains(t, out, "403 AccessDenied (s3:GetObject)", "(s3:ListBucket)", "(iam:ListUsers)", "(admin:Heal)", " vera ", " ms "); strings.Contains(out, "PutObject") {
		t.Errorf("--status shows successful requests:\n%s", out)
	}
	out = runAdminOK(t, "audit", "search", "--request-id", servertest.XMLElement(denial, "RequestId"))
	if strings.Count(out, " ms ") != 1 || !strings.Contains(out, "photos/payroll") {
		t.Errorf("--request-id:\n%s", out)
	}
	if code, _, errs := runAdmin(t, "audit", "search", "--status", "denied"); code == 0 || !strings.Contains(errs, "such as 403") {
		t.Errorf("invalid status: %d %s", code, errs)
	}
}

func TestAuditSearchFailsWithoutLog(t *testing.T) {
	setAdminEnv(t, servertest.New(t, 1, erasure.Scheme{}).Start(t))
	if code, _, errs := runAdmin(t, "audit", "search"); code == 0 || !strings.Contains(errs, "no node has an audit log") {
		t.Errorf("%d %s", code, errs)
	}
}
