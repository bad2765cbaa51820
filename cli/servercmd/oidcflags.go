package servercmd

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/identity/oidc"
)

// oidcFlags holds the flags that configure sign-in with OpenID Connect.
type oidcFlags struct {
	signIn oidc.SignIn
	ca     string
}

func (o *oidcFlags) bind(f *pflag.FlagSet) {
	f.StringVar(&o.signIn.Issuer, "oidc-issuer", "", "`URL` of the OpenID Connect provider that users sign in with (default: none)")
	f.StringVar(&o.signIn.ClientID, "oidc-client-id", "", "client ID of Holdfast at the provider; required with --oidc-issuer")
	f.StringVar(&o.signIn.Role, "oidc-role", "", "`ARN` of the role that users assume when they sign in to the console")
	f.StringArrayVar(&o.signIn.Scopes, "oidc-scope", nil, "`scope` that the console requests in addition to openid, for example groups; repeatable")
	f.StringVar(&o.signIn.PolicyClaim, "oidc-policy-claim", "", "token `claim` from --oidc-issuer that lists a user's policies, as in MinIO (default: users must assume a role)")
	cmdline.BoolVar(f, &o.signIn.AdminClaims, "oidc-admin-claims", false, "let --oidc-policy-claim grant the policies ClusterViewer and ClusterOperator")
	cmdline.PathVar(f, &o.ca, "oidc-ca", "", "PEM `file` with CA certificates to trust for identity providers, in addition to the system roots")
}

// config returns the validated sign-in settings, or the zero value if OpenID Connect is not
// configured.
func (o *oidcFlags) config() (oidc.SignIn, error) {
	if _, err := oidc.New(oidc.Config{CAFile: o.ca}); err != nil { // reads the CA file but makes no requests
		return oidc.SignIn{}, fmt.Errorf("--oidc-ca: %w", err)
	}
	s := o.signIn
	s.Scopes = strings.FieldsFunc(strings.Join(o.signIn.Scopes, " "), func(r rune) bool { return r == ' ' || r == ',' })
	return s, s.Validate()
}
