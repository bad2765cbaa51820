package s3

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/api/s3/bucketconfig"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// awsRequiredActions lists the actions that each operation requires, according to the AWS Service
// Authorization Reference. Actions required by specific headers are tested separately.
var awsRequiredActions = map[string]string{
	"ListBuckets": "ListAllMyBuckets", "CreateBucket": "CreateBucket", "DeleteBucket": "DeleteBucket", "HeadBucket": "ListBucket",
	"ListObjects": "ListBucket", "ListObjectsV2": "ListBucket", "ListObjectVersions": "ListBucketVersions", "ListMultipartUploads": "ListBucketMultipartUploads",
	"GetBucketAcl": "GetBucketAcl", "PutBucketAcl": "PutBucketAcl",
	"GetBucketCors": "GetBucketCORS", "PutBucketCors": "PutBucketCORS", "DeleteBucketCors": "PutBucketCORS",
	"GetBucketEncryption": "GetEncryptionConfiguration", "PutBucketEncryption": "PutEncryptionConfiguration", "DeleteBucketEncryption": "PutEncryptionConfiguration",
	"GetBucketLifecycleConfiguration": "GetLifecycleConfiguration", "PutBucketLifecycleConfiguration": "PutLifecycleConfiguration", "DeleteBucketLifecycle": "PutLifecycleConfiguration",
	"GetBucketLocation":                "GetBucketLocation",
	"GetBucketAccelerateConfiguration": "GetAccelerateConfiguration", "GetBucketLogging": "GetBucketLogging", "GetBucketNotificationConfiguration": "GetBucketNotification", "GetBucketWebsite": "GetBucketWebsite",
	"GetBucketOwnershipControls": "GetBucketOwnershipControls", "PutBucketOwnershipControls": "PutBucketOwnershipControls", "DeleteBucketOwnershipControls": "PutBucketOwnershipControls",
	"GetBucketPolicy": "GetBucketPolicy", "PutBucketPolicy": "PutBucketPolicy", "DeleteBucketPolicy": "DeleteBucketPolicy", "GetBucketPolicyStatus": "GetBucketPolicyStatus",
	"PutBucketLogging": "PutBucketLogging", "PutBucketNotificationConfiguration": "PutBucketNotification",
	"GetBucketReplication": "GetReplicationConfiguration", "PutBucketReplication": "PutReplicationConfiguration", "DeleteBucketReplication": "PutReplicationConfiguration",
	"GetBucketRequestPayment": "GetBucketRequestPayment", "PutBucketRequestPayment": "PutBucketRequestPayment",
	"GetBucketTagging": "GetBucketTagging", "PutBucketTagging": "PutBucketTagging", "DeleteBucketTagging": "PutBucketTagging",
	"GetBucketVersioning": "GetBucketVersioning", "PutBucketVersioning": "PutBucketVersioning",
	"GetObjectLockConfiguration": "GetBucketObjectLockConfiguration", "PutObjectLockConfiguration": "PutBucketObjectLockConfiguration",
	"GetPublicAccessBlock": "GetBucketPublicAccessBlock", "PutPublicAccessBlock": "PutBucketPublicAccessBlock", "DeletePublicAccessBlock": "PutBucketPublicAccessBlock",

	"GetObject": "GetObject", "HeadObject": "GetObject", "GetObjectAttributes": "GetObject GetObjectAttributes",
	"GetObjectAcl": "GetObjectAcl", "PutObjectAcl": "PutObjectAcl",
	"GetObjectTagging": "GetObjectTagging", "PutObjectTagging": "PutObjectTagging", "DeleteObjectTagging": "DeleteObjectTagging",
	"GetObjectLegalHold": "GetObjectLegalHold", "PutObjectLegalHold": "PutObjectLegalHold",
	"GetObjectRetention": "GetObjectRetention", "PutObjectRetention": "PutObjectRetention",
	"PutObject": "PutObject", "PostObject": "PutObject", "CopyObject": "GetObject PutObject", "DeleteObject": "DeleteObject", "DeleteObjects": "DeleteObject",
	"CreateMultipartUpload": "PutObject", "UploadPart": "PutObject", "UploadPartCopy": "GetObject PutObject", "CompleteMultipartUpload": "PutObject",
	"AbortMultipartUpload": "AbortMultipartUpload", "ListParts": "ListMultipartUploadParts", "UpdateObjectEncryption": "UpdateObjectEncryption",

	// Holdfast's extensions
	"RegisterCustomerKey": "ManageCustomerKeys", "RetireCustomerKey": "ManageCustomerKeys", "EnforceCustomerKeys": "ManageCustomerKeys",
	"ReactivateCustomerKey": "ManageCustomerKeys", "RemoveCustomerKey": "ManageCustomerKeys",
	"ListCustomerKeys": "GetEncryptionConfiguration", "ListCustomerKeyVersions": "ListBucketVersions", "ListCustomerKeyUploads": "ListBucketMultipartUploads",
}

