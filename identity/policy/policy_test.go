package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

func compile(t testing.TB, doc string, r Rules) *Policy {
	t.Helper()
	p, err := Compile([]byte(doc), r)
	if err != nil {
		t.Fatalf("%v\n%s", err, doc)
	}
	return p
}

// Size limits exclude white space and are inclusive.
func TestDocumentSizeLimits(t *testing.T) {
	frame := `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own/%s"}}`
	fill := func(n int) string { return fmt.Sprintf(frame, strings.Repeat("a", n-len(frame)+2)) }
	bucket := Rules{Kind: Bucket, Bucket: "own"}
	if p := compile(t, strings.Repeat(" \n", 10<<10)+fill(MaxBucket)+"\n\n", bucket); p.Size() != MaxBucket {
		t.Errorf("size is %d, want %d", p.Size(), MaxBucket)
	}
	for _, c := range []struct {
		doc     string
		rules   Rules
		message string
	}{
		{fill(MaxBucket + 1), bucket, "MalformedPolicy: Normalized policy document exceeds the maximum allowed size of 20480 bytes"},
		{strings.Repeat(" ", 1<<20) + "{}", bucket, "MalformedPolicy: Normalized policy document exceeds the maximum allowed size of 20480 bytes"},
		{`{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::` + strings.Repeat("a", MaxManaged) + `"}}`, Rules{}, "LimitExceeded: Cannot exceed quota for PolicySize: 6144"},
		{`{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::` + strings.Repeat("a", MaxSession) + `"}}`, Rules{Kind: Session}, "PackedPolicyTooLarge: Packed size of session policy exceeds the limit of 2048 bytes"},
		{`{"Statement":[` + strings.Repeat("{},", MaxStatements) + `{}]}`, bucket, "MalformedPolicy: Invalid policy syntax."},
		{strings.Repeat(`{"Statement":`, 5000), bucket, "MalformedPolicy: This policy contains invalid Json"},
		{`{"Statement":` + strings.Repeat("[", 60000), bucket, "MalformedPolicy: This policy contains invalid Json"},
		{"{\"Id\":\"\xff\"}", bucket, "MalformedPolicy: This policy contains invalid Json"},
	} {
		_, err := Compile([]byte(c.doc), c.rules)
		if err == nil || !strings.HasPrefix(err.Error(), "policy: "+c.message) {
			t.Errorf("%.60s…: %v, want %s", c.doc, err, c.message)
		}
	}
}

// Matching must take O(len(pattern) * len(text)) time. A backtracking matcher would never finish on
// these patterns.
func TestPathologicalPatternsMatchQuickly(t *testing.T) {
	text := strings.Repeat("a", 1024)
	for _, glob := range []string{
		strings.Repeat("*a", 500) + "b", strings.Repeat("a*", 500) + "b", strings.Repeat("*a?", 300) + "*b", strings.Repeat("**?*", 250) + "b",
		"*" + strings.Repeat("a", 900) + "b*", "*" + strings.Repeat("?", 900) + "b*", "*" + strings.Repeat("a?", 400) + "b*", strings.Repeat("*"+strings.Repeat("a", 30)+"b", 30),
	} {
		p, err := parsePattern(glob, true, false)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 20 {
			if matchTokens(p.tokens, text) {
				t.Fatalf("%.20s… matches", glob)
			}
		}
		// Each match takes at most a million steps.
		if took := time.Since(began); slowtest.EnforceLimits() && took > 10*time.Second {
			t.Errorf("%.20s… took %s for 20 matches", glob, took)
		}
	}
}

