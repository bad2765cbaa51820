package policy

import (
	"fmt"
	"testing"
)

func TestUnknownAddressNeverSatisfiesOrEscapesCondition(t *testing.T) {
	clauses := []string{
		`"Resource":"*","Condition":{"Null":{"aws:SourceIp":"true"}}`,
		`"Resource":"*","Condition":{"Null":{"aws:SourceIp":"false"}}`,
		`"Resource":"*","Condition":{"StringEquals":{"aws:Referer":"${aws:SourceIp}"}}`,
		`"Resource":"*","Condition":{"StringNotEquals":{"aws:Referer":"${aws:SourceIp}"}}`,
		`"Resource":"arn:aws:s3:::own/${aws:SourceIp}"`,
		`"NotResource":"arn:aws:s3:::own/${aws:SourceIp}"`,
	}
	for _, set := range []string{"", "ForAllValues:", "ForAnyValue:"} {
		for _, operator := range []string{"IpAddress", "NotIpAddress", "StringLike", "StringNotLike"} {
			for _, suffix := range []string{"", "IfExists"} {
				clauses = append(clauses, fmt.Sprintf(`"Resource":"*","Condition":{"%s":{"aws:SourceIp":"10.0.0.0/8"}}`, set+operator+suffix))
			}
		}
	}
	for _, clause := range clauses {
		for effect, want := range map[string]Effect{"Allow": ImplicitDeny, "Deny": ExplicitDeny} {
			doc := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":%q,"Action":"s3:*",%s}]}`, effect, clause)
			p, err := Compile([]byte(doc), Rules{Kind: Identity})
			if err != nil {
				t.Fatal(err)
			}
			for _, key := range []string{"a", "unknown"} {
				r := Request{Action: GetObject, Principal: testPrincipals()["alice"], Resource: tableResource("own/" + key)}
				r.Keys = map[string][]string{"aws:sourceip": {"unknown"}, "aws:referer": {key}}
				if got := Evaluate(&r, &Policies{Identity: []*Policy{p}}).Effect; got != want {
					t.Errorf("%s with %s for key %q: got %s, want %s", effect, clause, key, got, want)
				}
			}
		}
	}
}