// userWithPolicy returns a user in the root account that has the given policy, or no policy if
// document is empty.
func userWithPolicy(t testing.TB, document string) *access.Identity {
	t.Helper()
	who := &access.Identity{Account: rootAccount, Principal: policy.Principal{
		Type: policy.User, Account: rootAccount.ID, CanonicalID: rootAccount.Canonical, ARN: access.ARN(rootAccount.ID, "user", "/", "ann"), Name: "ann", ID: "AIDAANN"}}
	if document != "" {
		p, err := policy.Compile([]byte(document), policy.Rules{Kind: policy.Identity})
		if err != nil {
			t.Fatalf("%s: %v", document, err)
		}
		who.Policies = []*policy.Policy{p}
	}
	return who
}

// allowPolicy returns a policy with one Allow statement for all resources. field is "Action" or
// "NotAction".
func allowPolicy(field string, actions ...string) string {
	for i, a := range actions {
		actions[i] = `"s3:` + a + `"`
	}
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","%s":[%s],"Resource":"*"}]}`, field, strings.Join(actions, ","))
}

// withOtherIdentity returns an option that assigns the access key AKIAOTHER to identity.
func withOtherIdentity(identity *access.Identity) func(*Config) {
	return func(c *Config) {
		c.Credentials = func(ctx context.Context, key string) (sigv4.Credentials, bool, error) {
			if key == otherCredentials.AccessKey {
				out := otherCredentials
				out.Who = identity
				return out, true, nil
			}
			return lookupTestCredentials(ctx, key)
		}
	}
}

var otherCredentials = sigv4.Credentials{AccessKey: "AKIAOTHER", SecretKey: "the secret of the other one"}

