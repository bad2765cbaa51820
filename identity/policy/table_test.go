package policy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The files in testdata have one command per line. Lines that start with # are comments.
//
//	policy bucket|identity|session|trust [OPTION…]
//	    Add the document that follows, up to an empty line.
//	    OPTIONs: bucket=NAME (default own), account=ID, strict, minio, both
//	clear
//	    Remove all policies. A heading (a line that starts with ==) does the same.
//	set acl|restrict|gaveup
//	PRINCIPAL ACTION RESOURCE [KEY=VALUE…] -> allow|deny|none [SID]
//	    Evaluate a request. deny is an explicit deny, and none an implicit one.
//	    ACTION defaults to the s3: prefix. Repeat a KEY for several values.
//	    Write spaces in values as %. The KEY operation sets the S3 operation.
//	refuse KIND [OPTION…] CODE MESSAGE
//	accept KIND [OPTION…]
//	    Compile the document that follows, up to an empty line.
//	public yes|no
//	    Check whether the bucket policy that follows is public.
//	match yes|no PATTERN TEXT
//	    Match a wildcard pattern.
//
// Account 111111111111 (main) owns the buckets own and own2, and account 222222222222 (alt) owns
// the bucket far. The resource foreign/KEY is an object in own that belongs to alt.
const (
	mainAccount = "111111111111"
	altAccount  = "222222222222"
)

func testPrincipals() map[string]Principal {
	user := func(account, name string) Principal {
		return Principal{Type: User, Account: account, CanonicalID: "c" + account, ARN: "arn:aws:iam::" + account + ":user/" + name, Name: name, ID: "AIDA" + strings.ToUpper(name)}
	}
	root := func(account string) Principal {
		return Principal{Type: Root, Account: account, CanonicalID: "c" + account, ARN: "arn:aws:iam::" + account + ":root", ID: account}
	}
	role := func(account string) Principal {
		return Principal{
			Type: AssumedRole, Account: account, CanonicalID: "c" + account, ARN: "arn:aws:iam::" + account + ":role/builder",
			SessionARN: "arn:aws:sts::" + account + ":assumed-role/builder/job1", Name: "builder", ID: "AROABUILDER:job1",
		}
	}
	return map[string]Principal{
		"main": root(mainAccount), "alt": root(altAccount),
		"alice": user(mainAccount, "alice"), "bob": user(mainAccount, "bob"), "carol": user(altAccount, "carol"),
		"role": role(mainAccount), "altrole": role(altAccount),
		"anon": {},
		// An anonymous principal with fields that must be ignored.
		"ghost": {Account: mainAccount, CanonicalID: "c" + mainAccount, ARN: "arn:aws:iam::" + mainAccount + ":user/alice", Name: "alice", ID: "AIDAALICE"},
	}
}

func tableTime() time.Time { return time.Date(2026, 5, 6, 7, 8, 9, 0, time.UTC) }

func tableResource(s string) Resource {
	if strings.HasPrefix(s, "arn:") {
		return Resource{ARN: s}
	}
	bucket, key, _ := strings.Cut(strings.ReplaceAll(s, "%", " "), "/")
	switch bucket {
	case "-":
		return Resource{}
	case "far":
		return Resource{Bucket: bucket, Key: key, BucketOwner: altAccount}
	case "foreign":
		return Resource{Bucket: "own", Key: key, BucketOwner: mainAccount, ObjectOwner: altAccount}
	}
	return Resource{Bucket: bucket, Key: key, BucketOwner: mainAccount}
}

// tableRunner runs the commands in one testdata file.
type tableRunner struct {
	*testing.T
	lines    []string
	nextLine int // index into lines
	policies Policies
	raw      rawPolicies // the same policies, for the reference evaluator
	cases    int
}

func TestTable(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no tables: %v", err)
	}
	total := 0
	for _, f := range files {
		t.Run(strings.TrimSuffix(filepath.Base(f), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			tb := &tableRunner{T: t, lines: strings.Split(string(text), "\n")}
			for tb.nextLine < len(tb.lines) {
				line := strings.TrimSpace(tb.lines[tb.nextLine])
				tb.nextLine++
				tb.run(line)
			}
			total += tb.cases
		})
	}
	if t.Logf("%d cases", total); total < 300 && !t.Failed() {
		t.Errorf("got %d cases, want at least 300", total)
	}
}

func (t *tableRunner) fail(format string, args ...any) {
	t.Helper()
	t.Errorf("line %d: %s", t.nextLine, fmt.Sprintf(format, args...))
}

