package s3

import (
	"strings"
	"testing"

	"holdfast/identity/sigv4"
)

// Policies that prevent overwrites check only that a conditional header is present. As on AWS,
// values that would allow replacing an arbitrary object are therefore rejected.
func TestWritesRejectUnsupportedConditions(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k", "source")
	const upload = "00000000000000000000000000000001"
	parts := `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"x"</ETag></Part></CompleteMultipartUpload>`
	for _, write := range []struct {
		method, target, body string
		headers              []string
	}{
		{"PUT", "/docs/k", "new", nil},
		{"PUT", "/docs/k", "", []string{"x-amz-copy-source", "docs/source"}},
		{"POST", "/docs/k?uploadId=" + upload, parts, nil},
	} {
		for _, condition := range [][]string{
			{"If-None-Match", `"x"`}, {"If-None-Match", "x"}, {"If-None-Match", ""}, {"If-None-Match", `"*"`}, {"If-None-Match", "*, *"}, {"If-None-Match", "W/*"},
			{"If-None-Match", "*", "If-None-Match", "*"},
			{"If-Match", ""}, {"If-Match", `"a", "b"`},
			{"If-Match", `"x"`, "If-None-Match", "*"},
		} {
			b.resetCalls()
			got := b.wantError(501, "NotImplemented", b.do(write.method, write.target, write.body, append(condition, write.headers...)...))
			if !strings.Contains(got.body, "<Header>"+condition[0]) {
				t.Errorf("%q: the header is not named in %s", condition, got.body)
			}
			for _, call := range b.engineCalls() {
				if call != "HeadBucket" && call != "Stat" {
					t.Errorf("%s %s with %q calls %s", write.method, write.target, condition, call)
				}
			}
		}
	}
	if got := b.wantStatus(200, b.do("GET", "/docs/k", "")).body; got != "k" {
		t.Errorf("the object is %q", got)
	}
}

const conditionalDeletes = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:DeleteObject","Resource":"*","Condition":{"Null":{"s3:if-match":"false"}}},` +
	`{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`

func TestDeleteObjectsAuthorizesEachETag(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, conditionalDeletes))).createDocsBucket("right", "wrong", "any", "none", "empty")
	entries := []string{`<Key>right</Key><ETag>"` + b.engine.objects["docs/right"].ETag + `"</ETag>`, `<Key>wrong</Key><ETag>"x"</ETag>`, `<Key>any</Key><ETag>*</ETag>`,
		`<Key>none</Key>`, `<Key>empty</Key><ETag></ETag>`}
	body := "<Delete><Object>" + strings.Join(entries, "</Object><Object>") + "</Object></Delete>"
	got := b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs?delete", body, "Content-Md5", md5Of(body), "If-Match", `"x"`)).body
	for key, want := range map[string]string{"right": "", "wrong": "PreconditionFailed", "any": "", "none": "AccessDenied", "empty": "AccessDenied"} {
		if refused := strings.Contains(got, "<Key>"+key+"</Key><Code>"+want+"</Code>"); refused != (want != "") {
			t.Errorf("%s: want %q: %s", key, want, got)
		}
		if there := b.engine.objects["docs/"+key] != nil; there != (want != "") {
			t.Errorf("%s exists: %v", key, there)
		}
	}
}

