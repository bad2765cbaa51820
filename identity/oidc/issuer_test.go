package oidc

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestParseIssuerNormalizesInput(t *testing.T) {
	for text, want := range map[string]string{
		"https://id.example.com":                             "https://id.example.com",
		" https://id.example.com/realms/staff \n":            "https://id.example.com/realms/staff",
		"id.example.com:8443/realms/staff":                   "https://id.example.com:8443/realms/staff",
		"https://id.example.com/":                            "https://id.example.com/",
		"https://id.example.com/a" + discoveryPath:           "https://id.example.com/a",
		"http://localhost:8080/auth/realms/demo":             "http://localhost:8080/auth/realms/demo",
		"http://[::1]:8080":                                  "http://[::1]:8080",
		"https://kubernetes.default.svc.cluster.local":       "https://kubernetes.default.svc.cluster.local",
		"https://id.example.com/" + strings.Repeat("a", 200): "https://id.example.com/" + strings.Repeat("a", 200),
	} {
		if got, err := ParseIssuer(text); err != nil || got != want {
			t.Errorf("ParseIssuer(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestParseIssuerErrors(t *testing.T) {
	for text, cause := range map[string]string{
		"":                                          "empty",
		"http://id.example.com":                     "https://",
		"ldap://id.example.com":                     "not ldap://",
		"https://AWS/":                              "issuer AWS conflicts",
		"https://":                                  "not a valid URL",
		"https://ann:pw@id.example.com":             "password",
		"https://id.example.com?realm=staff":        "query",
		"https://id.example.com/#":                  "fragment",
		"https://id.example.com/*":                  "characters",
		"https://id.example.com/réalm":              "characters",
		"https://x.org/" + strings.Repeat("a", 300): "255",
	} {
		if got, err := ParseIssuer(text); err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "pw") {
			t.Errorf("ParseIssuer(%q) = %q, %v; want an error with %q", text, got, err, cause)
		}
	}
}

// An accepted issuer must be a URL that is valid in an ARN, and parsing it again must not change
// it.
func FuzzParseIssuer(f *testing.F) {
	for _, seed := range []string{"https://id.example.com/realms/staff", "id.example.com:8443/", "http://localhost:8080" + discoveryPath, "http://[::1]", "https://a@b", "a:b", "//x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseIssuer(text)
		if err != nil {
			return
		}
		again, err := ParseIssuer(got)
		u, bad := url.Parse(got)
		if err != nil || again != got || bad != nil || u.Host == "" || strings.ContainsAny(got, " *?#") || len(got) > maxIssuerLen {
			t.Errorf("ParseIssuer(%q) = %q; parsing that again = %q, %v", text, got, again, err)
		}
	})
}

func TestSignInNeedsIssuerAndClientID(t *testing.T) {
	s := SignIn{Issuer: "id.example.com", ClientID: " holdfast ", Scopes: []string{"groups email", "openid"}}
	if err := s.Validate(); err != nil || s.Issuer != "https://id.example.com" || s.ClientID != "holdfast" || !slices.Equal(s.Scopes, []string{"openid", "groups", "email"}) {
		t.Errorf("%+v, %v", s, err)
	}
	s.Issuer += ":8443/realms/staff"
	if got := s.Origin(); got != "https://id.example.com:8443" {
		t.Errorf("the origin is %s", got)
	}
	var off SignIn
	if err := off.Validate(); err != nil || off.Scopes != nil || off.Origin() != "" {
		t.Errorf("without settings: %+v, %v", off, err)
	}
	for cause, s := range map[string]SignIn{
		"--oidc-issuer is missing":    {ClientID: "holdfast"},
		"--oidc-client-id is missing": {Issuer: "id.example.com"},
		"--oidc-issuer: ":             {Issuer: "http://id.example.com", ClientID: "holdfast"},
		"--oidc-role staff":           {Issuer: "id.example.com", ClientID: "holdfast", Role: "staff"},
	} {
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%+v: %v; want %q", s, err, cause)
		}
	}
}
