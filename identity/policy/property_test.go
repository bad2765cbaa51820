package policy

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// sampleActions returns the actions for generated policies. The sample sets are small, so that
// statements often match requests.
func sampleActions() []string {
	return []string{"*", "s3:*", "s3:GetObject", "s3:Get*", "s3:?utObject", "S3:putobject", "s3:*BucketPolicy", "s3:ListBucket", "s3:DeleteObject"}
}

func sampleResources() []string {
	return []string{"arn:aws:s3:::own", "arn:aws:s3:::own/*", "arn:aws:s3:::own/a*", "arn:aws:s3:::*", "arn:aws:s3:::own/a/?", "arn:aws:s3:::own/${aws:username}/*",
		"arn:aws:s3:::own/${aws:PrincipalTag/t, 'a'}/*", "arn:aws:s3:::own/${*}*", "arn:aws:s3:::own/*a?b*"}
}

func samplePrincipals() []string {
	return []string{`"*"`, `{"AWS":"*"}`, `{"AWS":"111111111111"}`, `{"AWS":"arn:aws:iam::222222222222:root"}`, `{"AWS":["arn:aws:iam::111111111111:user/alice","222222222222"]}`,
		`{"AWS":"arn:aws:iam::222222222222:user/carol"}`, `{"CanonicalUser":"c111111111111"}`, `{"AWS":"arn:aws:iam::111111111111:role/builder"}`,
		`{"AWS":["arn:aws:iam::111111111111:role/builder","arn:aws:sts::111111111111:assumed-role/builder/job1"]}`, `{"Service":"x.amazonaws.com"}`}
}

// sampleConditions returns groups of operators with keys and values of the matching type.
func sampleConditions() []struct{ operators, keys, values string } {
	return []struct{ operators, keys, values string }{
		{"StringEquals StringNotEquals StringEqualsIgnoreCase StringNotEqualsIgnoreCase StringLike StringNotLike",
			"s3:prefix aws:TagKeys aws:username s3:ExistingObjectTag/t aws:PrincipalTag/t", "a A a* ?b ${aws:username} ${aws:PrincipalTag/t} ${aws:PrincipalTag/u,'b'} alice ${*}"},
		{"NumericEquals NumericNotEquals NumericLessThan NumericLessThanEquals NumericGreaterThan NumericGreaterThanEquals", "s3:max-keys aws:EpochTime", "0 1 2 1.5 -1 1778051289"},
		{"DateEquals DateNotEquals DateLessThan DateLessThanEquals DateGreaterThan DateGreaterThanEquals", "aws:CurrentTime s3:object-lock-retain-until-date",
			"2026-05-06T07:08:09Z 2026-05-06 2026-05-07T00:00Z 1778051289 2027"},
		{"Bool", "aws:SecureTransport", "true false True"},
		{"BinaryEquals", "aws:Blob", "YQ== YWI="},
		{"IpAddress NotIpAddress", "aws:SourceIp", "10.0.0.0/8 10.1.2.3 2001:db8::/32 10.1.0.0/17"},
		{"ArnEquals ArnLike ArnNotEquals ArnNotLike", "aws:PrincipalArn aws:SourceArn", "arn:aws:iam::*:user/a* arn:aws:s3:::own arn:aws:iam::${aws:PrincipalAccount}:root arn:*:s3:::* *"},
		{"Null", "s3:prefix aws:username aws:TagKeys aws:SourceIp", "true false"},
	}
}

func drawOne(t *rapid.T, name string, from []string) string {
	return rapid.SampledFrom(from).Draw(t, name)
}

func drawFew(t *rapid.T, name string, from []string, minLen int) []string {
	return rapid.SliceOfN(rapid.SampledFrom(from), minLen, 3).Draw(t, name)
}

