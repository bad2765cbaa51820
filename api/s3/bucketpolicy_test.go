package s3

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"holdfast/api/s3/bucketconfig"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// testPrincipals maps the ARNs of the test users and roles to their unique IDs.
func testPrincipals() map[string]string {
	iam, sts := "arn:aws:iam::"+rootAccount.ID, "arn:aws:sts::"+rootAccount.ID
	return map[string]string{iam + ":user/ann": "AIDAANN", iam + ":role/r": "AROAR", sts + ":assumed-role/r/s": "AROAR:s", sts + ":assumed-role/r/s2": "AROAR:s2",
		"arn:aws:iam::" + otherAccount.ID + ":user/bob": "AIDABOB"}
}

func (ta testAccounts) PrincipalID(_ context.Context, who policy.PrincipalRef) (string, bool, error) {
	for _, a := range []access.Account{rootAccount, otherAccount} {
		if who.Name == a.ID || who.Name == a.Canonical || who.Name == access.RootARN(a.ID) {
			return "", true, nil
		}
	}
	id, known := testPrincipals()[who.Name]
	return id, known, nil
}

func (ta testAccounts) PrincipalName(_ context.Context, id string) (string, bool, error) {
	for name, is := range testPrincipals() {
		if is == id {
			return name, true, nil
		}
	}
	return "", false, nil
}

// changedAccounts is a directory in which the user ann was renamed or deleted.
type changedAccounts struct {
	testAccounts
	name string
	err  error
}

func (a changedAccounts) PrincipalID(context.Context, policy.PrincipalRef) (string, bool, error) {
	return "AIDAANN", true, a.err
}

func (a changedAccounts) PrincipalName(context.Context, string) (string, bool, error) {
	return a.name, a.name != "", a.err
}

func TestPolicyPrincipalsMustExist(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for name, exists := range map[string]bool{
		"arn:aws:iam::111122223333:user/ann": true, "arn:aws:iam:::user/ann": true, "arn:aws:iam::111122223333:user/Ann": false, "arn:aws:iam::111122223333:user/staff/ann": false,
		"arn:aws:iam::111122223333:user/nobody": false, "arn:aws:iam::111122223333:role/ann": false, "arn:aws:iam::111122223333:role/r": true,
		"arn:aws:iam::444455556666:user/bob": true, "arn:aws:iam::444455556666:user/ann": false, "arn:aws:iam::444455556666:root": true, "444455556666": true, "999999999999": false,
	} {
		got := b.do("PUT", "/docs?policy", docsBucketPolicy("Deny", `{"AWS":"`+name+`"}`, "s3:GetObject"))
		if exists {
			b.wantStatus(204, got)
		} else if b.wantError(400, "MalformedPolicy", got); !strings.HasPrefix(got.message(), "Invalid principal in policy (statement 1: ") {
			t.Errorf("%s: %s", name, got.message())
		}
	}
}

func TestPutPolicyFailsWhenDirectoryUnavailable(t *testing.T) {
	b := newTestServer(t, func(c *Config) {
		c.Directory = changedAccounts{err: kind.New(kind.Unavailable, "no leader")}
	}).createDocsBucket()
	b.wantError(503, "SlowDown", b.do("PUT", "/docs?policy", docsBucketPolicy("Deny", `{"AWS":"arn:aws:iam::111122223333:user/ann"}`, "s3:GetObject")))
}

