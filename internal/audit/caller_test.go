package audit

import (
	"testing"
)

func TestCallerName(t *testing.T) {
	for line, want := range map[string]string{
		`{"user":"root"}`:                                    "root",
		`{"user":"arn:aws:iam::1:root"}`:                     "root",
		`{"user":"lifecycle"}`:                               "lifecycle",
		`{"user":"arn:aws:iam::1:user/staff/ann"}`:           "ann",
		`{"user":"arn:aws:iam::1:user/Root"}`:                "user/Root",
		`{"user":"arn:aws:iam::1:user/lifecycle"}`:           "user/lifecycle",
		`{"user":"arn:aws:iam::1:user/anonymous"}`:           "user/anonymous",
		`{"user":"arn:aws:iam::1:user/assumed-role/x/ann"}`:  "ann",
		`{"user":"arn:aws:sts::1:assumed-role/etl/root"}`:    "role/etl/root",
		`{"user":"arn:aws:sts::1:federated-user/root"}`:      "federated-user/root",
		`{"user":"replication-source/root"}`:                 "replication-source/root",
		`{"user":"arn:aws:iam::1:user/ldap%3Acn=a%2Fb,o=c"}`: "ldap:cn=a/b,o=c",
		`{"subject":"root"}`:                                 "oidc/root",
		`{"claimedAccessKey":"ann"}`:                         "(unverified:ann)",
		`{"accessKey":"ann"}`:                                "(unverified:ann)", // written by 0.3.0
		`{}`:                                                 "anonymous",
	} {
		w, err := parseLine([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		if got := w.Caller(); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
