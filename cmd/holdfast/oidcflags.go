package main

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/identity/oidc"
)

// oidcFlags holds the flags that configure sign-in with OpenID Connect.
type oidcFlags struct {
	signIn oidc.SignIn
	ca     string
}

func (o *oidcFlags) bind(f *pflag.FlagSet) {
	f.StringVar(&o.signIn.Issuer, "oidc-issuer", "", "`URL` of the OpenID Connect provider that people sign in with (default: none)")
	f.StringVar(&o.signIn.ClientID, "oidc-client-id", "", "client ID that the provider has for Holdfast; required with --oidc-issuer")
	f.StringVar(&o.signIn.Role, "oidc-role", "", "`ARN` of the role that people assume when they sign in to the console")
	f.StringArrayVar(&o.signIn.Scopes, "oidc-scope", nil, "`scope` that the console requests besides openid, for example groups; repeatable")
	f.StringVar(&o.signIn.PolicyClaim, "oidc-policy-claim", "", "`claim` in tokens of --oidc-issuer that lists the policies of a person, as on MinIO (default: people need a role)")
	pathVar(f, &o.ca, "oidc-ca", "", "PEM `file` with CA certificates that are trusted for identity providers, besides the system's")
}

// config returns the validated sign-in settings, or the zero value if OpenID Connect is not
// configured.
func (o *oidcFlags) config() (oidc.SignIn, error) {
	if _, err := oidc.New(oidc.Config{CAFile: o.ca}); err != nil { // reads the CA file but makes no requests
		return oidc.SignIn{}, fmt.Errorf("--oidc-ca: %w", err)
	}
	s := o.signIn
	s.Scopes = strings.FieldsFunc(strings.Join(o.signIn.Scopes, " "), func(r rune) bool { return r == ' ' || r == ',' })
	return s, s.Check()
}
