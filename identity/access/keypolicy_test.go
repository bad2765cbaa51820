package access

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"holdfast/identity/policy"
)

// A key's policy restricts the key and its sessions, and survives disabling and enabling the key. A
// release without key policies cannot use the key.
func TestKeyWithPolicyStaysLimited(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	limits := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`
	first := s.FirstAccount().ID
	_, _, err := s.CreateKey(t.Context(), first, "", &KeySpec{AccessKey: "service", SecretKey: "service-secret", Policy: limits}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	for _, on := range []bool{false, true} {
		if err := s.SetKeyActive(t.Context(), first, "", "service", on); err != nil {
			t.Fatal(err)
		}
	}
	may := func(who *Identity, action string) bool {
		r := policy.Request{Action: action, Principal: who.Principal, Resource: policy.Resource{Bucket: "b", Key: "k", BucketOwner: first}}
		return policy.Evaluate(&r, &policy.Policies{Identity: who.Policies, Session: who.Session}).Allowed()
	}
	service := lookupIdentity(t, s, "service")
	if service == nil || !may(service, policy.GetObject) || may(service, policy.PutObject) {
		t.Fatal("the key's permissions do not match its policy")
	}
	session, err := s.NewUserSession(t.Context(), service, "service", SessionOptions{Duration: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
	if err != nil {
		t.Fatal(err)
	}
	if of := c.Who.(*Identity); !may(of, policy.GetObject) || may(of, policy.PutObject) {
		t.Error("a session of the key may do more than the key")
	}
	if _, err := s.NewUserSession(t.Context(), service, "service", SessionOptions{Duration: time.Hour, Policy: strings.Replace(limits, "s3:GetObject", "*", 1)}); err == nil {
		t.Error("a session of the key has a policy that allows more")
	}
	n, err := s.freshSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	k := n.tables[tableKeys].docs["service"].value.(*Key)
	d := keyDoc{Account: first, Policy: limits}
	if d.Secret, err = s.secrets.Seal([]byte(k.secret), d.additionalData("service")); err != nil {
		t.Fatal(err)
	}
	d.Policy = "" // simulate an older release, which ignores the field
	text, err := json.Marshal(&d)
	if err != nil {
		t.Fatal(err)
	}
	if s.decodeDocument(tableKeys, "service", text) != nil {
		t.Error("the key works without its policy")
	}
}
