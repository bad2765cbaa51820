package access

import (
	"testing"
	"time"

	"holdfast/identity/oidc"
	"holdfast/internal/testsupport/oidctest"
)

func TestRoleSessionsFromBeforePromotionAreNotAdministrators(t *testing.T) {
	f, idp := newFixture(t), oidctest.New(t)
	s := f.newStoreWithPolicyClaim(t, idp)
	root, account := AsRoot(t.Context()), s.FirstAccount().ID
	role := must[*Entity](t)(s.Create(root, Entity{Kind: Role, Account: account, Name: "ops", Trust: oneStatement(`"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"` + account + `"}`)}))
	check(t, errOf(s.CreateProvider(root, Provider{Account: account, Provider: oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}})))
	bearer := must[*Bearer](t)(s.VerifyBearer(root, account, idp.Sign(t, f.clock(), oidctest.Claims{})))
	signIn := func() Session {
		defer f.advanceClock(time.Second)
		return must[Session](t)(s.NewRoleSession(root, role, SessionOptions{Name: "x", Duration: time.Hour, Bearer: bearer}))
	}
	before := signIn()
	check(t, s.Attach(root, account, Role, "ops", viewerARN))
	after := signIn()
	check(t, s.Attach(root, account, Role, "ops", viewerARN))
	if early, late := sessionIdentityOf(t, s, before).adminLevel(), sessionIdentityOf(t, s, after).adminLevel(); early != "none" || late != "view" {
		t.Errorf("got %s before the promotion and %s after it, want none and view", early, late)
	}
}

func TestRetriedChangeCannotCommitAfterPromotion(t *testing.T) {
	f := newFixture(t)
	s, otherNode := f.newStore(t), f.newStore(t)
	root, account := AsRoot(t.Context()), s.FirstAccount().ID
	f.createUser(t, s, account, "bob")
	group := must[*Entity](t)(s.Create(root, Entity{Kind: Group, Account: account, Name: "ops"}))
	attempts := 0
	err := s.updateEntity(t.Context(), account, User, "bob", func(_ *snapshot, e *Entity) error {
		e.Groups = append(e.Groups, group.ID)
		if attempts++; attempts == 1 {
			return errOf(otherNode.Create(root, Entity{Kind: Group, Account: account, Name: "unrelated"}))
		}
		return otherNode.Attach(root, account, Group, "ops", operatorARN)
	})
	wantCode(t, err, CodeAccessDenied)
}

func TestDenyOfAdminActionIgnoresResource(t *testing.T) {
	f := newFixture(t)
	s := f.newStore(t)
	root, account := AsRoot(t.Context()), s.FirstAccount().ID
	key := f.createUser(t, s, account, "ann")
	check(t, s.Attach(root, account, User, "ann", operatorARN))
	for actions, want := range map[string]string{
		`"Action":"admin:*"`: "none", `"Action":["s3:*","Admin:heal"]`: "view",
		`"Action":"*"`: "operate", `"Action":["*","admin:ServerTrace"]`: "operate", `"NotAction":"admin:ServerInfo"`: "operate",
	} {
		check(t, s.PutInline(root, account, User, "ann", "p", oneStatement(`"Effect":"Deny","Resource":"arn:aws:s3:::*",`+actions)))
		if got := lookupIdentity(t, s, key.AccessKey).adminLevel(); got != want {
			t.Errorf("%s: got %s, want %s", actions, got, want)
		}
	}
}
