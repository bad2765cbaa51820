package authz

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/bucket/acl"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
	"holdfast/seal/kms"
)

const (
	ownerAccount = "111111111111"
	otherAccount = "222222222222"
)

// fakeResolver serves one bucket, "docs", which is also the source of copies.
type fakeResolver struct {
	bucket    Bucket
	objects   map[string]object.Info
	objectACL *acl.List
	statErr   error
	stats     int
}

func (f *fakeResolver) Bucket() (Bucket, error) { return f.bucket, nil }

func (f *fakeResolver) CopySource() (CopySource, error) {
	return CopySource{Bucket: f.bucket, Key: "source"}, nil
}

func (f *fakeResolver) Stat(_, key, _ string) (object.Info, error) {
	f.stats++
	if i, ok := f.objects[key]; ok || f.statErr != nil {
		return i, f.statErr
	}
	return object.Info{}, kind.New(kind.NoSuchKey, "no such key")
}

func (f *fakeResolver) ConditionKey(key string, input ConditionInput) []string {
	if key == "s3:prefix" && input.Prefix != "" {
		return []string{input.Prefix}
	}
	return nil
}

func (f *fakeResolver) ObjectACL(string, *object.Info) *acl.List { return f.objectACL }
func (f *fakeResolver) AccountID(id string) string               { return strings.TrimPrefix(id, "id-") }
func (f *fakeResolver) Time() time.Time                          { return time.Time{} }
func (f *fakeResolver) ComparesContent() bool                    { return true }
func (f *fakeResolver) OnAddressTested()                         {}
func (f *fakeResolver) GrantsToOthers() bool                     { return true }

func newResolver() *fakeResolver {
	return &fakeResolver{
		bucket:  Bucket{Name: "docs", Owner: "id-" + ownerAccount, Account: ownerAccount},
		objects: map[string]object.Info{"key": {}, "source": {}},
	}
}

func (f *fakeResolver) request(operation string, who *access.Identity) Request {
	return Request{
		Operation: operation, Principal: who, Bucket: "docs", Key: "key",
		Object: new(Lookup), Source: new(Lookup), Resolver: f,
	}
}

func newAuthorizer() *Authorizer { return New(slog.New(slog.DiscardHandler), kms.Names{}, time.Now) }

