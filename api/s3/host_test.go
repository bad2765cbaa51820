package s3

import (
	"slices"
	"strings"
	"testing"

	"holdfast/identity/sigv4"
)

func TestParseDomains(t *testing.T) {
	for given, want := range map[string]string{
		"s3.example.com": "s3.example.com", "*.s3.example.com": "s3.example.com", ".s3.example.com": "s3.example.com",
		"S3.Example.COM": "s3.example.com", "s3.example.com.": "s3.example.com", " *.S3.example.com. ": "s3.example.com", "localhost": "localhost",
	} {
		if got, err := ParseDomains([]string{given}); err != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("%q is %v, want %s: %v", given, got, want, err)
		}
	}
	for _, bad := range []string{"", " ", ".", "*", "*.", "host:9000", "https://s3.example.com", "s3.example.com/", "a b", "s3.*.com", "..a", "*.*.a"} {
		if got, err := ParseDomains([]string{bad}); err == nil || !strings.Contains(err.Error(), "host name") {
			t.Errorf("%q is %q, %v", bad, got, err)
		}
	}
}

// The signature must be verified against the host exactly as the client sent it.
func TestVirtualHostVariants(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Domains = []string{"*.S3.Test."} }).createDocsBucket("k")
	for _, host := range []string{"docs.s3.test", "docs.s3.test.", "Docs.S3.TEST", "docs.s3.test.:9000", "docs.s3.test:443"} {
		if got := b.wantStatus(200, b.do("GET", "/k", "", "Host", host)); got.body != "k" {
			t.Errorf("%s: %q", host, got.body)
		}
		r := b.request("GET", "/k", "", "Host", host)
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
		r.Host = "docs.s3.test:1"
		b.wantError(403, "SignatureDoesNotMatch", b.send(r))
	}
	for _, host := range []string{"s3.test", "s3.test.", "S3.test.:9000", "other.example."} {
		b.wantStatus(200, b.do("GET", "/docs/k", "", "Host", host))
	}
	b.wantError(400, "InvalidBucketName", b.do("GET", "/k", "", "Host", "docs..s3.test."))
}
