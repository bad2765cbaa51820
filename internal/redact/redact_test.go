package redact

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// The tests use the marker in place of secrets, so a failure never prints a key.
const marker = "~canary~"

var secretNames = []string{
	"X-Amz-Signature", "X-Amz-Credential", "X-Amz-Security-Token", "Signature", "AWSAccessKeyId",
	"x-amz-server-side-encryption-customer-key", "x-amz-server-side-encryption-customer-key-MD5",
	"X-Amz-Copy-Source-Server-Side-Encryption-Customer-Key", "WebIdentityToken",
}

func TestTextReplacesSecretValues(t *testing.T) {
	for _, c := range [][2]string{
		{"/k?X-Amz-Date=1&X-Amz-Signature=s&x=1", "/k?X-Amz-Date=1&X-Amz-Signature=REDACTED&x=1"},
		{"/k%253FX-Amz-Signature%253Ds%2526x%253D1", "/k%253FX-Amz-Signature%253DREDACTED"},
		{"/k?a=1%26Signature%3Ds&b=2", "/k?a=1%26Signature%3DREDACTED&b=2"},
		{"/k?a=1&amp;Signature=s", "/k?a=1&amp;Signature=REDACTED"},
		{`/k?a\u003d1\u0026Signature\u003ds`, `/k?a\u003d1\u0026Signature\u003dREDACTED`},
		{"/k?%25%37%38-amz-signature%3%44s", "/k?%25%37%38-amz-signature%3%44REDACTED"},
		{`key "k?x-amz-security-token=a b" not found`, `key "k?x-amz-security-token=REDACTED" not found`},
		{"get k?X-Amz-Signature=s: drive failed", "get k?X-Amz-Signature=REDACTED: drive failed"},
		{`X-Amz-Signature="s"`, `X-Amz-Signature=REDACTED"`},
	} {
		if got := Text(c[0]); got != c[1] {
			t.Errorf("Text(%q) = %q, want %q", c[0], got, c[1])
		}
	}
}

func TestTextKeepsOrdinaryKeys(t *testing.T) {
	for _, s := range []string{
		"", "100%", "a%zz=1", "year=2026/signature=1/part-0", "docs/x-amz-signature.html",
		"/b?prefix=a%2Fb&X-Amz-SignedHeaders=host;x-amz-acl&x-id=GetObject", "\xff=\u0130",
	} {
		if got := Text(s); got != s {
			t.Errorf("Text(%q) = %q", s, got)
		}
	}
}

// escapeAll percent-encodes every byte.
func escapeAll(s string) string {
	var b strings.Builder
	for i := range len(s) {
		fmt.Fprintf(&b, "%%%02x", s[i])
	}
	return b.String()
}

// transforms lists the ways in which clients, proxies and error messages re-encode a URL.
var transforms = []func(string) string{
	url.QueryEscape, url.PathEscape, escapeAll, strconv.Quote, strings.ToUpper,
	strings.NewReplacer("?", "%3F").Replace,
	strings.NewReplacer("=", "%3D").Replace,
	strings.NewReplacer("&", "&amp;").Replace,
	strings.NewReplacer("&", `\u0026`, "=", `\u003d`).Replace,
	func(s string) string { return strings.ReplaceAll(unescapeOnce(s), "+", " ") },
}

// unescapeOnce decodes one layer of percent-encoding, and keeps invalid escapes.
func unescapeOnce(s string) string {
	var b []byte
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' && i+2 < len(s) {
			if v, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				c, i = byte(v), i+2
			}
		}
		b = append(b, c)
	}
	return string(b)
}

// leaks reports whether the marker can be recovered from s.
func leaks(s string) bool {
	for next := unescapeOnce(s); next != s; next = unescapeOnce(s) {
		s = next
	}
	return strings.Contains(strings.ToLower(s), marker)
}

// presignedURL returns a URL with one secret parameter, after applying the selected transforms.
func presignedURL(path string, name uint8, steps []byte) string {
	value := url.QueryEscape(marker + "+/" + marker + "=")
	s := path + "?X-Amz-Expires=60&" + secretNames[int(name)%len(secretNames)] + "=" + value + "&x=1"
	for _, step := range steps {
		s = transforms[int(step)%len(transforms)](s)
	}
	return s
}

func TestTextLeaksNothingAfterAnyEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		path := rapid.StringMatching(`[a-f0-9%/=&?" \\é]{0,12}`).Draw(t, "path")
		steps := rapid.SliceOfN(rapid.Byte(), 0, 5).Draw(t, "steps")
		s := presignedURL(path, rapid.Uint8().Draw(t, "name"), steps)
		if !leaks(s) {
			t.Fatalf("the input %q has no secret", s)
		}
		if got := Text(s); leaks(got) {
			t.Fatalf("Text(%q) = %q", s, got)
		}
	})
}

func TestTextDecodesQuotedJSONEscapes(t *testing.T) {
	s := `?X-Amz-Signature\u003d` + marker
	for range 3 {
		s = strconv.Quote(s)
		if got := Text(s); leaks(got) {
			t.Errorf("Text(%q) = %q", s, got)
		}
	}
}

func FuzzText(f *testing.F) {
	for i := range transforms {
		f.Add("/b/k", uint8(i), []byte{byte(i), byte(i)})
	}
	f.Add("/b/%25%2", uint8(3), []byte{0, 0, 0})
	f.Add(`\u00x-amz-a="`, uint8(0), []byte{})
	f.Fuzz(func(t *testing.T, text string, name uint8, steps []byte) {
		once := Text(text)
		if twice := Text(once); twice != once {
			t.Errorf("Text is not idempotent: %q, then %q", once, twice)
		}
		if once != text && !strings.Contains(once, placeholder) {
			t.Errorf("Text(%q) = %q", text, once)
		}
		if leaks(text) {
			return
		}
		s := presignedURL(text, name, steps[:min(len(steps), 4)])
		if got := Text(s); leaks(got) {
			t.Errorf("Text(%q) = %q", s, got)
		}
	})
}

func TestTextRemovesEverythingAfterLDAPPassword(t *testing.T) {
	for _, name := range []string{"LDAPPassword=", "ldappassword%3D", "LDAP%50assword="} {
		if got := Text("/?LDAPUsername=ann&" + name + `a&b": c`); got != "/?LDAPUsername=ann&"+name+placeholder {
			t.Errorf("got %q", got)
		}
	}
}
