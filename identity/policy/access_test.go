package policy

import (
	"fmt"
	"testing"
)

// The result must agree with Evaluate. It omits patterns that a broader grant covers, and respects
// Deny statements.
func TestListAccess(t *testing.T) {
	for _, row := range []struct{ name, own, bucket, want string }{
		{name: "all buckets", own: `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`, want: "[{* true true false}]"},
		{name: "a folder", own: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/2026/*"}`, want: "[{2026/* true false false}]"},
		{name: "read all, write some", own: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"},{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::photos/in/*"}`,
			want: "[{* true false false} {in/* true true false}]"},
		{name: "a folder inside", own: `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::photos/*","arn:aws:s3:::photos/in/*"]}`, want: "[{* true true false}]"},
		{name: "another bucket", own: `{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::docs/*"}`, want: "[]"},
		{name: "a user's own", own: `{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::photos/${aws:username}/*"}`, want: "[{ann/* true true false}]"},
		{name: "by the bucket", bucket: `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}`, want: "[{* true false false}]"},
		{name: "a folder by the bucket", own: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/a/*"}`,
			bucket: `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":["arn:aws:s3:::photos/a/*","arn:aws:s3:::photos/b/*"]}`, want: "[{a/* true false false} {b/* true false true}]"},
		{name: "denied by the bucket", own: `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`, bucket: `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::photos/*"}`, want: "[]"},
		{name: "from one address", own: `{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}`, want: "[]"},
	} {
		compile := func(statements string, r Rules) *Policy {
			p, err := Compile([]byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), r)
			if err != nil {
				t.Fatal(row.name, err)
			}
			return p
		}
		var p Policies
		if row.own != "" {
			p.Identity = []*Policy{compile(row.own, Rules{Kind: Identity})}
		}
		if row.bucket != "" {
			p.Bucket = compile(row.bucket, Rules{Kind: Bucket, Bucket: "photos", Account: "123456789012"})
		}
		r := &Request{Principal: Principal{Type: User, Account: "123456789012", Name: "ann", ARN: "arn:aws:iam::123456789012:user/ann"}, Resource: Resource{BucketOwner: "123456789012"}}
		if got := fmt.Sprint(ListAccess(r, &p, "photos")); got != row.want {
			t.Errorf("%s: %s, want %s", row.name, got, row.want)
		}
	}
}
