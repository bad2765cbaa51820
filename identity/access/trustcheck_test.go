package access

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/identity/oidc"
	"holdfast/internal/testsupport/oidctest"
)

func TestCheckTokenExplainsDenials(t *testing.T) {
	b, idp := newFixture(t), oidctest.New(t)
	s := b.newStore(t)
	account := s.FirstAccount().ID
	p := must[*Provider](t)(s.CreateProvider(t.Context(), Provider{Account: account, Provider: oidc.Provider{Issuer: idp.Issuer, ClientIDs: []string{"app"}}}))
	statement := func(effect, action, condition string) string {
		return `{"Effect":"` + effect + `","Principal":{"Federated":"` + p.ARN() + `"},"Action":"sts:` + action + `","Condition":{"StringEquals":{"` + p.Name() + ":" + condition + `}}}`
	}
	ann := statement("Allow", "AssumeRoleWithWebIdentity", `sub":"ann"`)
	for name, statements := range map[string]string{
		"good": ann + "," + statement("Allow", "TagSession", `sub":"ann"`), "tagless": ann, "elsewhere": `{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:*"}`,
		"denied": ann + "," + statement("Deny", "*", `aud":"app"`), "other": statement("Allow", "*", `sub":"bob"`),
	} {
		must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Role, Account: account, Name: name, Trust: `{"Version":"2012-10-17","Statement":[` + statements + `]}`}))
	}
	tags := map[string]any{"principal_tags": map[string]string{"a": "b"}}
	_, trials, err := s.CheckToken(t.Context(), account, idp.Sign(t, b.clock(), oidctest.Claims{"https://aws.amazon.com/tags": tags}))
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, one := range trials {
		fmt.Fprintln(&got, one.Role[strings.LastIndexByte(one.Role, '/')+1:], one.Allowed, one.Failed, one.Reason)
	}
	want := fmt.Sprintf(`denied false [] Statement 2 of the trust policy denies it.
good true [] 
other false [{1  StringEquals %s:sub [bob] [ann]}] 
tagless false [] The token has session tags, and the trust policy does not allow sts:TagSession.
`, p.Name())
	if got.String() != want {
		t.Errorf("%s\nwant %s", got.String(), want)
	}
}
