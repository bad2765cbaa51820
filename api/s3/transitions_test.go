package s3

import "testing"

// After it puts a lifecycle configuration, Terraform waits until it reads back the same one,
// including this header.
func TestMinTransitionSizeRoundTrip(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	const header, usual, varies = "X-Amz-Transition-Default-Minimum-Object-Size", "all_storage_classes_128K", "varies_by_storage_class"
	rules := `<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter/><Expiration><Days>3</Days></Expiration></Rule></LifecycleConfiguration>`
	put := func(size ...string) reply {
		return b.do("PUT", "/docs?lifecycle", rules, append([]string{"Content-Md5", md5Of(rules)}, size...)...)
	}
	for _, row := range []struct {
		given []string
		want  string
	}{{nil, usual}, {[]string{header, varies}, varies}, {[]string{header, usual}, usual}, {[]string{header, varies}, varies}, {nil, usual}} {
		if got := b.wantStatus(200, put(row.given...)).Header.Get(header); got != row.want {
			t.Errorf("PUT with %v answered %q", row.given, got)
		}
		if got := b.wantStatus(200, b.do("GET", "/docs?lifecycle", "")).Header.Get(header); got != row.want {
			t.Errorf("after %v it is %q", row.given, got)
		}
	}
	b.wantError(400, "InvalidRequest", put(header, "small"))
	b.wantStatus(204, b.do("DELETE", "/docs?lifecycle", ""))
	if got := b.wantError(404, "NoSuchLifecycleConfiguration", b.do("GET", "/docs?lifecycle", "")).Header.Get(header); got != "" {
		t.Errorf("without rules it is %q", got)
	}
}
