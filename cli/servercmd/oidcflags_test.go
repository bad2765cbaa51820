package servercmd

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestOIDCScopesSplitOnCommasAndSpaces(t *testing.T) {
	var o oidcFlags
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.bind(f)
	if err := f.Parse([]string{"--oidc-issuer", "https://id.example.com", "--oidc-client-id", "x", "--oidc-scope", "groups,email", "--oidc-scope", " a  b"}); err != nil {
		t.Fatal(err)
	}
	if s, err := o.config(); err != nil || !slices.Equal(s.Scopes, []string{"openid", "groups", "email", "a", "b"}) {
		t.Errorf("%q, %v", s.Scopes, err)
	}
}
