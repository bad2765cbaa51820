package policy

import (
	"strings"
	"testing"
)

// compileShorthand compiles statements such as "+s3:*" (Allow), "-s3:Delete*" (Deny) and
// "!s3:Delete*" (Allow with NotAction). It returns no policy if there are no statements.
func compileShorthand(t *testing.T, k Kind, principal, statements string) []*Policy {
	t.Helper()
	var list []string
	for _, s := range strings.Fields(statements) {
		head := map[byte]string{'+': `"Allow","Action"`, '-': `"Deny","Action"`, '!': `"Allow","NotAction"`}[s[0]]
		text := `{"Effect":` + head + `:"` + s[1:] + `","Resource":["arn:aws:s3:::vault","arn:aws:s3:::vault/*"]`
		if k == Bucket {
			text += `,"Principal":{"AWS":"` + principal + `"}`
		}
		list = append(list, text+"}")
	}
	if list == nil {
		return nil
	}
	p, err := Compile([]byte(`{"Version":"2012-10-17","Statement":[`+strings.Join(list, ",")+`]}`), Rules{Kind: k, Bucket: "vault"})
	if err != nil {
		t.Fatal(err)
	}
	return []*Policy{p}
}

func TestWildcardsRequirePrerequisite(t *testing.T) {
	const owner, other = "111111111111", "222222222222"
	principals := map[string]Principal{
		"user":       {Type: User, Account: owner, ARN: "arn:aws:iam::" + owner + ":user/app"},
		"role":       {Type: AssumedRole, Account: owner, ARN: "arn:aws:iam::" + owner + ":role/app", SessionARN: "arn:aws:sts::" + owner + ":assumed-role/app/job"},
		"root":       {Type: Root, Account: owner, ARN: "arn:aws:iam::" + owner + ":root"},
		"bound root": {Type: Root, Account: owner, ARN: "arn:aws:iam::" + owner + ":root"},
		"guest":      {Type: User, Account: other, ARN: "arn:aws:iam::" + other + ":user/app"},
		"guest root": {Type: Root, Account: other, ARN: "arn:aws:iam::" + other + ":root"},
	}
	// NEW stands for the action, and OLD for its prerequisite.
	tests := []struct {
		caller, identity, session, bucket string
		want                              bool
	}{
		{"user", "+s3:*", "", "", true},
		{"user", "+NEW", "", "", true},
		{"user", "+NEW -OLD", "", "-OLD", true},
		{"user", "+s3:* +NEW -OLD", "", "", true},
		{"user", "+s3:* -NEW", "", "", false},
		{"user", "+s3:* -OLD", "", "", false},
		{"user", "+* -OLD", "", "", false},
		{"user", "+NEW*", "", "", false},
		{"user", "+NEW* +OLD", "", "", true},
		{"user", "!OLD", "", "", false},
		{"user", "!s3:GetObject", "", "", true},
		{"user", "+OLD", "", "", false},

		{"user", "+s3:*", "", "-OLD", false},
		{"user", "-OLD", "", "+s3:*", false},
		{"user", "", "", "!OLD", false},
		{"user", "+OLD", "", "!OLD", true},
		{"user", "+s3:* -OLD", "", "+NEW", true},

		{"user", "+s3:*", "+s3:* -OLD", "", false},
		{"user", "+s3:*", "!OLD", "", false},
		{"user", "+s3:*", "+NEW", "", true},
		{"user", "+NEW", "+s3:*", "", true},
		{"user", "+NEW", "+NEW", "-OLD", true},
		{"user", "+NEW", "+s3:* -OLD", "", false},
		{"user", "+s3:* -OLD", "+NEW", "", false},
		{"user", "+s3:*", "+NEW", "-OLD", false},
		{"role", "", "-OLD", "+s3:*", false},
		{"role", "", "-OLD", "+NEW", true},

		{"guest", "+s3:*", "", "+s3:*", true},
		{"guest", "+s3:*", "", "+NEW -OLD", true},
		{"guest", "+NEW", "", "+s3:*", true},
		{"guest", "+NEW", "+NEW", "+s3:* -OLD", false},
		{"guest", "+s3:* -OLD", "", "+NEW", false},
		{"guest root", "", "", "+NEW", true},
		{"guest root", "", "", "!OLD", false},
		{"guest root", "", "+NEW", "+s3:* -OLD", false},

		{"root", "", "", "-OLD", true},
		{"root", "", "+s3:*", "-OLD", false},
		{"root", "", "+s3:* -OLD", "", false},
		{"root", "", "+NEW", "-OLD", true},
		{"bound root", "", "", "-OLD", false},
		{"bound root", "", "+NEW", "-OLD", false},
		{"bound root", "", "", "+NEW -OLD", true},
	}
	for action, prerequisite := range map[string]string{UpdateObjectEncryption: DeleteObjectVersion, ManageCustomerKeys: PutEncryptionConfiguration} {
		expand := strings.NewReplacer("NEW", strings.ToUpper(action), "OLD", prerequisite).Replace
		for _, test := range tests {
			r := Request{Action: action, Principal: principals[test.caller], Resource: Resource{Bucket: "vault", Key: "backup", BucketOwner: owner}}
			p := Policies{
				Identity: compileShorthand(t, Identity, "", expand(test.identity)), Session: compileShorthand(t, Session, "", expand(test.session)),
				RootAccessRemoved: test.caller == "bound root",
			}
			grantee := r.Principal.ARN
			if r.Principal.Type == AssumedRole {
				grantee = r.Principal.SessionARN
			}
			for _, one := range compileShorthand(t, Bucket, grantee, expand(test.bucket)) {
				p.Bucket = one
			}
			if d := Evaluate(&r, &p); d.Allowed() != test.want {
				t.Errorf("%s, %+v: %s %s", action, test, d.Effect, d.Reason(action))
			}
		}
	}
}
