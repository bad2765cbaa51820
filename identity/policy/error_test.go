package policy

import (
	"strings"
	"testing"
)

// An error starts with AWS's exact message, followed by the location of the problem and a hint.
func TestErrorsIncludeCause(t *testing.T) {
	const good = `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::own/*"}`
	second := func(statement string) string {
		return `{"Version":"2012-10-17","Statement":[` + good + "," + statement + "]}"
	}
	bucket := Rules{Kind: Bucket, Bucket: "own", Strict: true}
	for _, row := range []struct {
		rules Rules
		doc   string
		want  []string // substrings, in order
	}{
		{bucket, second(`{"Sid":"Read all","Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:FetchObject"],"Resource":"arn:aws:s3:::own/*"}`),
			[]string{"Policy has invalid action (", `statement 2 "Read all"`, `S3 has no action "s3:FetchObject"`}},
		{bucket, second(`{"Effect":"allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own/*"}`), []string{"Invalid effect: allow (", "statement 2", `"Allow" or "Deny"`}},
		{bucket, second(`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::other/*"}`),
			[]string{"Policy has invalid resource (", "statement 2", `"arn:aws:s3:::other/*"`, `"arn:aws:s3:::own/"`}},
		{bucket, second(`{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::own"}`),
			[]string{"Action does not apply to any resource(s) in statement (", "statement 2", "s3:PutObject applies to objects", `"arn:aws:s3:::own/*"`}},
		{bucket, second(`{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::own/*"}`), []string{"s3:ListBucket applies to the bucket", `"arn:aws:s3:::own"`}},
		{bucket, second(`{"Effect":"Allow","Principal":{"AWS":"ann"},"Action":"s3:*","Resource":"arn:aws:s3:::own/*"}`),
			[]string{"Invalid principal in policy (", "statement 2", `Principal, AWS: "ann"`, "the ARN of"}},
		{bucket, second(`{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111111111111:group/staff"},"Action":"s3:*","Resource":"arn:aws:s3:::own/*"}`), []string{"is a group", "list its users"}},
		{bucket, second(`{"Effect":"Allow","Principal":{"AWS":"AIDAABCDEFGHIJKLMNOP"},"Action":"s3:*","Resource":"arn:aws:s3:::own/*"}`), []string{"has been deleted"}},
		{bucket, second(`{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own/*","Condition":{"IpAddress":{"aws:SourceIp":["10.0.0.1","here"]}}}`),
			[]string{"Invalid IP address in Conditions (", "Condition, IpAddress, aws:SourceIp", `"here"`, "203.0.113.0/24"}},
		{bucket, second(`{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own/*","Conditions":{}}`), []string{"Unknown field Conditions (", "statement 2", "NotResource and Condition"}},
		{bucket, "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [,]\n}", []string{"This policy contains invalid Json (", "line 3, column 17"}},
		{bucket, "\n\n {\"Statement\":{},\"é\":1,\"é\":2}", []string{"line 3, column 27", `"é"`}},
		{bucket, `{"Statement":[`, []string{"ends before its closing brace"}},
		{bucket, "[]", []string{"the first byte must be '{' (", `starts with "[]"`}},
		{Rules{}, `{"Version":"2012-10-18","Statement":[]}`, []string{"Syntax errors in policy. (", `Version must be "2012-10-17" or "2008-10-17", but is "2012-10-18"`}},
		{Rules{}, `{"Statement":[{"Sid":"A","Effect":"Allow","Action":"GetObject","Resource":"*"}]}`, []string{"prefaced by a vendor", `statement 1 "A"`, `"GetObject"`}},
		{Rules{}, `{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"photos/*"}]}`, []string{`Resource photos/* must be in ARN format or "*".`, "statement 1", `arn:aws:s3:::BUCKET/*`}},
	} {
		_, err := Compile([]byte(row.doc), row.rules)
		e, ok := AsError(err)
		if !ok {
			t.Errorf("%s is accepted", row.doc)
			continue
		}
		rest := e.ClientMessage()
		for _, part := range row.want {
			_, after, found := strings.Cut(rest, part)
			if !found {
				t.Errorf("%s: %q is missing or out of order in %q", row.doc, part, e.ClientMessage())
				break
			}
			rest = after
		}
	}
}

