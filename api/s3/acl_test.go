package s3

import (
	"strings"
	"testing"

	"holdfast/identity/sigv4"
)

// As on AWS, an invalid ACL takes precedence over the error that ACLs are disabled.
func TestInvalidACLReportedBeforeACLsDisabled(t *testing.T) {
	const grant = `<AccessControlPolicy><Owner><ID>OWNER</ID></Owner><AccessControlList><Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>http://acs.amazonaws.com/groups/s3/None</URI></Grantee>` +
		`<Permission>READ</Permission></Grant></AccessControlList></AccessControlPolicy>`
	b := newTestServer(t).createDocsBucket("k")
	for _, row := range []struct {
		body   string
		header []string
		code   string
		names  string // element expected in the response
	}{
		{"", []string{"x-amz-acl", "fake-acl"}, "InvalidArgument", "<ArgumentName>x-amz-acl</ArgumentName><ArgumentValue>fake-acl</ArgumentValue>"},
		{"", []string{"x-amz-grant-write", `fakekey="1234"`}, "InvalidArgument", "<ArgumentName>x-amz-grant-write</ArgumentName>"},
		{"", []string{"x-amz-grant-write", `id="wrong-id"`}, "InvalidArgument", "<ArgumentName>id</ArgumentName><ArgumentValue>wrong-id</ArgumentValue>"},
		{"", []string{"x-amz-acl", "private", "x-amz-grant-read", "id=" + rootAccount.Canonical}, "InvalidRequest", ""},
		{"", nil, "MissingSecurityHeader", ""},
		{"<AccessControlPolicy/>", nil, "MalformedACLError", ""},
		{strings.Replace(grant, "OWNER", rootAccount.Canonical, 1), nil, "InvalidArgument", "<ArgumentName>Group/URI</ArgumentName>"},
		{grant, []string{"x-amz-acl", "private"}, "UnexpectedContent", ""},
		{"", []string{"x-amz-acl", "private"}, "AccessControlListNotSupported", ""},
	} {
		for _, target := range []string{"/docs?acl", "/docs/k?acl"} {
			if got := b.wantError(400, row.code, b.do("PUT", target, row.body, row.header...)); !strings.Contains(got.body, row.names) {
				t.Errorf("%q: no %s in %s", row.header, row.names, got.body)
			}
		}
	}
}

// As on AWS, WRITE permission in the bucket ACL lets other accounts create objects and delete only
// their own.
func TestWriteGrantDeletesOnlyOwnObjects(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount)))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read-write"))
	for name, c := range map[string]*sigv4.Credentials{"nobody": nil, "another account": &otherCredentials} {
		b.wantStatus(200, b.do("PUT", "/docs/owners", "x", "x-amz-acl", "public-read-write"))
		b.wantStatus(200, b.doAs(c, "PUT", "/docs/theirs", "x"))
		b.wantStatus(403, b.doAs(c, "DELETE", "/docs/owners", ""))
		body := "<Delete><Object><Key>owners</Key></Object><Object><Key>theirs</Key></Object><Object><Key>none</Key></Object></Delete>"
		got := b.wantStatus(200, b.doAs(c, "POST", "/docs?delete", body, "Content-Md5", md5Of(body))).body
		if strings.Count(got, "<Deleted>") != 2 || !strings.Contains(got, "<Key>owners</Key><Code>AccessDenied</Code>") {
			t.Errorf("%s: %s", name, got)
		}
		b.wantStatus(204, b.doAs(c, "DELETE", "/docs/none", ""))
		b.wantStatus(200, b.doAs(c, "PUT", "/docs/theirs", "x"))
		b.wantStatus(204, b.do("DELETE", "/docs/theirs", "")) // the bucket owner can delete any object
		b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, "s3:DeleteObject")))
		b.wantStatus(204, b.doAs(c, "DELETE", "/docs/owners", "")) // so can a caller that the policy allows
		b.wantStatus(204, b.do("DELETE", "/docs?policy", ""))
	}
}

func TestEmptyOwnershipHeaderIsRejected(t *testing.T) {
	b := newTestServer(t)
	if got := b.wantError(400, "InvalidArgument", b.do("PUT", "/docs", "", "x-amz-object-ownership", "")); !strings.HasPrefix(got.message(), "Invalid x-amz-object-ownership header:") {
		t.Error(got.message())
	}
}

func TestIgnoredACLsGrantNothing(t *testing.T) {
	user := userWithPolicy(t, allowPolicy("Action", "CreateBucket", "PutObject", "GetObject"))
	b := newTestServer(t, withOtherIdentity(user), func(c *Config) { c.IgnoreACLs = true })
	const header, public = "x-amz-acl", "public-read-write"
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs", "", header, public))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/k", "x", header, public))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/copy", "", header, public, "x-amz-copy-source", "/docs/k"))
	b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs/parts?uploads", "", header, public))
	for _, target := range []string{"/docs?acl", "/docs/k?acl"} {
		b.wantStatus(200, b.do("PUT", target, "", header, public))
		b.wantStatus(403, b.doAs(&otherCredentials, "PUT", target, "", header, public))
	}
	b.wantError(404, "NoSuchKey", b.do("PUT", "/docs/missing?acl", "", header, public))
	wantPrivate := func() {
		t.Helper()
		for _, target := range []string{"/docs", "/docs/k", "/docs/copy"} {
			b.wantStatus(403, b.doAs(nil, "GET", target, ""))
		}
	}
	wantPrivate()

	// The ignored ACLs were not stored, and new ones apply as usual once ACLs are enabled.
	b.wantStatus(200, b.do("PUT", "/docs?ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>"))
	wantPrivate()
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/docs/k", "x", header, public))
	b.wantStatus(200, b.do("PUT", "/docs/k", "x", header, public))
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", ""))
}

func TestPutBucketPolicyPermitsOnlyIgnoredACLs(t *testing.T) {
	user := userWithPolicy(t, allowPolicy("Action", "CreateBucket", "PutBucketPolicy", "PutBucketOwnershipControls"))
	b := newTestServer(t, withOtherIdentity(user), func(c *Config) { c.IgnoreACLs = true }).createDocsBucket("k")
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs?acl", "", "x-amz-acl", "private"))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/k?acl", "", "x-amz-acl", "private"))
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/open", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read"))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/open", "", "x-amz-object-ownership", "ObjectWriter"))
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/open?acl", "", "x-amz-acl", "public-read"))
}
