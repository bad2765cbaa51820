package s3

import "testing"

// The header is returned even if the request is denied, and only to clients that ask for it.
func TestAllowedActionsHeader(t *testing.T) {
	const write = `{"Effect":"Allow","Action":["s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::docs/in/*"}`
	for _, row := range []struct{ statements, target, want string }{
		{write, "/docs?prefix=in/", "s3:PutObject,s3:DeleteObject"},
		{write, "/docs", ""},
		{write, "/docs/in/k", "s3:PutObject,s3:DeleteObject"},
		{`{"Effect":"Allow","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::docs/k"}`, "/docs/k", "s3:DeleteObject"},
		{`{"Effect":"Allow","Action":"s3:PutBucketVersioning","Resource":"arn:aws:s3:::docs"}`, "/docs", "s3:PutBucketVersioning"},
		{write, "/", ""},
		{`{"Effect":"Allow","Action":"s3:CreateBucket","Resource":"arn:aws:s3:::team-*"}`, "/", "s3:CreateBucket"},
		{`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`, "/", "s3:CreateBucket"},
		{`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`, "/docs", "s3:CreateBucket,s3:PutObject,s3:DeleteObject,s3:PutBucketVersioning"},
	} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[`+row.statements+`]}`))).createDocsBucket("k")
		got := b.doAs(&otherCredentials, "GET", row.target, "", headerAllowedActions, "s3:CreateBucket,s3:PutObject,s3:DeleteObject,s3:PutObject,s3:PutBucketVersioning,s3:Nonsense")
		if may, there := got.Header[headerAllowedActions]; !there || may[0] != row.want {
			t.Errorf("%s, %s: %q, want %q", row.statements, row.target, may, row.want)
		}
		if got := b.doAs(&otherCredentials, "GET", row.target, ""); len(got.Header[headerAllowedActions]) > 0 {
			t.Errorf("%s: got unrequested header %q", row.target, got.Header[headerAllowedActions])
		}
	}
}
