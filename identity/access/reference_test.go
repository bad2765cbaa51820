package access

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/identity/policy"
)

const allowOnlyGet = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`

// storedReference returns the Reference of an identity after a round trip through JSON.
func storedReference(t *testing.T, i *Identity, secrets ...string) *Reference {
	t.Helper()
	text := must[[]byte](t)(json.Marshal(i.Reference()))
	for _, secret := range secrets {
		if strings.Contains(string(text), secret) {
			t.Error("the reference contains a secret")
		}
	}
	ref := new(Reference)
	noError(t, json.Unmarshal(text, ref))
	return ref
}

func sessionReference(t *testing.T, s *Store, session Session) *Reference {
	t.Helper()
	c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
	noError(t, err)
	return storedReference(t, c.Who.(*Identity), session.SecretKey)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantActions checks which of GetObject and PutObject ref is allowed. "invalid" means no identity.
func wantActions(t *testing.T, s *Store, ref *Reference, want string) {
	t.Helper()
	got := "invalid"
	noError(t, s.CheckAs(t.Context(), ref, func(i *Identity) error {
		if i == nil {
			return nil
		}
		var allowed []string
		for _, action := range []string{policy.GetObject, policy.PutObject} {
			r := policy.Request{Action: action, Principal: i.Principal, Resource: policy.Resource{Bucket: "b", Key: "k"}}
			if policy.Evaluate(&r, &policy.Policies{Identity: i.Policies, Session: i.Session}).Allowed() {
				allowed = append(allowed, action)
			}
		}
		got = strings.Join(allowed, " ")
		return nil
	}))
	if got != want {
		t.Errorf("the reference is allowed %q, want %q", got, want)
	}
}

func TestReferenceAfterKeyIsDeleted(t *testing.T) {
	for _, row := range []struct{ name, policy, before, after string }{
		{"plain key", "", "s3:GetObject s3:PutObject", "s3:GetObject s3:PutObject"},
		{"key with a policy", allowOnlyGet, "s3:GetObject", "invalid"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := newFixture(t).newStore(t)
			account := s.FirstAccount().ID
			must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: account, Name: "ann",
				Inline: map[string]string{"all": allowAll}}))
			given := &KeySpec{AccessKey: "service", SecretKey: "service-secret", Policy: row.policy}
			_, _, err := s.CreateKey(t.Context(), account, "ann", given, time.Time{})
			noError(t, err)
			ann := lookupIdentity(t, s, "service")
			session := must[Session](t)(s.NewUserSession(t.Context(), ann, "service", SessionOptions{Duration: time.Hour}))
			refs := []*Reference{storedReference(t, ann, given.SecretKey), sessionReference(t, s, session)}
			wantAll := func(want string) {
				t.Helper()
				for _, ref := range refs {
					wantActions(t, s, ref, want)
				}
			}
			wantAll(row.before)
			noError(t, s.DeleteKey(t.Context(), account, "ann", "service"))
			wantAll(row.after)
			noError(t, s.Delete(t.Context(), account, User, "ann", true))
			wantAll("invalid")
		})
	}
}

func TestReferenceKeepsSessionPolicyAfterExpiry(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	role, session := b.createRoleSession(t, s, SessionOptions{Name: "job", Policy: allowOnlyGet, Duration: time.Hour})
	ref := sessionReference(t, s, session)
	b.mu.Lock()
	b.now = b.now.Add(48 * time.Hour)
	b.mu.Unlock()
	wantActions(t, s, ref, "s3:GetObject")
	noError(t, s.Delete(t.Context(), role.Account, Role, role.Name, true))
	wantActions(t, s, ref, "invalid")
}

func TestCheckAsFindsUserCreatedOnAnotherNode(t *testing.T) {
	b := newFixture(t)
	here, there := b.newStore(t), b.newStore(t)
	must[*snapshot](t)(here.currentSnapshot(t.Context()))
	user := must[*Entity](t)(there.Create(t.Context(), Entity{Kind: User, Account: there.FirstAccount().ID, Name: "ann"}))
	noError(t, here.CheckAs(t.Context(), &Reference{Account: user.Account, User: user.ID}, func(i *Identity) error {
		if i == nil {
			return errors.New("the user was not found")
		}
		return nil
	}))
}