func compile(t *testing.T, rules policy.Rules, statements ...string) *policy.Policy {
	t.Helper()
	p, err := policy.Compile([]byte(`{"Version":"2012-10-17","Statement":[`+strings.Join(statements, ",")+`]}`), rules)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func allow(action string) string {
	return `{"Effect":"Allow","Resource":"*","Action":"` + action + `"}`
}

// user returns a user of account whose policy consists of statements.
func user(t *testing.T, account string, statements ...string) *access.Identity {
	t.Helper()
	return &access.Identity{
		Principal: policy.Principal{Type: policy.User, Account: account, CanonicalID: "id-" + account, ARN: "arn:aws:iam::" + account + ":user/u"},
		Account:   access.Account{ID: account, Canonical: "id-" + account},
		Policies:  []*policy.Policy{compile(t, policy.Rules{Kind: policy.Identity, Name: "test"}, statements...)},
	}
}

func cannedACL(t *testing.T, name string, target acl.Target) *acl.List {
	t.Helper()
	owner := acl.User{ID: "id-" + ownerAccount}
	l, err := acl.Canned(name, target, owner, owner)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func wantAllowed(t *testing.T, d Decision, allowed bool) {
	t.Helper()
	if allowed && d.Err != nil || !allowed && !kind.Is(d.Err, kind.AccessDenied) {
		t.Errorf("error = %v, want allowed = %v", d.Err, allowed)
	}
}

func TestAuthorizeRequiresEveryPermission(t *testing.T) {
	for _, test := range []struct {
		name, operation, version, header string
		actions                          []string // all are necessary, and together they are sufficient
	}{
		{name: "read", operation: "GetObject", actions: []string{"s3:GetObject"}},
		{name: "read version", operation: "GetObject", version: "v", actions: []string{"s3:GetObjectVersion"}},
		{name: "write", operation: "PutObject", actions: []string{"s3:PutObject"}},
		{name: "write with tags", operation: "PutObject", header: HeaderTagging, actions: []string{"s3:PutObject", "s3:PutObjectTagging"}},
		{name: "write with ACL", operation: "PutObject", header: HeaderACL, actions: []string{"s3:PutObject", "s3:PutObjectAcl"}},
		{name: "copy", operation: "CopyObject", actions: []string{"s3:GetObject", "s3:PutObject"}},
		{name: "conditional delete", operation: "DeleteObject", header: HeaderIfMatch, actions: []string{"s3:DeleteObject", "s3:GetObject"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			for omit := -1; omit < len(test.actions); omit++ {
				statements := []string{allow("s3:GetBucketLocation")}
				for i, action := range test.actions {
					if i != omit {
						statements = append(statements, allow(action))
					}
				}
				r := newResolver().request(test.operation, user(t, ownerAccount, statements...))
				r.Version, r.Header = test.version, http.Header{test.header: {"x"}}
				wantAllowed(t, newAuthorizer().Authorize(t.Context(), r), omit < 0)
			}
		})
	}
}

func TestPublicPolicyHasLimits(t *testing.T) {
	a, f := newAuthorizer(), newResolver()
	f.bucket.Policy = compile(t, policy.Rules{Kind: policy.Bucket, Name: "docs", Bucket: "docs"},
		`{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::docs","arn:aws:s3:::docs/*"]}`)
	for operation, allowed := range map[string]bool{"GetObject": true, "CopyObject": false, "Unimplemented": false} {
		wantAllowed(t, a.Authorize(t.Context(), f.request(operation, access.Anonymous())), allowed)
	}
	d := a.Authorize(t.Context(), f.request("PutBucketPolicy", user(t, otherAccount, allow("s3:*"))))
	if !kind.Is(d.Err, kind.MethodNotAllowed) {
		t.Errorf("PutBucketPolicy from another account: error = %v, want MethodNotAllowed", d.Err)
	}
}

func TestObjectACLAppliesOnlyIfEnabled(t *testing.T) {
	for _, test := range []struct{ enabled, ignored, allowed bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		f := newResolver()
		f.objectACL = cannedACL(t, "public-read", acl.Object)
		f.bucket.ACLsEnabled, f.bucket.Block.IgnorePublicACLs = test.enabled, test.ignored
		d := newAuthorizer().Authorize(t.Context(), f.request("GetObject", access.Anonymous()))
		wantAllowed(t, d, test.allowed)
		if d.ByACL != test.allowed || (f.stats > 0) != test.enabled {
			t.Errorf("%+v: ByACL = %v after %d lookups", test, d.ByACL, f.stats)
		}
	}
}

func TestMissingKeyIsRevealedOnlyWithListPermission(t *testing.T) {
	a, f := newAuthorizer(), newResolver()
	f.bucket.ACLsEnabled = true
	who := user(t, ownerAccount, `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"home/*"}}}`)
	for key, want := range map[string]kind.Kind{"home/a": kind.NoSuchKey, "other/a": kind.AccessDenied} {
		r := f.request("GetObject", who)
		r.Key = key
		if d := a.Authorize(t.Context(), r); !kind.Is(d.Err, want) || (d.Missing != nil) != (want == kind.NoSuchKey) {
			t.Errorf("%s: decision = %+v, want kind %v", key, d, want)
		}
	}
}

func TestFailedLookupFailsRequest(t *testing.T) {
	f := newResolver()
	f.bucket.ACLsEnabled, f.statErr = true, errors.New("metadata is unavailable")
	d := newAuthorizer().Authorize(t.Context(), f.request("GetObject", user(t, ownerAccount, allow("s3:*"))))
	if !errors.Is(d.Err, f.statErr) {
		t.Errorf("error = %v, want %v", d.Err, f.statErr)
	}
}

func TestWriteGrantDeletesOnlyOwnObjects(t *testing.T) {
	a, f := newAuthorizer(), newResolver()
	f.bucket.ACLsEnabled, f.bucket.ACL = true, cannedACL(t, "public-read-write", acl.Bucket)
	f.objects["own"] = object.Info{Attributes: object.Attributes{Owner: "id-" + otherAccount}}
	for _, test := range []struct {
		key, version string
		allowed      bool
	}{{"own", "", true}, {"missing", "", true}, {"key", "", false}, {"own", "v", false}} {
		r := f.request("DeleteObjects", user(t, otherAccount, allow("s3:*")))
		r.Key, r.Version = test.key, test.version
		wantAllowed(t, a.AuthorizeDeleteEntry(t.Context(), r, "", false), test.allowed)
		if test.allowed && !r.Object.Done {
			t.Errorf("%s: the object that was authorized is not recorded", test.key)
		}
	}
}

func TestCopyChecksTagsAndMasterKeyOfSource(t *testing.T) {
	for _, test := range []struct {
		source object.Info
		action string
	}{
		{object.Info{Attributes: object.Attributes{Tags: "a=b"}}, "s3:*Tagging"},
		{object.Info{SSE: seal.SSE{Method: seal.SSEKMS, KeyID: "payroll"}}, "kms:Decrypt"},
	} {
		f := newResolver()
		f.objects["source"] = test.source
		for action, allowed := range map[string]bool{test.action: true, "s3:GetBucketLocation": false} {
			r := f.request("CopyObject", user(t, ownerAccount, allow("s3:GetObject"), allow("s3:PutObject"), allow(action)))
			r.CopiesTags = true
			wantAllowed(t, newAuthorizer().Authorize(t.Context(), r), allowed)
		}
	}
}

func TestListBucketsIsFilteredUnlessExplicitlyDenied(t *testing.T) {
	const listDocs = `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::docs"}`
	list := func(statements ...string) Decision {
		r := newResolver().request("ListBuckets", user(t, ownerAccount, statements...))
		r.Bucket, r.Key = "", ""
		return newAuthorizer().Authorize(t.Context(), r)
	}
	if d := list(listDocs); d.Err != nil || !d.Filter.Includes("docs") || d.Filter.Includes("other") {
		t.Errorf("decision = %+v, want a filter that includes only docs", d)
	}
	wantAllowed(t, list(listDocs, `{"Effect":"Deny","Action":"s3:ListAllMyBuckets","Resource":"*"}`), false)
}