func TestCannedPoliciesCompile(t *testing.T) {
	allowed := map[string]string{
		"readonly": GetObject, "readwrite": DeleteObject, "writeonly": PutObject, "diagnostics": "admin:ServerInfo", "consoleAdmin": "admin:Heal",
		"AdministratorAccess": "iam:CreateUser", "AmazonS3FullAccess": PutBucketPolicy, "AmazonS3ReadOnlyAccess": ListBucket,
		"IAMFullAccess": "iam:CreateUser", "IAMReadOnlyAccess": "iam:ListUsers", ClusterViewer: AdminServerInfo, ClusterOperator: AdminHeal,
	}
	refused := map[string]string{
		"readonly": ListBucket, "readwrite": "iam:CreateUser", "writeonly": GetObject, "diagnostics": "admin:Heal",
		"AmazonS3FullAccess": "iam:CreateUser", "AmazonS3ReadOnlyAccess": PutObject, "IAMFullAccess": GetObject, "IAMReadOnlyAccess": "iam:CreateUser",
		ClusterViewer: AdminHeal, ClusterOperator: GetObject,
	}
	for _, c := range CannedPolicies() {
		p := compile(t, c.Document, Rules{Name: c.Name})
		if p.String() != c.Document && c.Name[:3] != "IAM" {
			t.Errorf("%s prints as %s", c.Name, p)
		}
		resource := Resource{Bucket: "own", Key: "k", BucketOwner: mainAccount}
		for action, want := range map[string]bool{allowed[c.Name]: true, refused[c.Name]: false} {
			d := Evaluate(&Request{Action: action, Resource: resource, Principal: testPrincipals()["alice"]}, &Policies{Identity: []*Policy{p}})
			if action != "" && d.Allowed() != want {
				t.Errorf("%s: %s is %s", c.Name, action, d.Effect)
			}
		}
		if got, ok := FindCanned(c.ARN); !ok || got != c {
			t.Errorf("%s is not found by its ARN", c.Name)
		}
	}
	if _, ok := FindCanned("arn:aws:iam::aws:policy/None"); ok {
		t.Error("FindCanned returned a policy for an unknown ARN")
	}
}

// The trust policy determines who can assume a role. If it names an account, an identity policy
// must also allow the request.
func TestEvaluateAssumeRole(t *testing.T) {
	trust := func(principal string) *Policy {
		return compile(t, `{"Statement":{"Sid":"T","Effect":"Allow","Principal":`+principal+`,"Action":"sts:AssumeRole"}}`, Rules{Kind: Trust})
	}
	own := compile(t, `{"Statement":{"Effect":"Allow","Action":"sts:*","Resource":"*"}}`, Rules{})
	for _, c := range []struct {
		trust string
		who   string
		own   []*Policy
		want  bool
	}{
		{`{"AWS":"arn:aws:iam::111111111111:user/alice"}`, "alice", nil, true},
		{`{"AWS":"arn:aws:iam::111111111111:user/alice"}`, "bob", nil, false},
		{`{"AWS":"arn:aws:iam::111111111111:user/alice"}`, "bob", []*Policy{own}, false},
		{`{"AWS":"arn:aws:iam::111111111111:user/alice"}`, "main", nil, false},
		{`{"AWS":"111111111111"}`, "alice", nil, false},
		{`{"AWS":"111111111111"}`, "alice", []*Policy{own}, true},
		{`{"AWS":"111111111111"}`, "main", nil, true},
		{`{"AWS":"222222222222"}`, "carol", nil, false},
		{`{"AWS":"222222222222"}`, "carol", []*Policy{own}, true},
		{`{"AWS":"222222222222"}`, "alice", []*Policy{own}, false},
		{`"*"`, "anon", nil, false},
		{`"*"`, "alice", nil, true},
		{`{"Federated":"idp"}`, "alice", []*Policy{own}, false},
	} {
		r := Request{Action: "sts:AssumeRole", Principal: testPrincipals()[c.who], Resource: Resource{ARN: "arn:aws:iam::111111111111:role/builder", BucketOwner: mainAccount}}
		if d := EvaluateAssumeRole(&r, trust(c.trust), c.own, nil); d.Allowed() != c.want {
			t.Errorf("%s by %s (%d own): %s by %s", c.who, c.trust, len(c.own), d.Effect, d.By)
		}
	}
}

