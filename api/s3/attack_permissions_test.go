package s3

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"holdfast/identity/sigv4"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// denyIf returns a policy that allows everything, but denies action when the condition matches.
func denyIf(action, condition string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},`+
		`{"Effect":"Deny","Action":"s3:%s","Resource":"*","Condition":{%s}}]}`, action, condition)
}

// A Deny on a version ID applies to every operation that can reach that version.
func TestAttack_A6_VersionDenyAppliesToAllOperations(t *testing.T) {
	const deletion = "<Delete><Object><Key>k</Key><VersionId>null</VersionId></Object></Delete>"
	for _, denied := range []bool{true, false} {
		id := map[bool]string{true: "null", false: "another"}[denied]
		for _, row := range []struct {
			method, target, body string
			pairs                []string
		}{
			{"GET", "/docs/k?versionId=null", "", nil},
			{"GET", "/docs/k?versionId=null", "", []string{"x-amz-copy-source", "docs/other"}},
			{"DELETE", "/docs/k?versionId=null", "", nil},
			{"POST", "/docs?delete", deletion, []string{"Content-Md5", md5Of(deletion)}},
			{"PUT", "/docs/copy", "", []string{"x-amz-copy-source", "docs/k?versionId=null"}},
			{"PUT", "/other/k", "", []string{"x-amz-copy-source", "docs/k?versionId=null"}}, // the same key
			{"PUT", "/other/k?versionId=x", "", []string{"x-amz-copy-source", "docs/k?versionId=null"}},
		} {
			b := newTestServer(t, withOtherIdentity(userWithPolicy(t, denyIf("*Version", `"StringEquals":{"s3:VersionId":"`+id+`"}`)))).createDocsBucket("k")
			b.wantStatus(200, b.do("PUT", "/other", ""))
			got := b.doAs(&otherCredentials, row.method, row.target, row.body, row.pairs...)
			if refused := got.StatusCode == 403 || strings.Contains(got.body, "<Code>AccessDenied</Code>"); refused != denied {
				t.Errorf("%s %s %q, denied is %s: got %d %s", row.method, row.target, row.pairs, id, got.StatusCode, got.body)
			}
		}
	}
}

// Tags can grant access, so a copy must not carry over tags that the caller could not set.
func TestAttack_A6_CopiedTagsRequirePermission(t *testing.T) {
	const replace = "x-amz-tagging-directive"
	public := `"StringEquals":{"s3:RequestObjectTag/class":"public"}`
	for _, row := range []struct {
		document, tags string
		pairs          []string
		status         int
	}{
		{allowPolicy("Action", "PutObject", "GetObject", "GetObjectTagging"), "class=public", nil, 403},
		{allowPolicy("Action", "PutObject", "GetObject", "PutObjectTagging"), "class=public", nil, 403},
		{allowPolicy("Action", "PutObject", "GetObject"), "class=public", []string{replace, "REPLACE"}, 200},
		{allowPolicy("Action", "PutObject", "GetObject"), "", nil, 200},
		{allowPolicy("Action", "PutObject", "GetObject", "GetObjectTagging", "PutObjectTagging"), "class=public", nil, 200},
		{denyIf("PutObject", public), "class=public", nil, 403},
		{denyIf("PutObjectTagging", public), "class=public", []string{"x-amz-tagging", "class=other"}, 403},
		{denyIf("PutObject", public), "class=other", nil, 200},
		{denyIf("PutObject", public), "class=public", []string{replace, "REPLACE", "x-amz-tagging", "class=other"}, 200},
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, row.document))).createDocsBucket()
		b.wantStatus(200, b.do("PUT", "/docs/source", "x", "x-amz-tagging", row.tags))
		got := b.doAs(&otherCredentials, "PUT", "/docs/copy", "", append(row.pairs, "x-amz-copy-source", "docs/source")...)
		if got.StatusCode != row.status {
			t.Errorf("%s with %q, %q: got %d %s", row.document, row.tags, row.pairs, got.StatusCode, got.body)
		}
	}
	b := newTestServer(t).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/docs/source", "x", "x-amz-tagging", "a=1"))
	b.wantError(404, "NoSuchBucket", b.do("PUT", "/nobucket/copy", "", "x-amz-copy-source", "docs/source"))
}

// The x-amz-content-sha256 form field is never verified, so it must not satisfy a policy condition.
func TestAttack_A7_FormContentSHA256IsIgnored(t *testing.T) {
	sum := sha256.Sum256([]byte("what is allowed"))
	hash := hex.EncodeToString(sum[:])
	b := newTestServer(t).createDocsBucket()
	b.wantStatus(204, b.do("PUT", "/docs?policy", strings.Replace(docsBucketPolicy("Deny", anyPrincipal, "s3:PutObject"),
		`"Resource"`, `"Condition":{"StringNotEquals":{"s3:x-amz-content-sha256":"`+hash+`"}},"Resource"`, 1)))
	f := newBrowserForm()
	f.set("x-amz-content-sha256", hash)
	f.conditions = append(f.conditions, map[string]string{"x-amz-content-sha256": hash})
	if got := b.post(f); got.StatusCode != 403 || len(b.engine.objects) > 0 {
		t.Errorf("got %d %s", got.StatusCode, got.body)
	}
}

// SSE-KMS master keys require an explicit Allow, except for the default key, which is usable unless
// denied.
func TestAttack_A6_MasterKeysRequireKMSPermissions(t *testing.T) {
	s3 := `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`
	key := func(effect, action, name string) string {
		return `{"Effect":"` + effect + `","Action":"kms:` + action + `","Resource":"arn:aws:kms:us-east-1:111122223333:key/` + name + `","Condition":{"StringLike":{"kms:ViaService":"s3.*"}}}`
	}
	for _, row := range []struct {
		name       string
		statements []string
		team, def  string // allowed operations per key: w(rite), r(ead), c(opy)
	}{
		{"nothing of keys", []string{s3}, "", "wrc"},
		{"that key", []string{s3, key("Allow", "*", "team")}, "wrc", "wrc"},
		{"another key", []string{s3, key("Allow", "*", "other")}, "", "wrc"},
		{"to write", []string{s3, key("Allow", "GenerateDataKey", "team")}, "w", "wrc"},
		{"denied to read", []string{s3, key("Allow", "*", "*"), key("Deny", "Decrypt", "*")}, "w", "w"},
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[`+strings.Join(row.statements, ",")+`]}`)),
			func(c *Config) { c.KMSNames = kmsNames })
		b.createDocsBucket("k")
		for name, want := range map[string]string{"team": row.team, "": row.def} {
			id, err := kmsNames.ParseKeyID(name)
			if err != nil {
				t.Fatal(err)
			}
			b.engine.objects["docs/k"].SSE = seal.SSE{Method: seal.SSEKMS, KeyID: id}
			headers := []string{"x-amz-server-side-encryption", "aws:kms"}
			if name != "" {
				headers = append(headers, "x-amz-server-side-encryption-aws-kms-key-id", name)
			}
			for what, got := range map[string]reply{
				"w": b.doAs(&otherCredentials, "PUT", "/docs/new", "x", headers...),
				"r": b.doAs(&otherCredentials, "GET", "/docs/k", ""),
				"c": b.doAs(&otherCredentials, "PUT", "/docs/copy", "", "x-amz-copy-source", "docs/k"),
			} {
				if may := strings.Contains(want, what); (got.StatusCode == 200) != may || !may && got.StatusCode != 403 {
					t.Errorf("%s, key %q, %s: got %d %s", row.name, name, what, got.StatusCode, got.body)
				}
			}
			b.wantStatus(200, b.doAs(&otherCredentials, "HEAD", "/docs/k", ""))
			b.wantStatus(200, b.do("GET", "/docs/k", ""))
		}
		b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, allS3Actions)))
		b.wantStatus(403, b.doAs(nil, "GET", "/docs/k", ""))
		b.wantStatus(200, b.doAs(nil, "HEAD", "/docs/k", ""))
	}
}

