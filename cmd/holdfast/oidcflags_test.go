package main

import (
	"os"
	"path/filepath"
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

// TestReadTokenAcceptsKubectlOutput covers both a plain token and the output of "kubectl create
// token -o json".
func TestReadTokenAcceptsKubectlOutput(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for text, want := range map[string]string{
		"a.b.c\n": "a.b.c", `{"kind": "TokenRequest", "status": {"token": "a.b.c"}}`: "a.b.c", `{"kind": "TokenRequest"}`: "",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readToken(path, nil)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}
