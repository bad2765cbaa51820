package s3

import (
	"strings"
	"testing"
)

// A user who can list only part of a bucket gets the listable prefixes. All other users get the
// standard AWS response.
func TestListBucketsReturnsListableFolders(t *testing.T) {
	const object, list = `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/a b/*"}`, `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::docs"`
	for _, row := range []struct{ statements, want string }{
		{object + "," + list + `,"Condition":{"StringLike":{"s3:prefix":"a b/*"}}}`, "<Folder>a+b%2F</Folder>"},
		{object + "," + list + "}", ""},
		{object, ""},
		{object + "," + list + `,"Condition":{"StringLike":{"s3:prefix":"a b/*"}}},{"Effect":"Allow","Action":"s3:ListAllMyBuckets","Resource":"*"}`, "<Folder>a+b%2F</Folder>"},
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[`+row.statements+`]}`))).createDocsBucket("k")
		if plain := b.doAs(&otherCredentials, "GET", "/", "").body; strings.Contains(plain, "<Folder>") {
			t.Errorf("got folders without requesting them: %s", plain)
		}
		got := b.doAs(&otherCredentials, "GET", "/", "", headerAllowedActions, "s3:CreateBucket").body
		if !strings.Contains(got, "<Name>docs</Name>") || strings.Contains(got, "<Folder>") != (row.want != "") || !strings.Contains(got, row.want) {
			t.Errorf("%s: %s", row.statements, got)
		}
	}
}

// Without s3:ListAllMyBuckets, users see only the buckets that their policies cover. The request is
// denied if there are none, or if a policy explicitly denies it.
func TestListBucketsFiltersByPolicy(t *testing.T) {
	const photos = `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}`
	for _, row := range []struct{ statements, want string }{
		{photos, "photos"},
		{photos + `,{"Effect":"Deny","Action":"s3:ListAllMyBuckets","Resource":"*"}`, ""},
		{`{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::other/*"}`, ""},
		{`{"Effect":"Allow","Action":"s3:ListAllMyBuckets","Resource":"*"}`, "docs photos"},
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[`+row.statements+`]}`))).createDocsBucket("k")
		if got := b.do("PUT", "/photos", ""); got.StatusCode != 200 {
			t.Fatal(got.body)
		}
		got := b.doAs(&otherCredentials, "GET", "/", "")
		var seen []string
		for _, name := range []string{"docs", "photos"} {
			if strings.Contains(got.body, "<Name>"+name+"</Name>") {
				seen = append(seen, name)
			}
		}
		if strings.Join(seen, " ") != row.want || (got.StatusCode == 403) != (row.want == "") {
			t.Errorf("%s: %d %s", row.statements, got.StatusCode, got.body)
		}
	}
}