// A user who takes over the name of a deleted user inherits neither grants nor denials.
// GetBucketPolicy shows the current names.
func TestPolicyTracksPrincipalsByID(t *testing.T) {
	const arn = "arn:aws:iam::111122223333:user/ann"
	document := docsBucketPolicy("Allow", `{"AWS":"`+arn+`"}`, "s3:GetObject")
	for name, want := range map[string]string{arn: arn, "arn:aws:iam::111122223333:user/anna": "arn:aws:iam::111122223333:user/anna", "": "AIDAANN"} {
		who := userWithPolicy(t, "")
		b := newTestServer(t, withOtherIdentity(who), func(c *Config) { c.Directory = changedAccounts{name: name} }).createDocsBucket("k")
		b.wantStatus(204, b.do("PUT", "/docs?policy", document))
		if got := b.wantStatus(200, b.do("GET", "/docs?policy", "")).body; got != strings.ReplaceAll(document, arn, want) {
			t.Errorf("called %q: %s", name, got)
		}
		who.ARN = "arn:aws:iam::111122223333:user/other"
		b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
		who.ARN, who.ID = arn, "AIDASUCCESSOR"
		b.wantStatus(403, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
		b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
		if docs := b.engine.buckets["docs"].Documents; len(docs) > 0 {
			t.Errorf("left behind: %q", docs)
		}
	}
}

// Policies stored by releases that did not record IDs still match users by ARN.
func TestPolicyWithoutIDsMatchesByARN(t *testing.T) {
	who := userWithPolicy(t, "")
	who.ID = "AIDAANOTHER"
	b := newTestServer(t, withOtherIdentity(who)).createDocsBucket("k")
	info := b.engine.buckets["docs"]
	stored := " " + docsBucketPolicy("Allow", `{"AWS":["arn:aws:iam::111122223333:user/ann","arn:aws:iam::111122223333:user/gone"]}`, "s3:GetObject") + "\n"
	info.Documents = map[string][]byte{bucketconfig.SettingPolicy: []byte(stored)}
	b.engine.buckets["docs"] = info
	b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
	if got := b.wantStatus(200, b.do("GET", "/docs?policy", "")).body; got != stored {
		t.Errorf("got %q", got)
	}
	// The IDs are also ignored if an older node has replaced the policy since.
	info.Documents[bucketconfig.SettingPolicyIDs] = []byte(`{"of":"00","ids":{"arn:aws:iam::111122223333:user/ann":"AIDAANN"}}`)
	b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/k", ""))
}

// White space does not count toward the size limit, and policies may have a byte-order mark or be
// in UTF-16.
func TestPolicyEncodingsAndWhiteSpace(t *testing.T) {
	t.Parallel()
	b := newTestServer(t).createDocsBucket()
	var statements []string
	for i := range 120 {
		statements = append(statements, fmt.Sprintf(`{"Sid":"Team %d é","Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":["arn:aws:s3:::docs/%d/*"]}`, i, i))
	}
	compact := `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
	indented := strings.NewReplacer(",", ",\n                \t\t", "{", "{\r\n                            ", "[", "[\n                        ").Replace(compact)
	if len(indented) < 41<<10 {
		t.Fatalf("%d bytes", len(indented))
	}
	little := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(indented)) {
		little = binary.LittleEndian.AppendUint16(little, u)
	}
	small := " " + docsBucketPolicy("Allow", anyPrincipal, "s3:GetObject") + "\r\n"
	for name, row := range map[string][2]string{"indented": {indented, compact}, "with a mark": {"\ufeff" + indented, compact}, "UTF-16": {string(little), compact},
		"small": {small, small}, "small with a mark": {"\ufeff" + small, small}} {
		b.wantStatus(204, b.do("PUT", "/docs?policy", row[0]))
		if got := b.wantStatus(200, b.do("GET", "/docs?policy", "")).body; got != row[1] {
			t.Errorf("%s: %.200s", name, got)
		}
		b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
	}
	for name, body := range map[string]string{
		"longer than a policy": compact[:len(compact)-2] + "," + strings.Join(statements, ",") + "]}", "all white space": strings.Repeat(" ", policy.MaxRaw) + compact,
		"a long body": strings.Repeat(" ", 4<<20) + compact,
	} {
		got := b.wantError(400, "MalformedPolicy", b.do("PUT", "/docs?policy", body))
		if !strings.HasPrefix(got.message(), "Normalized policy document exceeds the maximum allowed size of 20480 bytes (") {
			t.Errorf("%s: %s", name, got.message())
		}
	}
	got := b.wantError(400, "MalformedPolicy", b.do("PUT", "/docs?policy", string(little[:len(little)-1])))
	if !strings.Contains(got.message(), "UTF-16") {
		t.Error(got.message())
	}
}

func TestPolicyStatusRequiresPolicyOrPublicACL(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter"))
	b.wantError(404, "NoSuchBucketPolicy", b.do("GET", "/docs?policyStatus", ""))
	status := func(public string) {
		t.Helper()
		if got := b.wantStatus(200, b.do("GET", "/docs?policyStatus", "")).body; !strings.Contains(got, "<IsPublic>"+public+"</IsPublic>") {
			t.Errorf("want %s: %s", public, got)
		}
	}
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", `{"AWS":"444455556666"}`, "s3:GetObject")))
	status("false")
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, "s3:GetObject")))
	status("true")
	b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
	b.wantStatus(200, b.do("PUT", "/docs?acl", "", "x-amz-acl", "public-read")) // public without a policy
	status("true")
}

func TestSignatureVersionConditionKey(t *testing.T) {
	b := newTestServer(t, withV2).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/*",`+
		`"Condition":{"StringEquals":{"s3:signatureversion":"AWS"}}}]}`))
	b.wantStatus(403, b.sendV2(b.request("GET", "/docs/k", ""), "/docs/k"))
	b.wantStatus(200, b.do("GET", "/docs/k", ""))
	// A V2 URL has only an expiry time, so its age is unknown.
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/*",`+
		`"Condition":{"Null":{"s3:signatureAge":"false"}}}]}`))
	b.wantStatus(200, b.sendV2(b.request("GET", "/docs/k", ""), "/docs/k"))
}