// doAs sends a request signed with c, or an anonymous request if c is nil.
func (ts *testServer) doAs(c *sigv4.Credentials, method, target, body string, pairs ...string) reply {
	ts.t.Helper()
	r := ts.request(method, target, body, pairs...)
	if c != nil {
		sigv4.Sign(r, *c, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	}
	return ts.send(r)
}

// tryRoute sends a sample request for rt to a new server on which AKIAOTHER belongs to identity,
// and reports whether it was denied. For DeleteObjects the denial is inside a 200 response.
func tryRoute(t *testing.T, rt route, identity *access.Identity, c *sigv4.Credentials) (denied bool, got reply) {
	t.Helper()
	b := newTestServer(t, withOtherIdentity(identity)).createDocsBucket("some/key", "source")
	b.resetCalls()
	target, header := sampleRequest(rt)
	var pairs []string
	for k := range header {
		pairs = append(pairs, k, header.Get(k))
	}
	body := ""
	if rt.op == "DeleteObjects" {
		body = "<Delete><Object><Key>some/key</Key></Object></Delete>"
		pairs = append(pairs, "Content-Md5", md5Of(body))
	}
	got = b.doAs(c, rt.method, target, body, pairs...)
	if rt.op == "DeleteObjects" && got.StatusCode == 200 {
		return strings.Contains(got.body, "<Code>AccessDenied</Code>"), got
	}
	denied = got.StatusCode == 403
	for _, call := range b.engineCalls() {
		if denied && call != "Stat" { // authorization may look up the object
			t.Errorf("%s is refused and calls %s", rt.op, call)
		}
	}
	return denied, got
}

// Each operation is tried without credentials, with a wrong signature, with no permissions, with
// all but one required action, and with exactly the required actions.
func TestEveryOperationIsAuthorized(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, rt := range routes() {
		seen[rt.op] = true
		if rt.run == nil || rt.public {
			continue
		}
		actions := strings.Fields(awsRequiredActions[rt.op])
		if len(actions) == 0 {
			t.Errorf("%s is not in the table of this test", rt.op)
			continue
		}
		wrong := otherCredentials
		wrong.SecretKey = "a wrong one"
		may := userWithPolicy(t, allowPolicy("Action", actions...))
		for name, row := range map[string]struct {
			who *access.Identity
			c   *sigv4.Credentials
		}{
			"no credentials":  {may, nil},
			"wrong signature": {may, &wrong},
			"no policy":       {userWithPolicy(t, ""), &otherCredentials},
			"another account": {rootIdentity(otherAccount), &otherCredentials},
		} {
			if rt.op == "ListBuckets" && name == "another account" || rt.op == opCreateBucket && name == "another account" {
				continue // every account can list and create its own buckets
			}
			if refused, got := tryRoute(t, rt, row.who, row.c); !refused {
				t.Errorf("%s, %s: got %d %s", rt.op, name, got.StatusCode, got.body)
			}
		}
		for i := range actions {
			if rt.op == "ListBuckets" {
				break // without this permission, it returns a filtered list
			}
			if refused, got := tryRoute(t, rt, userWithPolicy(t, allowPolicy("NotAction", strings.Fields(awsRequiredActions[rt.op])[i])), &otherCredentials); !refused {
				t.Errorf("%s, all but one: got %d %s", rt.op, got.StatusCode, got.body)
			}
		}
		rootOnly := rt.op == "ReactivateCustomerKey" || rt.op == "RemoveCustomerKey"
		if refused, got := tryRoute(t, rt, may, &otherCredentials); refused != rootOnly {
			t.Errorf("%s, allowed: got %d %s", rt.op, got.StatusCode, got.body)
		}
	}
	for op := range awsRequiredActions {
		if !seen[op] {
			t.Errorf("%s has no route", op)
		}
	}
}

// Unimplemented operations return 403 to anonymous callers instead of 501.
func TestUnimplementedOperationsDenyAnonymous(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for _, rt := range routes() {
		if rt.run != nil {
			continue
		}
		target, _ := sampleRequest(rt)
		if got := b.doAs(nil, rt.method, target, ""); got.StatusCode != 403 {
			t.Errorf("%s: got %d", rt.op, got.StatusCode)
		}
	}
}

func TestWriteHeadersRequirePermissions(t *testing.T) {
	for _, row := range []struct{ header, value, action string }{
		{"x-amz-tagging", "a=1", "PutObjectTagging"},
		{"x-amz-acl", "public-read", "PutObjectAcl"},
		{"x-amz-object-lock-legal-hold", "ON", "PutObjectLegalHold"},
		{"x-amz-object-lock-mode", "GOVERNANCE", "PutObjectRetention"},
	} {
		pairs := []string{row.header, row.value}
		if row.action == "PutObjectRetention" {
			pairs = append(pairs, "x-amz-object-lock-retain-until-date", testTime.AddDate(0, 0, 9).Format("2006-01-02T15:04:05Z"))
		}
		for _, op := range []struct{ method, target string }{{"PUT", "/docs/k"}, {"POST", "/docs/k?uploads"}} {
			for may, document := range map[bool]string{false: allowPolicy("Action", "PutObject"), true: allowPolicy("Action", "PutObject", row.action)} {
				b := newTestServer(t, withOtherIdentity(userWithPolicy(t, document)))
				b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-bucket-object-lock-enabled", "true"))
				if got := b.doAs(&otherCredentials, op.method, op.target, "", pairs...); got.StatusCode == 403 == may {
					t.Errorf("%s %s with %s, allowed %v: got %d %s", op.method, op.target, row.header, may, got.StatusCode, got.body)
				}
			}
		}
	}
}

// docsBucketPolicy returns a bucket policy with one statement that covers the bucket "docs" and its
// objects.
func docsBucketPolicy(effect, principal, action string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"%s","Principal":%s,"Action":"%s","Resource":["arn:aws:s3:::docs","arn:aws:s3:::docs/*"]}]}`, effect, principal, action)
}

const (
	anyPrincipal = `"*"`
	allS3Actions = "s3:*"
)

func TestBucketPolicyControlsAccess(t *testing.T) {
	alt := `{"AWS":"` + access.RootARN(otherAccount.ID) + `"}`
	for _, row := range []struct {
		name, document         string
		anonymous, other, root int // expected status of a GET
	}{
		{"none", "", 403, 403, 200},
		{"everybody", docsBucketPolicy("Allow", anyPrincipal, "s3:GetObject"), 200, 200, 200},
		{"the other account", docsBucketPolicy("Allow", alt, "s3:Get*"), 403, 200, 200},
		{"something else", docsBucketPolicy("Allow", anyPrincipal, "s3:PutObject"), 403, 403, 200},
		{"a denial binds the owner", docsBucketPolicy("Deny", anyPrincipal, allS3Actions), 403, 403, 403},
	} {
		b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket("k")
		if row.document != "" {
			b.wantStatus(204, b.do("PUT", "/docs?policy", row.document))
		}
		for who, got := range map[string][2]int{
			"nobody": {b.doAs(nil, "GET", "/docs/k", "").StatusCode, row.anonymous},
			"other":  {b.doAs(&otherCredentials, "GET", "/docs/k", "").StatusCode, row.other},
			"root":   {b.do("GET", "/docs/k", "").StatusCode, row.root},
		} {
			if got[0] != got[1] {
				t.Errorf("%s: %s gets %d, want %d", row.name, who, got[0], got[1])
			}
		}
		// The owner's root user can always delete the policy.
		b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
		b.wantStatus(200, b.do("GET", "/docs/k", ""))
	}
}

// A principal ARN without an account ID refers to the bucket owner's account.
func TestPrincipalDefaultsToOwnerAccount(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, ""))).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"arn:aws:iam:::user/ann"}`, "s3:GetObject")))
	b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
	b.wantStatus(200, b.do("GET", "/docs/k", ""))
	b.wantStatus(403, b.doAs(nil, "GET", "/docs/k", ""))
}

