package console

import (
	"net/http"
	"regexp"
	"strings"
)

// contentSecurityPolicy allows the page to load only its own files and to connect only to its own
// server. OWN is a placeholder for the console's path. The source 'self' would be too broad,
// because it also matches stored objects.
//
// Frames are allowed because downloads start in a hidden frame. Previews are blobs with
// non-executable content types, and they inherit this policy. Trusted Types prevents strings from
// being used as markup or script URLs. The only exceptions are the modules that own the two Trusted
// Types policies listed here.
const contentSecurityPolicy = "default-src 'none'; script-src OWN; style-src OWN; img-src OWN blob:; worker-src OWN; frame-src 'self' blob:; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types holdfast-xml holdfast-worker; " +
	"connect-src 'self'"

// cspHostPattern matches a host and optional port that are valid in a CSP source. CSP does not
// support IPv6 addresses.
var cspHostPattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?$`)

// consoleSource returns the CSP source expression for the console's files on the given host.
func consoleSource(host string) string {
	if !cspHostPattern.MatchString(host) {
		return "'self'"
	}
	return host + Prefix // a source without a scheme uses the scheme of the page
}

// setSecurityHeaders sets the security headers of a response. If provider is not empty, the page
// may also connect to that identity provider.
func setSecurityHeaders(h http.Header, host, provider string) {
	h.Set("Content-Security-Policy", strings.TrimSpace(strings.ReplaceAll(contentSecurityPolicy, "OWN", consoleSource(host))+" "+provider))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	// Prevent another page on the same host from opening the console and then scripting it.
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Permissions-Policy", "camera=(), geolocation=(), microphone=()")
}
