package s3

import (
	"testing"
)

func TestLifecycleResponseHeaders(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	rules := `<LifecycleConfiguration><Rule><ID>a b</ID><Status>Enabled</Status><Filter><And><Prefix>logs/</Prefix><Tag><Key>keep</Key><Value>no</Value></Tag></And></Filter>` +
		`<Expiration><Days>3</Days></Expiration></Rule><Rule><ID>parts</ID><Status>Enabled</Status><Filter/><AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>`
	b.wantStatus(200, b.do("PUT", "/docs?lifecycle", rules, "Content-Md5", md5Of(rules)))
	// three days later, rounded up to midnight
	due := testTime.AddDate(0, 0, 4).Format("Mon, 02 Jan 2006") + " 00:00:00 GMT"
	expires := `expiry-date="` + due + `", rule-id="a+b"`
	for _, row := range []struct {
		got  reply
		want string
	}{
		{b.do("PUT", "/docs/logs/1", "x", "x-amz-tagging", "keep=no"), expires},
		{b.do("HEAD", "/docs/logs/1", ""), expires},
		{b.do("GET", "/docs/logs/1", ""), expires},
		{b.do("PUT", "/docs/logs/2", "x", "x-amz-tagging", "keep=yes"), ""},
		{b.do("GET", "/docs/logs/2", ""), ""},
		{b.do("PUT", "/docs/logs/3", "", "x-amz-copy-source", "/docs/logs/1"), expires},
		{b.do("PUT", "/docs/other", "x", "x-amz-tagging", "keep=no"), ""},
	} {
		if got := b.wantStatus(200, row.got).Header.Get("x-amz-expiration"); got != row.want {
			t.Errorf("%s %s: %q, want %q", row.got.Request.Method, row.got.Request.URL.Path, got, row.want)
		}
	}
	up := b.wantStatus(200, b.do("POST", "/docs/k?uploads", ""))
	if got := up.Header.Get("x-amz-abort-date") + " " + up.Header.Get("x-amz-abort-rule-id"); got != testTime.AddDate(0, 0, 2).Format("Mon, 02 Jan 2006")+" 00:00:00 GMT parts" {
		t.Errorf("the upload is aborted at %q", got)
	}
	b.wantStatus(204, b.do("DELETE", "/docs?lifecycle", ""))
	if got := b.wantStatus(200, b.do("HEAD", "/docs/logs/1", "")).Header.Get("x-amz-expiration"); got != "" {
		t.Errorf("without rules: %q", got)
	}
}
