package s3

import (
	"strings"
	"testing"

	"holdfast/identity/sigv4"
)

func TestMinIOAPIsRejectedWithHint(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Domains = []string{"s3.test"} })
	admin := func(method, target, body string) reply {
		r := b.request(method, target, body)
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
		// like mc, use an empty region
		r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), "us-east-1", "", 1))
		return b.send(r)
	}
	hint := func(got reply) {
		t.Helper()
		if b.wantError(501, "NotImplemented", got); !strings.Contains(got.message(), `"holdfast admin"`) {
			t.Errorf("no hint in %s", got.body)
		}
	}
	refused := func() {
		t.Helper()
		hint(admin("GET", "/minio/admin/v3/info", ""))
		hint(admin("PUT", "/minio/admin/v3/import-iam", "data"))
		hint(admin("POST", "/minio/kms/v1/key/create?key-id=a", ""))
	}
	refused()
	hint(b.send(b.request("GET", "/minio/v2/metrics/cluster", "", "Authorization", "Bearer token")))
	hint(b.send(b.request("GET", "/minio/prometheus/metrics", "")))
	// so that an S3 client knows to create the bucket
	b.wantError(404, "NoSuchBucket", b.do("PUT", "/minio/report.txt", "x"))

	// A bucket named "minio" works with any key.
	b.wantStatus(200, b.do("PUT", "/minio", ""))
	for _, key := range []string{"report.txt", "admin/v3/info", "health/live"} {
		b.wantStatus(200, b.do("PUT", "/minio/"+key, key))
		if got := b.wantStatus(200, b.do("GET", "/minio/"+key, "")); got.body != key {
			t.Errorf("%s holds %q", key, got.body)
		}
		b.wantStatus(200, b.do("GET", "/"+key, "", "Host", "minio.s3.test"))
		b.wantError(403, "AccessDenied", b.send(b.request("GET", "/minio/"+key, "")))
	}
	refused()
}