func TestBuiltInDefaultKeyUsableAfterVaultMigration(t *testing.T) {
	names := kmsNames
	names.Default = "firm"
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`)),
		func(c *Config) { c.KMSNames = names }).createDocsBucket("k")
	for key, status := range map[string]int{kms.KeyDefault: 200, "firm": 200, "team": 403} {
		b.engine.objects["docs/k"].SSE = seal.SSE{Method: seal.SSEKMS, KeyID: key}
		b.wantStatus(status, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
	}
}

var kmsNames = kms.Names{Region: "us-east-1", Account: rootAccount.ID}

// As on AWS, only the owner's account can read or change a bucket policy, even if the bucket is
// public.
func TestAttack_A16_PublicBucketCannotBeTakenOver(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket("k").makePublic()
	theirs := docsBucketPolicy("Deny", `{"AWS":"`+rootAccount.ID+`"}`, allS3Actions)
	for name, c := range map[string]*sigv4.Credentials{"nobody": nil, "another account": &otherCredentials} {
		for _, op := range [][2]string{{"PUT", theirs}, {"GET", ""}, {"DELETE", ""}} {
			if got := b.doAs(c, op[0], "/docs?policy", op[1], "x-amz-confirm-remove-self-bucket-access", "true"); got.StatusCode != 403 && got.StatusCode != 405 {
				t.Errorf("%s by %s: got %d", op[0], name, got.StatusCode)
			}
		}
	}
	b.wantStatus(200, b.do("GET", "/docs/k", ""))
}

// Only the root user can waive its own permission to repair the bucket policy.
func TestAttack_A16_UserCannotLockOutRoot(t *testing.T) {
	const confirm = "x-amz-confirm-remove-self-bucket-access"
	deny := docsBucketPolicy("Deny", anyPrincipal, allS3Actions)
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, allowPolicy("Action", "PutBucketPolicy")))).createDocsBucket("k")
	b.wantStatus(204, b.doAs(&otherCredentials, "PUT", "/docs?policy", deny, confirm, "true"))
	b.wantStatus(403, b.do("GET", "/docs/k", ""))
	b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
	b.wantStatus(200, b.do("GET", "/docs/k", ""))
	b.wantStatus(204, b.do("PUT", "/docs?policy", deny, confirm, "True")) // older botocore releases send "True"
	b.wantStatus(403, b.do("DELETE", "/docs?policy", ""))
}

// GetObjectAttributes must not describe an object that replaced the authorized one.
func TestAttack_A16_AttributesReauthorizeReplacedObject(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "public", "x-amz-acl", "public-read"))
	attributes := []string{"x-amz-object-attributes", "ETag"}
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k?attributes", "", attributes...))
	b.engine.afterStat = func() { b.engine.objects["docs/k"].ACL = nil }
	if got := b.doAs(nil, "GET", "/docs/k?attributes", "", attributes...); got.StatusCode != 403 || strings.Contains(got.body, "ETag") {
		t.Errorf("got %d %s", got.StatusCode, got.body)
	}
}
