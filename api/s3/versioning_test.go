package s3

import (
	"strings"
	"testing"
)

// An explicit MfaDelete=Disabled must be returned, or Terraform would plan the same change on every
// run.
func TestMFADeleteDisabledRoundTrip(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	const off = "<MfaDelete>Disabled</MfaDelete>"
	for _, inside := range []string{"<Status>Enabled</Status>" + off, "<Status>Suspended</Status>", "<Status>Enabled</Status>" + off} {
		b.wantStatus(200, b.do("PUT", "/docs?versioning", "<VersioningConfiguration>"+inside+"</VersioningConfiguration>"))
		if got := b.wantStatus(200, b.do("GET", "/docs?versioning", "")); !strings.Contains(got.body, `">`+inside+"</Ver") {
			t.Errorf("%s reads as %s", inside, got.body)
		}
	}
}

// MFA tokens are not verified, so accepting one would give a false sense of protection.
func TestVersioningWithMFAIsRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	const on, off = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>", "<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Disabled</MfaDelete></VersioningConfiguration>"
	b.wantError(501, "NotImplemented", b.do("PUT", "/docs?versioning", on, "x-amz-mfa", "serial 123456"))
	b.wantStatus(200, b.do("PUT", "/docs?versioning", off, "x-amz-mfa", "serial 123456"))
	b.wantStatus(200, b.do("PUT", "/docs?versioning", on))
}