func TestRoleSessionAsPrincipal(t *testing.T) {
	who := userWithPolicy(t, "")
	who.Type, who.ID, who.ARN, who.SessionARN = policy.AssumedRole, "AROAR:s", access.ARN(rootAccount.ID, "role", "/", "r"), "arn:aws:sts::"+rootAccount.ID+":assumed-role/r/s"
	b := newTestServer(t, withOtherIdentity(who)).createDocsBucket("k")
	for arn, status := range map[string]int{who.SessionARN: 200, who.SessionARN + "2": 403} {
		b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"`+arn+`"}`, "s3:GetObject")))
		b.wantStatus(status, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
	}
	b.wantError(400, "MalformedPolicy", b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"arn:aws:sts::999999999999:assumed-role/r/s"}`, "s3:GetObject")))
}

func TestPublicAccessBlocks(t *testing.T) {
	block := func(name string) string {
		return "<PublicAccessBlockConfiguration><" + name + ">true</" + name + "></PublicAccessBlockConfiguration>"
	}
	public := docsBucketPolicy("Allow", anyPrincipal, "s3:GetObject")
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", public))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", ""))
	b.wantStatus(200, b.do("PUT", "/docs?publicAccessBlock", block("RestrictPublicBuckets")))
	b.wantError(403, "AccessDenied", b.doAs(nil, "GET", "/docs/k", ""))
	b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, "GET", "/docs/k", ""))
	b.wantStatus(200, b.do("GET", "/docs/k", ""))
	b.wantStatus(200, b.do("PUT", "/docs?publicAccessBlock", block("BlockPublicPolicy")))
	b.wantError(403, "AccessDenied", b.do("PUT", "/docs?policy", public))
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"`+otherAccount.ID+`"}`, "s3:GetObject")))

	b = newTestServer(t, withOtherIdentity(rootIdentity(otherAccount)))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "k", "x-amz-acl", "public-read"))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", ""))
	b.wantStatus(200, b.do("PUT", "/docs?publicAccessBlock", block("IgnorePublicAcls")))
	b.wantError(403, "AccessDenied", b.doAs(nil, "GET", "/docs/k", ""))
	b.wantStatus(200, b.do("PUT", "/docs?publicAccessBlock", block("BlockPublicAcls")))
	b.wantError(403, "AccessDenied", b.do("PUT", "/docs/l", "l", "x-amz-acl", "public-read"))
	b.wantError(403, "AccessDenied", b.do("PUT", "/docs?acl", "", "x-amz-acl", "public-read"))
}

func TestACLsApplyOnlyWhenEnabled(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount)))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read-write"))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/theirs", "theirs"))
	b.wantError(403, "AccessDenied", b.do("GET", "/docs/theirs", "")) // the writer owns it
	b.wantStatus(200, b.do("GET", "/docs/theirs?tagging", ""))        // but the bucket owner controls its tags
	b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, "GET", "/docs/theirs?tagging", ""))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs", ""))
	b.wantStatus(200, b.doAs(nil, "PUT", "/docs/nobodys", "x"))
	b.wantStatus(200, b.do("PUT", "/docs/open", "open", "x-amz-acl", "public-read"))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/open", ""))
	b.wantError(403, "AccessDenied", b.doAs(nil, "GET", "/docs/open?acl", ""))
	b.wantStatus(200, b.do("PUT", "/docs?acl", "", "x-amz-acl", "private"))
	b.wantStatus(200, b.do("PUT", "/docs?ownershipControls", `<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>`))
	b.wantStatus(200, b.do("GET", "/docs/theirs", ""))
	b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, "GET", "/docs/theirs", ""))
	b.wantError(403, "AccessDenied", b.doAs(nil, "GET", "/docs/open", ""))
	b.wantError(400, "AccessControlListNotSupported", b.do("PUT", "/docs/open?acl", "", "x-amz-acl", "private"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "k", "x-amz-acl", "private")) // accepted because it is a no-op
}

func TestACLShowsCurrentAccountNames(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read"))
	info := b.engine.buckets["docs"]
	info.Documents[bucketconfig.SettingACL] = bytes.ReplaceAll(info.Documents[bucketconfig.SettingACL], []byte(">root<"), []byte(">before<"))
	if got := b.wantStatus(200, b.do("GET", "/docs?acl", "")); strings.Contains(got.body, "before") || strings.Count(got.body, "<DisplayName>root<") != 2 {
		t.Error(got.body)
	}
}

// A caller without s3:ListBucket cannot detect missing keys.
func TestAttack_A16_NotFoundRequiresListBucket(t *testing.T) {
	for may, document := range map[bool]string{false: allowPolicy("Action", "GetObject"), true: allowPolicy("Action", "GetObject", "ListBucket")} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, document))).createDocsBucket("there")
		b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/there", ""))
		for _, method := range []string{"GET", "HEAD"} {
			if got := b.doAs(&otherCredentials, method, "/docs/nowhere", "").StatusCode; got != map[bool]int{false: 403, true: 404}[may] {
				t.Errorf("%s by one who may list %v: got %d", method, may, got)
			}
		}
	}
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket()
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],`+
		`"Resource":["arn:aws:s3:::docs","arn:aws:s3:::docs/*"],"Condition":{"StringLikeIfExists":{"s3:prefix":"public/*"}}}]}`))
	b.wantStatus(404, b.doAs(&otherCredentials, "GET", "/docs/public/x", ""))
	b.wantStatus(403, b.doAs(&otherCredentials, "GET", "/docs/private/x", ""))
}

