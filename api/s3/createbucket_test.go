package s3

import (
	"strings"
	"testing"
)

// As recorded on AWS in us-east-1, creating an existing bucket again succeeds only if the request
// has no tags.
func TestRecreateBucketWithTags(t *testing.T) {
	b := newTestServer(t)
	with := func(tags string) string {
		return "<CreateBucketConfiguration><Tags>" + tags + "</Tags></CreateBucketConfiguration>"
	}
	const tag = "<Tag><Key>a</Key><Value>1</Value></Tag>"
	b.wantStatus(200, b.do("PUT", "/plain", with("")))
	b.wantError(404, "NoSuchTagSet", b.do("GET", "/plain?tagging", ""))
	b.wantStatus(200, b.do("PUT", "/tagged", with(tag)))
	b.wantStatus(200, b.do("PUT", "/tagged", ""))
	b.wantStatus(200, b.do("PUT", "/tagged", with("")))
	b.wantError(409, "BucketAlreadyOwnedByYou", b.do("PUT", "/tagged", with(tag)))
	got := b.wantError(400, "InvalidLocationConstraint", b.do("PUT", "/far", "<CreateBucketConfiguration><LocationConstraint>mars-1</LocationConstraint></CreateBucketConfiguration>"))
	if !strings.Contains(got.body, "<LocationConstraint>mars-1</LocationConstraint>") {
		t.Error(got.body)
	}
}
