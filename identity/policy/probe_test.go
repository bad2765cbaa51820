package policy

import "testing"

// A bucket is visible if the policies allow listing it, or name it and allow access to one of its
// objects.
func TestIsBucketVisible(t *testing.T) {
	const all = `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`
	for _, row := range []struct {
		name, statements, session string
		in, out                   string // a visible and an invisible bucket
	}{
		{name: "the bucket", statements: `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::photos"}`, in: "photos", out: "photos2"},
		{name: "its objects", statements: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}`, in: "photos", out: "photo"},
		{name: "some of them", statements: `{"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::photos/team/*/x"}`, in: "photos", out: "team"},
		{name: "a user's own", statements: `{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home-${aws:username}/*"}`, in: "home-ann", out: "home-bob"},
		{name: "many", statements: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::team-*/*"}`, in: "team-red", out: "red"},
		{name: "all but one", statements: all + `,{"Effect":"Deny","Action":"s3:*","Resource":["arn:aws:s3:::secret","arn:aws:s3:::secret/*"]}`, in: "photos", out: "secret"},
		{name: "objects of all buckets", statements: `{"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::*"}`, out: "photos"},
		{name: "all objects", statements: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}`, out: "photos"},
		{name: "one by name beside them", statements: `{"Effect":"Allow","Action":"s3:GetObject","Resource":["arn:aws:s3:::*","arn:aws:s3:::photos/x"]}`, in: "photos", out: "docs"},
		{name: "nothing of S3", statements: `{"Effect":"Allow","Action":"iam:*","Resource":"*"}`, out: "photos"},
		{name: "from elsewhere", statements: `{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}`, out: "photos"},
		{name: "a session with less", statements: all, session: `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}`, out: "docs"},
		{name: "no policy", out: "photos"},
	} {
		compile := func(statements string, k Kind) []*Policy {
			if statements == "" {
				return nil
			}
			p, err := Compile([]byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), Rules{Kind: k})
			if err != nil {
				t.Fatal(row.name, err)
			}
			return []*Policy{p}
		}
		p := &Policies{Identity: compile(row.statements, Identity), Session: compile(row.session, Session)}
		r := &Request{Principal: Principal{Type: User, Account: "123456789012", Name: "ann"}, Keys: map[string][]string{"aws:sourceip": {"192.0.2.7"}}}
		if row.in != "" && !IsBucketVisible(r, p, row.in) {
			t.Errorf("%s: %s is not visible", row.name, row.in)
		}
		if IsBucketVisible(r, p, row.out) {
			t.Errorf("%s: %s is visible", row.name, row.out)
		}
	}
}
