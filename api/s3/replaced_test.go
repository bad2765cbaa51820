package s3

import (
	"strings"
	"testing"

	"holdfast/object"
)

// replaceAfterStat stores a different object under key immediately after the nth Stat call.
func (ts *testServer) replaceAfterStat(key string, nth int, a object.Attributes) {
	ts.engine.afterStat = func() {
		if nth--; nth == 0 {
			ts.engine.store("docs", key, []byte("another one"), a, "", nil)
		}
	}
}

// A user who can tag only public objects must not be able to retag a secret object that replaced a
// public one.
func TestTaggingReauthorizesReplacedObject(t *testing.T) {
	t.Parallel()
	const may = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:PutObjectTagging","s3:DeleteObjectTagging"],"Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"public"}}}]}`
	const tags = "<Tagging><TagSet><Tag><Key>class</Key><Value>mine</Value></Tag></TagSet></Tagging>"
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, may))).createDocsBucket()
	for _, row := range []struct{ method, tags, there, after string }{
		{"PUT", tags, "class=secret", "class=secret"},
		{"DELETE", "", "class=secret", "class=secret"},
		{"PUT", tags, "class=public&n=2", "class=mine"},
	} {
		b.wantStatus(200, b.do("PUT", "/docs/k", "x", "x-amz-tagging", "class=public"))
		b.replaceAfterStat("k", 1, object.Attributes{Tags: row.there})
		got := b.doAs(&otherCredentials, row.method, "/docs/k?tagging", row.tags)
		if refused := row.there == row.after; refused != (got.StatusCode == 403) || b.engine.objects["docs/k"].Tags != row.after {
			t.Errorf("%s after replacement by an object tagged %s: got %d, tags are now %s", row.method, row.there, got.StatusCode, b.engine.objects["docs/k"].Tags)
		}
	}
}

// An account that can modify only its own objects must not modify an object that replaced one of
// them.
func TestACLAndDeleteReauthorizeReplacedObject(t *testing.T) {
	t.Parallel()
	b := newTestServer(t, withOtherIdentity(rootIdentity(otherAccount)))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-object-ownership", "ObjectWriter", "x-amz-acl", "public-read-write"))
	one := "<Delete><Object><Key>k</Key></Object></Delete>"
	for name, row := range map[string]struct {
		looks int
		there bool
		send  func() reply
	}{
		"a list":                {2, true, func() reply { return b.doAs(&otherCredentials, "PUT", "/docs/k?acl", "", "x-amz-acl", "public-read") }},
		"a deletion":            {1, true, func() reply { return b.doAs(&otherCredentials, "DELETE", "/docs/k", "") }},
		"a deletion of nothing": {1, false, func() reply { return b.doAs(&otherCredentials, "DELETE", "/docs/k", "") }},
		"deletions":             {1, true, func() reply { return b.doAs(&otherCredentials, "POST", "/docs?delete", one, "Content-MD5", md5Of(one)) }},
		"deletions of nothing":  {1, false, func() reply { return b.doAs(&otherCredentials, "POST", "/docs?delete", one, "Content-MD5", md5Of(one)) }},
	} {
		b.engine.afterStat = nil
		b.wantStatus(204, b.do("DELETE", "/docs/k", ""))
		if row.there {
			b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/k", "x"))
		}
		b.replaceAfterStat("k", row.looks, object.Attributes{})
		got := row.send()
		if got.StatusCode != 403 && !strings.Contains(got.body, "<Code>AccessDenied</Code>") {
			t.Errorf("%s: got %d %s", name, got.StatusCode, got.body)
		}
		if o := b.engine.objects["docs/k"]; o == nil || len(o.ACL) > 0 {
			t.Errorf("%s modified the replacement object", name)
		}
	}
}