// The source of a copy is authorized for the exact key and version that are read.
func TestAttack_A6_CopyRequiresSourcePermission(t *testing.T) {
	write := allowPolicy("Action", "PutObject")
	read := allowPolicy("Action", "PutObject", "GetObject")
	for _, row := range []struct {
		document, source string
		status           int
	}{
		{write, "docs/source", 403},
		{read, "docs/source", 200},
		{read, "docs/source?versionId=null", 403},
		{allowPolicy("Action", "PutObject", "GetObjectVersion"), "docs/source", 403},
		{read, "docs/nowhere", 403},
	} {
		for _, target := range []string{"/docs/copy", "/docs/copy?uploadId=1&partNumber=1"} {
			b := newTestServer(t, withOtherIdentity(userWithPolicy(t, row.document))).createDocsBucket("source")
			got := b.doAs(&otherCredentials, "PUT", target, "", "x-amz-copy-source", row.source)
			if strings.HasSuffix(row.source, "nowhere") && got.code() == "NoSuchUpload" {
				continue // the upload is checked first, which reveals nothing about the source
			}
			if (got.StatusCode == 403) != (row.status == 403) {
				t.Errorf("%s to %s with %s: got %d %s", row.source, target, row.document, got.StatusCode, got.body)
			}
		}
	}
}

