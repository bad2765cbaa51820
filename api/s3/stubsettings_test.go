package s3

import (
	"testing"

	"holdfast/internal/xmlio"
)

// Tools that manage buckets read every setting, including those that only AWS implements.
func TestUnimplementedSettingsReadAsUnset(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for query, root := range map[string]string{
		"accelerate": "AccelerateConfiguration", "logging": "BucketLoggingStatus", "notification": "NotificationConfiguration",
	} {
		got := b.wantStatus(200, b.do("GET", "/docs?"+query, ""))
		if want := xmlio.Header + "<" + root + ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/"></` + root + ">"; got.body != want {
			t.Errorf("%s: %s", query, got.body)
		}
		b.wantError(404, "NoSuchBucket", b.do("GET", "/none?"+query, ""))
	}
	b.wantError(501, "NotImplemented", b.do("PUT", "/docs?accelerate", "<AccelerateConfiguration/>"))
	b.wantError(404, "NoSuchWebsiteConfiguration", b.do("GET", "/docs?website", ""))
	b.wantError(404, "NoSuchBucket", b.do("GET", "/none?website", ""))
}
