package access

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/policy"
)

func trustPolicyFor(principal string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + principal + `"},"Action":"sts:AssumeRole"}]}`
}

func TestPrincipalID(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	first := s.FirstAccount()
	other, _, err := s.CreateAccount(t.Context(), AccountSpec{Name: "other"})
	if err != nil {
		t.Fatal(err)
	}
	ann := must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: first.ID, Name: "Ann", Path: "/staff/"}))
	role := must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Role, Account: other.ID, Name: "builder", Trust: trustAll}))
	iam, sts := "arn:aws:iam::", "arn:aws:sts::"
	for _, row := range []struct {
		provider, name string
		id             string
		known          bool
	}{
		{"AWS", first.ID, "", true}, {"AWS", iam + other.ID + ":root", "", true}, {"AWS", "123456789012", "", false}, {"AWS", iam + "123456789012:root", "", false},
		{"CanonicalUser", other.Canonical, "", true}, {"CanonicalUser", other.ID, "", false}, {"AWS", iam + other.Canonical + ":root", "", false},
		{"AWS", iam + first.ID + ":user/staff/Ann", ann.ID, true}, {"AWS", iam + first.ID + ":user/staff/ann", "", false}, {"AWS", iam + first.ID + ":user/Ann", "", false},
		{"AWS", iam + other.ID + ":user/staff/Ann", "", false}, {"AWS", iam + first.ID + ":role/staff/Ann", "", false},
		{"AWS", iam + other.ID + ":role/builder", role.ID, true},
		{"AWS", sts + other.ID + ":assumed-role/builder/job", role.ID + ":job", true}, {"AWS", sts + other.ID + ":assumed-role/Builder/job", "", false},
		{"AWS", "ann", "", false}, {"AWS", iam + first.ID + ":group/staff", "", false},
	} {
		id, known, err := s.PrincipalID(t.Context(), policy.PrincipalRef{Provider: row.provider, Name: row.name})
		if err != nil || id != row.id || known != row.known {
			t.Errorf("%s %s: %q, %v, %v", row.provider, row.name, id, known, err)
		}
		if id == "" {
			continue
		}
		if name, known, err := s.PrincipalName(t.Context(), id); name != row.name || !known || err != nil {
			t.Errorf("PrincipalName(%s) = %q, %v, %v", id, name, known, err)
		}
	}
}

// A policy can reference a user that another node has just created.
func TestPrincipalIDFindsUserCreatedOnAnotherNode(t *testing.T) {
	b := newFixture(t)
	here, there := b.newStore(t), b.newStore(t)
	first := here.FirstAccount()
	must[[]Account](t)(here.Accounts(t.Context()))
	ann := must[*Entity](t)(there.Create(t.Context(), Entity{Kind: User, Account: first.ID, Name: "ann"}))
	if id, known, err := here.PrincipalID(t.Context(), policy.PrincipalRef{Provider: "AWS", Name: ann.ARN()}); id != ann.ID || !known || err != nil {
		t.Errorf("%q, %v, %v", id, known, err)
	}
}

func TestTrustPolicyRequiresExistingPrincipals(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	account := s.FirstAccount().ID
	ann := must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: account, Name: "ann"}))
	_, err := s.Create(t.Context(), Entity{Kind: Role, Account: account, Name: "r", Trust: trustPolicyFor("arn:aws:iam::" + account + ":user/Ann")})
	wantCode(t, err, policy.CodeMalformedPolicyDocument)
	if e, _ := AsError(err); e == nil || !strings.HasPrefix(e.Message, `Invalid principal in policy: "AWS":"arn:aws:iam::`+account+`:user/Ann"`) {
		t.Error(err)
	}
	must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Role, Account: account, Name: "r", Trust: trustPolicyFor(ann.ARN())}))
	shows := func(principal string) {
		t.Helper()
		role := must[*Entity](t)(s.Get(t.Context(), account, Role, "r"))
		if got := s.TrustDocument(t.Context(), role); got != trustPolicyFor(principal) {
			t.Errorf("got %s, want %s", got, principal)
		}
	}
	may := func(want bool, id, arn string) {
		t.Helper()
		role := must[*Entity](t)(s.Get(t.Context(), account, Role, "r"))
		who := policy.Principal{Type: policy.User, Account: account, ARN: arn, ID: id}
		d := policy.EvaluateAssumeRole(&policy.Request{Action: "sts:AssumeRole", Resource: policy.Resource{ARN: role.ARN(), BucketOwner: account}, Principal: who}, role.TrustPolicy(), nil, nil)
		if d.Allowed() != want {
			t.Errorf("%s %s may assume the role: %v", arn, id, d.Effect)
		}
	}
	shows(ann.ARN())
	may(true, ann.ID, ann.ARN())
	if err := s.Rename(t.Context(), account, User, "ann", "anna", ""); err != nil {
		t.Fatal(err)
	}
	renamed := strings.Replace(ann.ARN(), "ann", "anna", 1)
	shows(renamed)
	may(true, ann.ID, renamed)
	if err := s.Delete(t.Context(), account, User, "anna", false); err != nil {
		t.Fatal(err)
	}
	next := must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: account, Name: "ann"}))
	shows(ann.ID)
	may(false, next.ID, next.ARN())
	// Other role settings can be changed even though a trusted principal has been deleted.
	if err := s.UpdateRole(t.Context(), account, "r", func(e *Entity) { e.Description = "d" }); err != nil {
		t.Error(err)
	}
	wantCode(t, s.UpdateRole(t.Context(), account, "r", func(e *Entity) { e.Trust = trustPolicyFor(renamed) }), policy.CodeMalformedPolicyDocument)
}

// White space in a session policy does not count toward the token size.
func TestIndentedSessionPoliciesFit(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	account := s.FirstAccount().ID
	role := must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Role, Account: account, Name: "r", Trust: trustAll}))
	indented := strings.ReplaceAll(allowAll, `"Effect"`, strings.Repeat(" ", 20<<10)+`"Effect"`)
	if _, err := s.NewRoleSession(t.Context(), role, SessionOptions{Name: "job", Policy: indented, Duration: defaultMaxSession * 1e9}); err != nil {
		t.Error(err)
	}
}

// Permissions that depend on session policies or session tags cannot be reconstructed after the
// session expires.
func TestOutlivesSession(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	role, _ := b.createRoleSession(t, s, SessionOptions{Name: "me", Duration: time.Hour})
	lasts := func(terms SessionOptions) bool {
		t.Helper()
		terms.Name, terms.Duration = "me", time.Hour
		session := must[Session](t)(s.NewRoleSession(t.Context(), role, terms))
		c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
		if err != nil {
			t.Fatal(err)
		}
		i := c.Who.(*Identity)
		later := must[*Identity](t)(s.Principal(t.Context(), i.ID))
		if later == nil || later.ARN != i.ARN || len(later.Policies) != len(i.Policies) {
			t.Errorf("Principal(%s) = %+v", i.ID, later)
		}
		return i.IsSessionIndependent()
	}
	tags := SessionOptions{Tags: []Tag{{"team", "red"}}}
	if !lasts(SessionOptions{}) || !lasts(tags) || lasts(SessionOptions{Policy: allowAll}) {
		t.Error("OutlivesSession must be true exactly when there is no session policy")
	}
	if err := s.PutInline(t.Context(), role.Account, Role, "role", "red", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"kms:Decrypt","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/team":"red"}}}]}`); err != nil {
		t.Fatal(err)
	}
	if !lasts(SessionOptions{}) || lasts(tags) {
		t.Error("OutlivesSession must be true exactly when no policy depends on the session's tags")
	}
}