// A19: the bypass header has no effect unless the caller has s3:BypassGovernanceRetention.
func TestAttack_A19_BypassRequiresPermission(t *testing.T) {
	const bypass = "x-amz-bypass-governance-retention"
	for _, row := range []struct {
		document string
		header   string
		want     bool
	}{
		{allowPolicy("Action", "DeleteObject", "DeleteObjectVersion"), "true", false},
		{allowPolicy("Action", "DeleteObject", "DeleteObjectVersion", "BypassGovernanceRetention"), "", false},
		{allowPolicy("Action", "DeleteObject", "DeleteObjectVersion", "BypassGovernanceRetention"), "true", true},
		{allowPolicy("Action", "DeleteObject", "DeleteObjectVersion", "BypassGovernanceRetention"), "True", true}, // older releases of botocore
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, row.document))).createDocsBucket("k")
		b.wantStatus(204, b.doAs(&otherCredentials, "DELETE", "/docs/k?versionId=null", "", bypass, row.header))
		if got := b.engine.lastDelete.BypassGovernance; got != row.want {
			t.Errorf("%s, header %q: BypassGovernance = %v", row.document, row.header, got)
		}
	}
	b := newTestServer(t).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Deny", anyPrincipal, "s3:BypassGovernanceRetention")))
	b.do("DELETE", "/docs/k?versionId=null", "", bypass, "true")
	if b.engine.lastDelete.BypassGovernance {
		t.Error("root bypassed governance despite a Deny in the bucket policy")
	}
}

func TestAttack_A19_CorruptSettingsFailClosed(t *testing.T) {
	for _, name := range []string{bucketconfig.SettingLock, bucketconfig.SettingPolicy, bucketconfig.SettingPublicAccess, bucketconfig.SettingOwnership} {
		b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket("k")
		b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, allS3Actions)))
		info := b.engine.buckets["docs"]
		info.ObjectLock = true
		info.Documents = map[string][]byte{name: []byte("<what is this")}
		b.engine.buckets["docs"] = info
		if got := b.doAs(nil, "GET", "/docs/k", ""); got.StatusCode == 200 {
			t.Errorf("anonymous GET succeeded despite corrupt %s: %d", name, got.StatusCode)
		}
		if name != bucketconfig.SettingLock {
			continue
		}
		if got := b.do("PUT", "/docs/new", "x"); got.StatusCode < 500 {
			t.Errorf("PUT with corrupt %s returned %d, want 5xx", name, got.StatusCode)
		}
		if _, stored := b.engine.objects["docs/new"]; stored {
			t.Error("stored without the default retention")
		}
	}
}

// If the object is replaced after authorization, the request is authorized again.
func TestGetReauthorizesReplacedObject(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount)))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "public", "x-amz-acl", "public-read"))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", ""))
	b.engine.afterStat = func() { b.engine.objects["docs/k"].ACL = nil }
	if got := b.doAs(nil, "GET", "/docs/k", ""); got.StatusCode != http.StatusForbidden {
		t.Errorf("got %d %s", got.StatusCode, got.body)
	}
}

// Creating an existing bucket again either matches its settings or fails. It never changes the
// bucket silently.
func TestRecreateDoesNotModifyBucket(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read"))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read"))
	b.wantError(409, "BucketAlreadyExists", b.do("PUT", "/docs", ""))
	b.wantStatus(200, b.do("PUT", "/other", ""))
	b.wantStatus(200, b.do("PUT", "/other", ""))
	b.wantError(409, "BucketAlreadyExists", b.do("PUT", "/other", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read"))
	const lock, owner = "x-amz-bucket-object-lock-enabled", "x-amz-object-ownership"
	// matches the current settings
	b.wantStatus(200, b.do("PUT", "/other", "", lock, "false", owner, "BucketOwnerEnforced"))
	b.wantError(409, "BucketAlreadyOwnedByYou", b.do("PUT", "/other", "", lock, "true"))
	b.wantError(409, "BucketAlreadyOwnedByYou", b.do("PUT", "/other", "", owner, "BucketOwnerPreferred"))
	b.wantError(409, "BucketAlreadyOwnedByYou", b.do("PUT", "/other", `<CreateBucketConfiguration><Tags><Tag><Key>a</Key><Value>1</Value></Tag></Tags></CreateBucketConfiguration>`))
	b.wantStatus(200, b.do("PUT", "/locked", "", lock, "true"))
	b.wantStatus(200, b.do("PUT", "/locked", "", lock, "true"))
	b.wantStatus(200, b.do("PUT", "/locked", ""))
}
