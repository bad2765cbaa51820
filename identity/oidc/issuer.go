package oidc

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"holdfast/internal/netutil"
	"holdfast/internal/redact"
)

// maxIssuerLen is the maximum length of an issuer in bytes, as on AWS.
const maxIssuerLen = 255

// reservedKeyPrefixes lists the prefixes of built-in condition keys, such as "aws" in aws:SourceIp.
// An issuer must not have one of these names, because its host and path are used as the prefix of
// its own condition keys.
var reservedKeyPrefixes = []string{"aws", "iam", "jwt", "kms", "s3", "sts"}

// discoveryPath is appended to the issuer to form the URL of its discovery document.
const discoveryPath = "/.well-known/openid-configuration"

// ParseIssuer validates and normalizes a provider URL. The https:// scheme may be omitted. For
// compatibility with MinIO, the URL of the discovery document is also accepted. A trailing slash is
// preserved, because some providers include it in their issuer URL.
func ParseIssuer(text string) (string, error) {
	text = strings.TrimSpace(text)
	for strings.HasSuffix(text, discoveryPath) {
		text = strings.TrimSuffix(text, discoveryPath)
	}
	if text != "" && !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	switch {
	case text == "":
		return "", errors.New("the issuer is empty; use the URL of the provider, such as https://id.example.com")
	case len(text) > maxIssuerLen:
		return "", fmt.Errorf("the issuer has %d characters, but the maximum is %d", len(text), maxIssuerLen)
	case err != nil || u.Host == "" || u.Opaque != "":
		return "", errors.New("the issuer is not a valid URL; use a URL such as https://id.example.com/realms/staff")
	case redact.HasCredentials(u):
		return "", errors.New("the issuer must not contain a user name or password")
	case u.RawQuery != "" || u.ForceQuery || strings.Contains(text, "#"):
		return "", errors.New("the issuer must not contain a query or fragment")
	case strings.ContainsAny(text, "*\"\\") || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", errors.New("the issuer contains characters that are not allowed in an ARN; percent-encode them")
	case slices.Contains(reservedKeyPrefixes, strings.ToLower(strings.Trim(u.Host+u.Path, "/"))):
		return "", fmt.Errorf("issuer %s conflicts with the reserved condition key prefix \"%s:\"; use the fully qualified host name", u.Host, u.Host)
	case u.Scheme == "http" && !netutil.IsLoopbackHost(u.Hostname()):
		return "", errors.New("the issuer must start with https://; plain HTTP is only allowed for localhost")
	case u.Scheme != "https" && u.Scheme != "http":
		return "", fmt.Errorf("the issuer must start with https://, not %s://", u.Scheme)
	}
	_, rest, _ := strings.Cut(text, "://")
	return u.Scheme + "://" + rest, nil // url.Parse has converted the scheme to lower case
}