func TestErrorsStayShort(t *testing.T) {
	long := strings.Repeat("é", 10000)
	for _, statement := range []string{
		`{"Sid":"` + long + `"}`, `{"` + long + `":1}`, `{"Effect":"` + long + `"}`, `{"Effect":"Deny","Principal":{"` + long + `":"a"}}`, `{"Effect":"Deny","Principal":{"AWS":"` + long + `"}}`,
		`{"Effect":"Deny","Principal":"*","Action":"` + long + `"}`, `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"` + long + `"}`,
		`{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own","Condition":{"` + long + `":{}}}`,
		`{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own","Condition":{"Bool":{"` + long + `":1}}}`,
		`{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own","Condition":{"Bool":{"aws:x":"` + long + `"}}}`,
	} {
		for _, k := range []Kind{Bucket, Identity, Trust} {
			_, err := Compile([]byte(`{"Statement":`+statement+"}"), Rules{Kind: k, Bucket: "own"})
			if e, ok := AsError(err); !ok || len(e.ClientMessage()) > 1200 || strings.ToValidUTF8(e.ClientMessage(), "") != e.ClientMessage() {
				t.Errorf("%.40s: an error of %d bytes", statement, len(err.Error()))
			}
		}
	}
}

// A principal with an ID keeps its permissions when renamed, and a new principal with the old name
// gets none.
func TestPrincipalsMatchByUniqueID(t *testing.T) {
	alice := testPrincipals()["alice"]
	role := testPrincipals()["role"]
	renamed, successor := alice, alice
	renamed.ARN, renamed.Name = strings.Replace(alice.ARN, "alice", "alicia", 1), "alicia"
	successor.ID = "AIDAANOTHER"
	newRole := role
	newRole.ID = "AROAANOTHER:job1"
	for _, row := range []struct {
		who     Principal
		name    string
		ids     map[string]string
		applies bool
	}{
		{alice, alice.ARN, nil, true}, {successor, alice.ARN, nil, true}, {renamed, alice.ARN, nil, false},
		{alice, alice.ARN, map[string]string{alice.ARN: alice.ID}, true},
		{successor, alice.ARN, map[string]string{alice.ARN: alice.ID}, false},
		{renamed, alice.ARN, map[string]string{alice.ARN: alice.ID}, true},
		{role, role.ARN, map[string]string{role.ARN: "AROABUILDER"}, true},
		{newRole, role.ARN, map[string]string{role.ARN: "AROABUILDER"}, false},
		{role, role.SessionARN, map[string]string{role.SessionARN: role.ID}, true},
		{newRole, role.SessionARN, map[string]string{role.SessionARN: role.ID}, false},
		{testPrincipals()["anon"], alice.ARN, map[string]string{alice.ARN: alice.ID}, false},
		{testPrincipals()["ghost"], alice.ARN, map[string]string{alice.ARN: alice.ID}, false},
	} {
		for _, element := range []string{"Principal", "NotPrincipal"} {
			p := compile(t, `{"Statement":{"Effect":"Deny","`+element+`":{"AWS":"`+row.name+`"},"Action":"s3:*","Resource":"arn:aws:s3:::own"}}`, Rules{Kind: Bucket, Bucket: "own", IDs: row.ids})
			d := Evaluate(&Request{Action: ListBucket, Resource: Resource{Bucket: "own", BucketOwner: mainAccount}, Principal: row.who}, &Policies{Bucket: p})
			if got := d.Effect == ExplicitDeny; got != (row.applies == (element == "Principal")) {
				t.Errorf("%s %s with %v for %s %s: %v", element, row.name, row.ids, row.who.ARN, row.who.ID, d.Effect)
			}
		}
	}
}

func TestWithCurrentNamesChangesOnlyPrincipals(t *testing.T) {
	const name, other = "arn:aws:iam::111111111111:user/alice", "arn:aws:iam::111111111111:user/alicia"
	text := `{"Version":"2012-10-17","Statement":[{"Sid":"` + name + `","Effect":"Deny","Principal":{"AWS":"` + name + `"},"Action":"s3:*","Resource":"arn:aws:s3:::own",` +
		`"Condition":{"StringEquals":{"aws:PrincipalArn":"` + name + `"}}}]}`
	r := Rules{Kind: Bucket, Bucket: "own", IDs: map[string]string{name: "AIDAALICE"}}
	for now, want := range map[string]string{name: name, other: other, "": "AIDAALICE"} {
		got := WithCurrentNames(text, r, func(string) (string, bool) { return now, now != "" })
		if got != strings.Replace(text, `{"AWS":"`+name, `{"AWS":"`+want, 1) {
			t.Errorf("current name %q: got %s", now, got)
		}
	}
	if got := WithCurrentNames("{unreadable", r, func(string) (string, bool) { return "", false }); got != "{unreadable" {
		t.Errorf("got %s", got)
	}
}