func drawCondition(t *rapid.T) string {
	var operators []string
	used := map[string]bool{}
	for range rapid.IntRange(0, 2).Draw(t, "conditions") {
		of := rapid.SampledFrom(sampleConditions()).Draw(t, "class")
		o := drawOne(t, "operator", strings.Fields(of.operators))
		if o != "Null" {
			o = drawOne(t, "set", []string{"", "", "", "ForAllValues:", "ForAnyValue:"}) + o + drawOne(t, "suffix", []string{"", "", "IfExists"})
		}
		if used[o] {
			continue
		}
		used[o] = true
		values, _ := json.Marshal(drawFew(t, "values", strings.Fields(of.values), 0))
		operators = append(operators, fmt.Sprintf("%q:{%q:%s}", o, drawOne(t, "key", strings.Fields(of.keys)), values))
	}
	return "{" + strings.Join(operators, ",") + "}"
}

func drawPolicy(t *rapid.T, k Kind) string {
	var all []string
	for i := range rapid.IntRange(1, 4).Draw(t, "statements") {
		effect := drawOne(t, "effect", []string{"Allow", "Allow", "Deny"})
		s := fmt.Sprintf(`{"Sid":"S%d","Effect":%q`, i, effect)
		if k == Bucket {
			name := "Principal"
			if effect == "Deny" {
				name = drawOne(t, "not principal", []string{name, "NotPrincipal"})
			}
			s += fmt.Sprintf(",%q:%s", name, drawOne(t, "principal", samplePrincipals()))
		}
		actions, _ := json.Marshal(drawFew(t, "actions", sampleActions(), 1))
		resources := sampleResources()
		if k != Bucket {
			resources = append(resources, "*", "arn:aws:s*:::own/*", "arn:aws:s3:::far/*")
		}
		resource, _ := json.Marshal(drawFew(t, "resources", resources, 1))
		s += fmt.Sprintf(`,%q:%s,%q:%s`, drawOne(t, "not action", []string{"Action", "Action", "NotAction"}), actions,
			drawOne(t, "not resource", []string{"Resource", "Resource", "NotResource"}), resource)
		all = append(all, s+`,"Condition":`+drawCondition(t)+"}")
	}
	return fmt.Sprintf(`{"Version":%q,"Statement":[%s]}`, drawOne(t, "version", []string{version2012, version2012, version2008}), strings.Join(all, ","))
}

func drawRequest(t *rapid.T) *Request {
	r := &Request{Keys: map[string][]string{}, Time: tableTime()}
	r.Action = drawOne(t, "action", []string{GetObject, PutObject, ListBucket, DeleteObject, PutBucketPolicy, GetBucketPolicy, ListAllMyBuckets, "s3:getobject"})
	r.Resource = tableResource(drawOne(t, "resource", []string{"own", "own/a", "own/a/b", "own/alice/x", "own/xaéb", "own/*", "own2/a", "far/a", "foreign/a", "-"}))
	r.Principal = testPrincipals()[drawOne(t, "principal", []string{"main", "alt", "alice", "bob", "carol", "role", "altrole", "anon"})]
	for key, values := range map[string][]string{
		"s3:prefix": {"a", "ab", "b", ""}, "aws:tagkeys": {"a", "A", "b", "alice"}, "s3:existingobjecttag/t": {"a", "alice", "*"}, "aws:principaltag/t": {"a", "b", "*"},
		"s3:max-keys": {"0", "1", "2", "1.5", "x"}, "s3:object-lock-retain-until-date": {"2026-05-06", "2027-01-01T00:00:00Z", "x"},
		"aws:securetransport": {"true", "false"}, "aws:blob": {"YQ==", "YWI="}, "aws:sourceip": {"10.1.2.3", "11.0.0.1", "2001:db8::1", "x"},
		"aws:sourcearn": {"arn:aws:s3:::own", "arn:aws:s3:::own2", "x"}, "aws:username": {"alice"},
	} {
		if n := rapid.IntRange(0, 2).Draw(t, key); n > 0 {
			r.Keys[key] = rapid.SliceOfN(rapid.SampledFrom(values), n, n).Draw(t, key+" values")
		}
	}
	return r
}