// DenyAll applies to every principal and overrides other policies.
func TestDenyAllDenies(t *testing.T) {
	all := compile(t, `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, Rules{})
	r := Request{Action: GetObject, Resource: Resource{Bucket: "own", Key: "k", BucketOwner: mainAccount}, Principal: testPrincipals()["main"]}
	for _, p := range []Policies{
		{Bucket: DenyAll(Bucket, "b")}, {Identity: []*Policy{all, DenyAll(Identity, "i")}}, {Session: []*Policy{all, DenyAll(Session, "s")}},
	} {
		if d := Evaluate(&r, &p); d.Effect != ExplicitDeny || d.Sid != "unreadable" {
			t.Errorf("%+v", d)
		}
	}
}

func TestDecisionIdentifiesStatement(t *testing.T) {
	named := compile(t, `{"Statement":[{"Effect":"Allow","Action":"s3:PutObject","Resource":"*"},{"Sid":"Get","Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`, Rules{Name: "readers"})
	r := Request{Action: GetObject, Resource: Resource{Bucket: "own", Key: "k", BucketOwner: mainAccount}, Principal: testPrincipals()["alice"]}
	d := Evaluate(&r, &Policies{Identity: []*Policy{named}})
	if want := (Decision{Effect: Allow, By: "identity policy", Policy: "readers", Sid: "Get", Statement: 1, Source: d.Source}); d != want || d.Source.name != "readers" || d.Reason(GetObject) != "" {
		t.Errorf("got %+v, want %+v", d, want)
	}
	d = Evaluate(&r, &Policies{})
	if want := "because no identity policy allows the s3:GetObject action"; d.Reason(GetObject) != want || d.Statement != -1 {
		t.Errorf("got %+v", d)
	}
	d = Evaluate(&r, &Policies{Identity: []*Policy{DenyAll(Identity, "")}})
	if want := "with an explicit deny in an identity policy"; d.Reason(GetObject) != want {
		t.Errorf("got %+v", d)
	}
	d = Evaluate(&r, &Policies{Bucket: DenyAll(Bucket, "")})
	if want := "with an explicit deny in a bucket policy"; d.Reason(GetObject) != want {
		t.Errorf("got %+v", d)
	}
}

// AWS's example policies for restricting source addresses exempt AWS services with these keys.
func TestDenyWithServiceExemptionAppliesToUsers(t *testing.T) {
	deny := compile(t, `{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*","Resource":"*","Condition":{
		"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"},"Bool":{"aws:ViaAWSService":"false","aws:PrincipalIsAWSService":"false"}}}]}`, Rules{})
	for address, want := range map[string]bool{"10.1.2.3": true, "192.0.2.1": false} {
		r := Request{Action: GetObject, Resource: Resource{Bucket: "own", Key: "k", BucketOwner: mainAccount}, Principal: testPrincipals()["alice"],
			Keys: map[string][]string{"aws:sourceip": {address}}}
		if d := Evaluate(&r, &Policies{Identity: []*Policy{deny}}); d.Allowed() != want {
			t.Errorf("from %s: %+v", address, d)
		}
	}
}

// A bucket policy written for AWS is sufficient to allow the log delivery service.
func TestServicesAreAllowedByName(t *testing.T) {
	const own = `"Resource":"arn:aws:s3:::own/logs*"`
	allow := `{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject",` + own +
		`,"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::source"},"StringEquals":{"aws:SourceAccount":"111111111111"}}}`
	for _, row := range []struct {
		statements, key, source string
		want                    bool
	}{
		{allow, "logs/1", "source", true},
		{allow, "other", "source", false},
		{allow, "logs/1", "another", false},
		{strings.Replace(allow, "logging.", "delivery.", 1), "logs/1", "source", false},
		{allow + `,{"Effect":"Deny","Principal":"*","Action":"s3:*",` + own + `}`, "logs/1", "source", false},
		{allow + `,{"Effect":"Deny","Principal":"*","Action":"s3:*",` + own + `,"Condition":{"Bool":{"aws:PrincipalIsAWSService":"false"}}}`, "logs/1", "source", true},
		{allow + `,{"Effect":"Deny","NotPrincipal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:*",` + own + `}`, "logs/1", "source", true},
		{allow + `,{"Effect":"Deny","NotPrincipal":{"AWS":"111111111111"},"Action":"s3:*",` + own + `}`, "logs/1", "source", false},
		{`{"Effect":"Allow","Principal":{"AWS":"111111111111"},"Action":"s3:*",` + own + `}`, "logs/1", "source", false},
	} {
		p := compile(t, `{"Statement":[`+row.statements+`]}`, Rules{Kind: Bucket, Bucket: "own"})
		r := Request{Action: PutObject, Resource: Resource{Bucket: "own", Key: row.key, BucketOwner: mainAccount}, Principal: Principal{Type: Service, Name: LogDelivery},
			Keys: map[string][]string{"aws:sourcearn": {"arn:aws:s3:::" + row.source}, "aws:sourceaccount": {mainAccount}}}
		if d := Evaluate(&r, &Policies{Bucket: p, RestrictPublicBuckets: true}); d.Allowed() != row.want {
			t.Errorf("%s from %s to %s: %+v", row.statements, row.source, row.key, d)
		}
	}
}

// lookupKey computes the derived keys itself, and takes all other keys from Request.Keys.
func TestDerivedKeysAreComputed(t *testing.T) {
	r := Request{Principal: testPrincipals()["alice"], Resource: Resource{Bucket: "own", BucketOwner: mainAccount}, Time: tableTime(), Keys: map[string][]string{"aws:sourceip": {"forged"}}}
	derived := []string{
		"aws:currenttime", "aws:epochtime", "aws:principalaccount", "aws:principalarn", "aws:principaltype",
		"aws:principalisawsservice", "aws:resourceaccount", "aws:userid", "aws:username", "aws:viaawsservice", "s3:resourceaccount",
	}
	for _, k := range derived {
		r.Keys[k] = []string{"forged"}
	}
	e := newEnv(&r)
	for _, k := range derived {
		if got := e.lookupKey(k); len(got) != 1 || got[0] == "forged" {
			t.Errorf("%s is %q", k, got)
		}
	}
	if got := e.lookupKey("aws:sourceip"); got[0] != "forged" {
		t.Errorf("aws:sourceip is %q", got)
	}
	zero := newEnv(&Request{})
	for _, k := range derived {
		if got := zero.lookupKey(k); len(got) != 0 && k != "aws:userid" && k != "aws:principaltype" && k != "aws:viaawsservice" {
			t.Errorf("%s of an empty request is %q", k, got)
		}
	}
}

func TestSupportsConditionKey(t *testing.T) {
	for _, a := range []string{GetObject, PutObjectRetention, BypassGovernanceRetention, PutBucketPolicy, ListAllMyBuckets, GetIntelligentTiering,
		"s3:PutObjectAnnotation", "s3:GetIncompleteUpload", "s3:PutBucketDefaultStorageClass"} {
		if lowerActions[a] == "" {
			t.Errorf("%s is not in the table", a)
		}
	}
	for _, row := range []struct {
		action, key string
		want        bool
	}{
		{ListBucket, "s3:prefix", true}, {ListBucket, "s3:x-amz-acl", false},
		{PutObject, "s3:x-amz-server-side-encryption-customer-algorithm", true}, {PutObject, "s3:prefix", false},
	} {
		if SupportsConditionKey(row.action, row.key) != row.want {
			t.Errorf("%s has %s: %v", row.action, row.key, !row.want)
		}
	}
}

func TestPrincipalsAreListed(t *testing.T) {
	p := compile(t, `{"Id":"I","Statement":[{"Effect":"Allow","Principal":{"AWS":["*","111111111111"],"Service":"s"},"Action":"s3:*","Resource":"arn:aws:s3:::own"},{"Sid":"S","Effect":"Deny","NotPrincipal":{"CanonicalUser":"c1"},"Action":"s3:*","Resource":"arn:aws:s3:::own"}]}`, Rules{Kind: Bucket, Bucket: "own", Name: "N"})
	got := p.Principals()
	if len(got) != 2 || got[0].Name != "111111111111" || got[1].Name != "c1" || p.id != "I" || p.name != "N" || p.kind != Bucket || len(p.statements) != 2 {
		t.Fatalf("got %+v", got)
	}
	if err := UnknownPrincipalError(Bucket, got[1]); !strings.HasPrefix(err.Error(), `policy: MalformedPolicy: Invalid principal in policy (statement 2 "S": Principal, CanonicalUser: "c1" does not exist`) {
		t.Error(err)
	}
}

// Compile and Evaluate must not panic on any input. An accepted policy must survive a round trip
// through String.
func FuzzCompile(f *testing.F) {
	for _, c := range CannedPolicies() {
		f.Add([]byte(c.Document), uint8(Identity))
	}
	for _, doc := range fuzzSeeds(f) {
		for k := range uint8(4) {
			f.Add(doc, k)
		}
	}
	requests := []Request{
		{Action: GetObject, Resource: Resource{Bucket: "own", Key: "a/é", BucketOwner: mainAccount}, Principal: testPrincipals()["alice"], Time: tableTime(),
			Keys: map[string][]string{"aws:sourceip": {"10.0.0.1"}, "aws:tagkeys": {"a", "b"}, "s3:max-keys": {"1"}}},
		{Action: "s3:ListBucket", Resource: Resource{Bucket: "own", BucketOwner: mainAccount}},
		{},
	}
	f.Fuzz(func(t *testing.T, doc []byte, kind uint8) {
		r := Rules{Kind: Kind(kind % 4), Bucket: "own", Strict: kind&4 != 0, MaxSize: MaxRaw}
		p, err := Compile(doc, r)
		if err != nil {
			if e, ok := AsError(err); !ok || e.Code == "" || e.Message == "" || len(e.ClientMessage()) > 2000 {
				t.Fatalf("error has no code, no message or too long a message: %v", err)
			}
			return
		}
		again, err := Compile([]byte(p.String()), r)
		if err != nil {
			t.Fatalf("String returned an invalid document: %v\n%s", err, p)
		}
		if again.String() != p.String() || again.IsPublic() != p.IsPublic() {
			t.Fatalf("printed as\n%s\nand again as\n%s", p, again)
		}
		for i := range requests {
			one := Evaluate(&requests[i], &Policies{Bucket: p, Identity: []*Policy{p}})
			two := Evaluate(&requests[i], &Policies{Bucket: again, Identity: []*Policy{again}})
			if one.Source, two.Source = nil, nil; one != two {
				t.Fatalf("%+v, and printed %+v", one, two)
			}
		}
	})
}

func BenchmarkEvaluate(b *testing.B) {
	p := compile(b, `{"Version":"2012-10-17","Statement":[
		{"Sid":"Home","Effect":"Allow","Principal":{"AWS":"111111111111"},"Action":["s3:GetObject","s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::own/home/${aws:username}/*"},
		{"Sid":"List","Effect":"Allow","Principal":{"AWS":"111111111111"},"Action":"s3:ListBucket","Resource":"arn:aws:s3:::own","Condition":{"StringLike":{"s3:prefix":["home/${aws:username}/*",""]}}},
		{"Sid":"Tls","Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::own","arn:aws:s3:::own/*"],"Condition":{"Bool":{"aws:SecureTransport":"false"}}},
		{"Sid":"Net","Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::own/*","Condition":{"NotIpAddress":{"aws:SourceIp":["10.0.0.0/8","192.168.0.0/16"]}}},
		{"Sid":"Img","Effect":"Allow","Principal":"*","Action":"s3:Get*","Resource":"arn:aws:s3:::own/*/public/*.jpg"}]}`, Rules{Kind: Bucket, Bucket: "own"})
	r := Request{
		Action: GetObject, Resource: Resource{Bucket: "own", Key: "some/where/public/in/it/picture.jpg", BucketOwner: mainAccount}, Principal: testPrincipals()["alice"], Time: tableTime(),
		Keys: map[string][]string{"aws:securetransport": {"true"}, "aws:sourceip": {"10.1.2.3"}},
	}
	b.ReportAllocs()
	for b.Loop() {
		if d := Evaluate(&r, &Policies{Bucket: p}); d.Sid != "Img" {
			b.Fatal(d)
		}
	}
}