func (t *tableRunner) run(line string) {
	word := strings.Fields(line)
	if len(word) == 0 || strings.HasPrefix(line, "#") {
		return
	}
	switch word[0] {
	case "==", "clear":
		t.policies, t.raw = Policies{}, rawPolicies{}
	case "set":
		t.policies.ACL = t.policies.ACL || word[1] == "acl"
		t.policies.RestrictPublicBuckets = t.policies.RestrictPublicBuckets || word[1] == "restrict"
		t.policies.RootAccessRemoved = t.policies.RootAccessRemoved || word[1] == "gaveup"
		t.raw.acl, t.raw.restrict, t.raw.rootAccessRemoved = t.policies.ACL, t.policies.RestrictPublicBuckets, t.policies.RootAccessRemoved
	case "policy":
		t.addPolicy(word[1:])
	case "refuse", "accept":
		t.checkCompile(word)
	case "public":
		p, err := Compile(t.readDocument(), Rules{Kind: Bucket, Bucket: "own"})
		if t.cases++; err != nil || p.IsPublic() != (word[1] == "yes") {
			t.fail("public is not %s (%v)", word[1], err)
		}
	case "match":
		text := ""
		if len(word) > 3 {
			text = word[3]
		}
		p, err := parsePattern(word[2], true, true)
		if t.cases++; err != nil || matchTokens(p.tokens, text) != (word[1] == "yes") {
			t.fail("%s matches %q is not %s (%v)", word[2], text, word[1], err)
		}
	default:
		t.checkRequest(line)
	}
}

// readDocument consumes the lines up to the next empty line.
func (t *tableRunner) readDocument() []byte {
	from := t.nextLine
	for t.nextLine < len(t.lines) && strings.TrimSpace(t.lines[t.nextLine]) != "" {
		t.nextLine++
	}
	return []byte(strings.Join(t.lines[from:t.nextLine], "\n"))
}

// parseRules parses a policy kind and its options, and returns the remaining words.
func parseRules(word []string) (Rules, []string) {
	kinds := map[string]Kind{"bucket": Bucket, "identity": Identity, "session": Session, "trust": Trust}
	r := Rules{Kind: kinds[word[0]], Bucket: "own"}
	for word = word[1:]; len(word) > 0; word = word[1:] {
		if b, ok := strings.CutPrefix(word[0], "bucket="); ok {
			r.Bucket = b
		} else if a, ok := strings.CutPrefix(word[0], "account="); ok {
			r.Account = a
		} else if d := Dialect(word[0]); d == MinIO || d == Both {
			r.Dialect = d
		} else if word[0] == "strict" {
			r.Strict = true
		} else {
			break
		}
	}
	return r, word
}

func (t *tableRunner) addPolicy(word []string) {
	r, _ := parseRules(word)
	doc := t.readDocument()
	p, err := Compile(doc, r)
	if err != nil {
		t.fail("%v", err)
		return
	}
	if again, err := Compile([]byte(p.String()), r); err != nil || again.String() != p.String() {
		t.fail("printed and read again: %v\n%s", err, p)
	}
	switch r.Kind {
	case Bucket:
		t.policies.Bucket = p
		t.raw.bucket, t.raw.public = string(doc), p.IsPublic()
	case Session:
		t.policies.Session = append(t.policies.Session, p)
		t.raw.session = append(t.raw.session, string(doc))
	default:
		t.policies.Identity = append(t.policies.Identity, p)
		t.raw.identity = append(t.raw.identity, string(doc))
	}
}

func (t *tableRunner) checkCompile(word []string) {
	at := t.nextLine
	r, want := parseRules(word[1:])
	_, err := Compile(t.readDocument(), r)
	t.cases++
	got := "accepted"
	if e, ok := AsError(err); ok {
		got = e.Code + " " + e.Message
		if e.Cause == "" && !strings.Contains(e.Message, "Statement") {
			t.Errorf("line %d: error %q has no cause", at, e.Message)
		}
	}
	if wanted := strings.Join(want, " "); word[0] == "accept" && err != nil || word[0] == "refuse" && got != wanted {
		t.Errorf("line %d: got %q, want %s %q", at, got, word[0], wanted)
	}
}

func (t *tableRunner) checkRequest(line string) {
	ask, want, ok := strings.Cut(line, " -> ")
	word, wanted := strings.Fields(ask), strings.Fields(want)
	if !ok || len(word) < 3 || len(wanted) == 0 {
		t.fail("not a command: %s", line)
		return
	}
	who, ok := testPrincipals()[word[0]]
	if !ok {
		t.fail("no principal %s", word[0])
	}
	r := Request{Action: word[1], Resource: tableResource(word[2]), Principal: who, Keys: map[string][]string{}, Time: tableTime()}
	if !strings.Contains(r.Action, ":") {
		r.Action = "s3:" + r.Action
	}
	for _, kv := range word[3:] {
		k, v, _ := strings.Cut(kv, "=")
		k = strings.ToLower(k)
		r.Keys[k] = append(r.Keys[k], strings.ReplaceAll(v, "%", " "))
	}
	r.Operation = strings.Join(r.Keys["operation"], "")
	t.cases++
	d := Evaluate(&r, &t.policies)
	names := map[Effect]string{Allow: "allow", ExplicitDeny: "deny", ImplicitDeny: "none"}
	if names[d.Effect] != wanted[0] || len(wanted) > 1 && d.Sid != wanted[1] {
		t.fail("%s\n got %s %q by %s", line, names[d.Effect], d.Sid, d.By)
	}
	if slow := referenceEvaluate(&r, &t.raw); slow != d.Effect && !t.policies.HasMinIOMeaning() {
		t.fail("%s\n the reference says %s", line, slow)
	}
}

// fuzzSeeds returns the documents in all testdata files.
func fuzzSeeds(t testing.TB) [][]byte {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	var all [][]byte
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(string(text), "\n") {
			if strings.HasPrefix(line, "{") {
				all = append(all, []byte(line))
			}
		}
	}
	return all
}