// Evaluate must agree with the reference evaluator for all policies and requests.
func TestEvaluateAgreesWithReference(t *testing.T) {
	seen := map[Effect]int{}
	rapid.Check(t, func(t *rapid.T) {
		var p Policies
		var w rawPolicies
		add := func(k Kind) *Policy {
			doc := drawPolicy(t, k)
			c, err := Compile([]byte(doc), Rules{Kind: k, Bucket: "own", MaxSize: MaxBucket})
			if err != nil {
				t.Fatalf("%v\n%s", err, doc)
			}
			switch k {
			case Bucket:
				w.bucket, w.public = doc, c.IsPublic()
			case Session:
				w.session = append(w.session, doc)
			default:
				w.identity = append(w.identity, doc)
			}
			return c
		}
		r := drawRequest(t)
		for range rapid.IntRange(0, 2).Draw(t, "identity") {
			p.Identity = append(p.Identity, add(Identity))
		}
		if rapid.Bool().Draw(t, "session") {
			p.Session = append(p.Session, add(Session))
		}
		if rapid.Bool().Draw(t, "bucket") {
			p.Bucket = add(Bucket)
		}
		p.ACL, p.RestrictPublicBuckets, p.RootAccessRemoved = rapid.Bool().Draw(t, "acl"), rapid.Bool().Draw(t, "restrict"), rapid.Bool().Draw(t, "gave up")
		w.acl, w.restrict, w.rootAccessRemoved = p.ACL, p.RestrictPublicBuckets, p.RootAccessRemoved
		d := Evaluate(r, &p)
		if slow := referenceEvaluate(r, &w); slow != d.Effect {
			t.Fatalf("%s, and the reference says %s\n%+v\n%+v", d.Effect, slow, r, w)
		}
		seen[d.Effect]++
	})
	if len(seen) < 3 && !t.Failed() {
		t.Errorf("only these effects were seen: %v", seen)
	}
}

// Wildcard matching must agree with the dynamic programming reference implementation.
func TestPatternAgreesWithReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOfN(rapid.RuneFrom([]rune("abé*")), 0, 24, -1).Draw(t, "text")
		glob := rapid.StringOfN(rapid.RuneFrom([]rune("abé***??")), 0, 16, -1).Draw(t, "pattern")
		p, err := parsePattern(glob, true, false)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := matchTokens(p.tokens, text), refGlob(refPattern(glob, true), text); got != want {
			t.Fatalf("%q matches %q: %v, want %v", glob, text, got, want)
		}
		for i := range text {
			if refGlob(refPattern(glob, true), text) && !p.canMatchPrefix(text[:i]) {
				t.Fatalf("%q matches %q, but canMatchPrefix(%q) is false", glob, text, text[:i])
			}
		}
	})
}

// An upgrade gives stored policies the dialect Both. They must stay valid, and must not allow more
// than either dialect does.
func TestBothDialectsAllowNoMoreThanEither(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		identity, session, bucket := drawPolicy(t, Identity), drawPolicy(t, Session), drawPolicy(t, Bucket)
		policies := map[Dialect]*Policies{}
		hasSession := rapid.Bool().Draw(t, "session")
		for _, d := range []Dialect{AWS, MinIO, Both} {
			add := func(k Kind, doc string) *Policy {
				p, err := Compile([]byte(doc), Rules{Kind: k, Dialect: d, Bucket: "own", MaxSize: MaxBucket})
				if err != nil {
					t.Fatalf("%s: %v\n%s", d, err, doc)
				}
				return p
			}
			policies[d] = &Policies{Identity: []*Policy{add(Identity, identity)}, Bucket: add(Bucket, bucket)}
			if hasSession {
				policies[d].Session = []*Policy{add(Session, session)}
			}
		}
		r := drawRequest(t)
		for _, r.Action = range []string{r.Action, GetObjectVersion, ListBucketVersions, GetObjectAcl} {
			allows := func(d Dialect) bool { return Evaluate(r, policies[d]).Allowed() }
			// For signed requests, only the dialect Both extends a bucket's Deny to versions.
			mayBeStricter := r.Principal.Type != Anonymous && strings.Contains(r.Action, "Version")
			if got, want := allows(Both), allows(AWS) && allows(MinIO); got != want && (got || !mayBeStricter) {
				t.Fatalf("%+v: both %v, AWS %v, MinIO %v", r, allows(Both), allows(AWS), allows(MinIO))
			}
		}
	})
}
