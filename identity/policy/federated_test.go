package policy

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const (
	idpName = "id.example.com:8443/realms/Staff"
	idpARN  = "arn:aws:iam::111111111111:oidc-provider/" + idpName
)

func compileTrust(t testing.TB, statements string, strict bool) (*Policy, error) {
	t.Helper()
	statements = strings.NewReplacer("IDP:", idpName+":", "IDPARN", idpARN).Replace(statements)
	return Compile([]byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), Rules{Kind: Trust, Account: "111111111111", Strict: strict})
}

// bearerRequest returns a web identity request. claims holds alternating names and values.
func bearerRequest(action string, claims ...string) *Request {
	r := &Request{Action: action, Resource: Resource{ARN: "arn:aws:iam::111111111111:role/r", BucketOwner: "111111111111"},
		Principal: Principal{Type: Federated, ARN: idpARN}, Keys: map[string][]string{}}
	for i := 0; i < len(claims); i += 2 {
		key := claims[i]
		if !strings.Contains(key, ":") {
			key = strings.ToLower(idpName) + ":" + key
		}
		r.Keys[key] = append(r.Keys[key], claims[i+1])
	}
	return r
}

const federated = `{"Effect":"Allow","Principal":{"Federated":"IDPARN"},"Action":"sts:AssumeRoleWithWebIdentity","Condition":`