// A caller with delete but not read permission must not learn about an object through conditions.
func TestConditionalDeleteRequiresReadAccess(t *testing.T) {
	modified := testTime.Format("Mon, 02 Jan 2006 15:04:05 GMT")
	for _, row := range []struct {
		header, value, element string
		needsRead              bool
	}{
		{"If-Match", `"x"`, `<ETag>"x"</ETag>`, true},
		{"If-Match", "*", "<ETag>*</ETag>", false},
		{"x-amz-if-match-size", "1", "<Size>1</Size>", true},
		{"x-amz-if-match-last-modified-time", modified, "<LastModifiedTime>" + modified + "</LastModifiedTime>", true},
	} {
		for _, mayRead := range []bool{false, true} {
			document := allowPolicy("Action", "DeleteObject")
			if mayRead {
				document = allowPolicy("Action", "DeleteObject", "GetObject")
			}
			b := newTestServer(t, withOtherIdentity(userWithPolicy(t, document))).createDocsBucket("k")
			denied := b.doAs(&otherCredentials, "DELETE", "/docs/k", "", row.header, row.value).StatusCode == 403
			if denied != (row.needsRead && !mayRead) {
				t.Errorf("%s by one who may read %v: denied %v", row.header, mayRead, denied)
			}
			b.wantStatus(200, b.do("PUT", "/docs/k", "k"))
			body := "<Delete><Object><Key>k</Key>" + row.element + "</Object></Delete>"
			got := b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs?delete", body, "Content-Md5", md5Of(body))).body
			if denied := strings.Contains(got, "<Code>AccessDenied</Code>"); denied != (row.needsRead && !mayRead) {
				t.Errorf("%s by one who may read %v: %s", row.element, mayRead, got)
			}
		}
	}
}

// AWS denies these operations to anonymous callers regardless of policies and ACLs.
func TestOperationsAlwaysDeniedToAnonymous(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read-write"))
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, allS3Actions)))
	b.wantStatus(200, b.do("PUT", "/docs/k", "k", "x-amz-acl", "public-read-write"))
	ownership := `<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>`
	for _, row := range []struct {
		method, target, body string
		header               []string
		message              string
	}{
		{"POST", "/docs/new?uploads", "", nil, "Anonymous users cannot initiate multipart uploads.  Please authenticate."},
		{"PUT", "/docs/copy", "", []string{"x-amz-copy-source", "docs/k"}, "Anonymous users cannot copy objects.  Please authenticate."},
		{"PUT", "/new", "", nil, "Anonymous users cannot invoke this API.  Please authenticate."},
		{"PUT", "/docs?acl", "", []string{"x-amz-acl", "private"}, "Anonymous users cannot invoke this API.  Please authenticate."},
		{"PUT", "/docs/k?acl", "", []string{"x-amz-acl", "private"}, "Anonymous users cannot invoke this API.  Please authenticate."},
		{"GET", "/docs?ownershipControls", "", nil, "s3:GetBucketOwnershipControls does not support Anonymous requests!"},
		{"PUT", "/docs?ownershipControls", ownership, nil, "s3:PutBucketOwnershipControls does not support Anonymous requests!"},
		{"DELETE", "/docs?ownershipControls", "", nil, "s3:PutBucketOwnershipControls does not support Anonymous requests!"},
	} {
		got := b.wantError(403, "AccessDenied", b.doAs(nil, row.method, row.target, row.body, row.header...))
		if got.message() != row.message {
			t.Errorf("%s %s: %q", row.method, row.target, got.message())
		}
	}
	b.wantStatus(200, b.doAs(nil, "PUT", "/docs/new", "what a policy allows"))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs?acl", ""))
}

// Only the owner's account can access a bucket policy. As on AWS, other callers get 405 if the
// policy allows the action.
func TestBucketPolicyRestrictedToOwnerAccount(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount))).createDocsBucket()
	for action, status := range map[string]int{"s3:GetObject": 403, allS3Actions: 405} {
		document := docsBucketPolicy("Allow", anyPrincipal, action)
		b.wantStatus(204, b.do("PUT", "/docs?policy", document))
		for _, c := range []*sigv4.Credentials{nil, &otherCredentials} {
			for _, method := range []string{"GET", "PUT", "DELETE"} {
				b.wantStatus(status, b.doAs(c, method, "/docs?policy", map[string]string{"PUT": document}[method]))
			}
		}
		if got := b.wantStatus(200, b.do("GET", "/docs?policy", "")).body; got != document {
			t.Errorf("the policy has become %s", got)
		}
	}
}