func TestEvaluateWebIdentity(t *testing.T) {
	for _, c := range []struct {
		name, statements string
		claims           []string
		want             bool
	}{
		{"by sub", federated + `{"StringEquals":{"IDP:sub":"ann","IDP:aud":"app"}}}`, []string{"sub", "ann", "aud", "app"}, true},
		{"another sub", federated + `{"StringEquals":{"IDP:sub":"ann"}}}`, []string{"sub", "Ann"}, false},
		{"another audience", federated + `{"StringEquals":{"IDP:sub":"ann","IDP:aud":"app"}}}`, []string{"sub", "ann", "aud", "x"}, false},
		{"one of several groups", federated + `{"ForAnyValue:StringLike":{"IDP:groups":"ops-*"}}}`, []string{"sub", "x", "groups", "a", "groups", "ops-1"}, true},
		{"by a tag", federated + `{"StringEquals":{"aws:RequestTag/Team":"a"}}}`, []string{"aws:requesttag/team", "a"}, true},
		{"all users, by an older policy", federated + `{"StringEquals":{"IDP:aud":"app"}}}`, []string{"sub", "ann", "aud", "app"}, false},
		{"everybody with credentials", `{"Effect":"Allow","Principal":"*","Action":"sts:*"}`, []string{"sub", "ann"}, false},
		{"everybody with credentials and a claim", `{"Effect":"Allow","Principal":"*","Action":"sts:*","Condition":{"StringEquals":{"IDP:sub":"ann"}}}`, []string{"sub", "ann"}, false},
		{"another provider", strings.Replace(federated, "IDPARN", "IDPARN2", 1) + `{"StringEquals":{"IDP:sub":"ann"}}}`, []string{"sub", "ann"}, false},
		{"another action", strings.Replace(federated, "WithWebIdentity", "", 1) + `{"StringEquals":{"IDP:sub":"ann"}}}`, []string{"sub", "ann"}, false},
		{"denied to all", federated + `{"StringEquals":{"IDP:sub":"ann"}}},{"Effect":"Deny","Principal":"*","Action":"sts:*","Condition":{"StringEquals":{"IDP:email":"a@b"}}}`, []string{"sub", "ann", "email", "a@b"}, false},
		{"denied to others", federated + `{"StringEquals":{"IDP:sub":"ann"}}},{"Effect":"Deny","NotPrincipal":{"Federated":"IDPARN"},"Action":"sts:*"}`, []string{"sub", "ann"}, true},
	} {
		p, err := compileTrust(t, c.statements, false)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if d := EvaluateWebIdentity(bearerRequest(AssumeRoleWithWebIdentity, c.claims...), p); d.Allowed() != c.want {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
}

// A statement for an identity provider grants nothing to principals with credentials.
func TestFederatedStatementAppliesOnlyToTokens(t *testing.T) {
	p, err := compileTrust(t, strings.Replace(federated, "AssumeRoleWithWebIdentity", "*", 1)+`{"StringLike":{"aws:RequestTag/Team":"a*"}}}`, true)
	if err != nil {
		t.Fatal(err)
	}
	r := bearerRequest("sts:AssumeRole", "aws:requesttag/team", "a")
	r.Principal = Principal{Type: User, Account: "111111111111", ARN: "arn:aws:iam::111111111111:user/ann", ID: "AIDA"}
	if d := EvaluateAssumeRole(r, p, []*Policy{allowEverything(t)}, nil); d.Allowed() {
		t.Errorf("%+v", d)
	}
}

// allowEverything returns an administrator's policy.
func allowEverything(t *testing.T) *Policy {
	t.Helper()
	p, err := Compile([]byte(`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`), Rules{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestTrustingAllProviderUsersIsRejected(t *testing.T) {
	for conditions, good := range map[string]bool{
		`{}`:                                                        false,
		`{"StringEquals":{"IDP:aud":"app"}}`:                        false,
		`{"StringLike":{"IDP:sub":"*"}}`:                            false,
		`{"StringLike":{"IDP:sub":["a","?*"]}}`:                     false,
		`{"StringEquals":{"IDP:sub":"${IDP:sub}"}}`:                 false,
		`{"StringNotEquals":{"IDP:sub":"ann"}}`:                     false,
		`{"StringEqualsIfExists":{"IDP:sub":"ann"}}`:                false,
		`{"ForAllValues:StringEquals":{"IDP:groups":"a"}}`:          false,
		`{"Null":{"IDP:sub":"false"}}`:                              false,
		`{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`:               false,
		`{"StringEquals":{"sts:RoleSessionName":"ann"}}`:            false,
		`{"StringEquals":{"other.example.com:sub":"ann"}}`:          false,
		`{"Bool":{"IDP:email_verified":"true"}}`:                    false,
		`{"StringEquals":{"IDP:sub":"ann"}}`:                        true,
		`{"StringLike":{"IDP:sub":"system:serviceaccount:apps:*"}}`: true,
		`{"StringEquals":{"IDP:azp":"batch"}}`:                      true,
		`{"ForAnyValue:StringEquals":{"IDP:groups":["a","b"]}}`:     true,
		`{"StringEquals":{"aws:RequestTag/Team":"a"}}`:              true,
	} {
		p, err := compileTrust(t, federated+conditions+`}`, true)
		if (err == nil) != good {
			t.Errorf("%s: %v", conditions, err)
		}
		if e, ok := AsError(err); !good && (!ok || e.Code != CodeMalformedPolicyDocument || !strings.Contains(e.ClientMessage(), "every user of the identity provider "+idpName) || !strings.Contains(e.ClientMessage(), idpName+":sub")) {
			t.Errorf("%s: error %v does not explain the cause", conditions, err)
		}
		if old, err := compileTrust(t, federated+conditions+`}`, false); err != nil || good && old.String() != p.String() {
			t.Errorf("%s does not compile as a stored policy: %v", conditions, err)
		}
	}
}

// No trust policy that passes the strict checks may allow a user that it does not list.
func TestStrictTrustPolicyDeniesUnlistedUsers(t *testing.T) {
	accepted := 0
	rapid.Check(t, func(t *rapid.T) {
		operators := map[string]map[string]any{}
		for range rapid.IntRange(0, 3).Draw(t, "conditions") {
			operator := rapid.SampledFrom([]string{"", "ForAllValues:", "ForAnyValue:"}).Draw(t, "set") +
				rapid.SampledFrom([]string{"StringEquals", "StringNotEquals", "StringLike", "StringNotLike", "StringEqualsIgnoreCase"}).Draw(t, "operator") +
				rapid.SampledFrom([]string{"", "IfExists"}).Draw(t, "exists")
			key := rapid.SampledFrom([]string{idpName + ":sub", idpName + "/:sub", idpName + ":aud", idpName + ":groups", "aws:RequestTag/team", "aws:SourceIp", "x:sub"}).Draw(t, "key")
			if operators[operator] == nil {
				operators[operator] = map[string]any{}
			}
			operators[operator][key] = rapid.SliceOfN(rapid.SampledFrom([]string{"*", "?", "**", "", "ann", "a*", "app", "${" + idpName + ":sub}", "${aws:SourceIp}", "ops"}), 1, 3).Draw(t, "values")
		}
		text, err := json.Marshal(operators)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Federated":%q},"Action":"sts:*","Condition":%s}]}`, idpARN, text), Rules{Kind: Trust, Strict: true})
		if err != nil {
			return
		}
		accepted++
		r := bearerRequest(AssumeRoleWithWebIdentity, "sub", "stranger", "aud", "app", "groups", "zz", "aws:requesttag/team", "zz", "aws:sourceip", "10.0.0.1")
		if rapid.Bool().Draw(t, "no groups") {
			delete(r.Keys, strings.ToLower(idpName)+":groups")
		}
		slashed := maps.Clone(r.Keys)
		for k, v := range r.Keys {
			slashed[strings.Replace(k, strings.ToLower(idpName)+":", strings.ToLower(idpName)+"/:", 1)] = v
		}
		r.Keys = slashed
		if d := EvaluateWebIdentity(r, p); d.Allowed() {
			t.Fatalf("%s allows an unlisted user", text)
		}
	})
	if accepted == 0 {
		t.Error("no policy was accepted")
	}
}

func TestFailedConditionsReportBothValues(t *testing.T) {
	p, err := compileTrust(t, `{"Sid":"Pods","Effect":"Allow","Principal":{"Federated":"IDPARN"},"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"StringEquals":{"IDP:sub":["ann","bob"],"IDP:aud":"app"},"StringLike":{"IDP:team":"a*"}}}`, true)
	if err != nil {
		t.Fatal(err)
	}
	misses, named := p.FailedConditions(bearerRequest(AssumeRoleWithWebIdentity, "sub", "eve", "aud", "app"))
	want := fmt.Sprintf("[{1 Pods StringEquals %[1]s:sub [ann bob] [eve]} {1 Pods StringLike %[1]s:team [a*] []}]", idpName)
	if got := fmt.Sprint(misses); !named || got != want {
		t.Errorf("%v %s\nwant %s", named, got, want)
	}
	if _, named := p.FailedConditions(bearerRequest("sts:AssumeRole")); named {
		t.Error("a statement for a different action was matched")
	}
}
