package s3

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"holdfast/object"
)

// bucketCountingEngine counts the buckets requested from ListBuckets.
type bucketCountingEngine struct {
	*fakeEngine
	requested int
}

func (e *bucketCountingEngine) ListBuckets(ctx context.Context, prefix, after string, limit int) ([]object.BucketInfo, bool, error) {
	e.requested += limit
	return e.fakeEngine.ListBuckets(ctx, prefix, after, limit)
}

func pageToken(after string) string { return base64.RawURLEncoding.EncodeToString([]byte(after)) }

// The cost of a page is proportional to its size, and buckets of other accounts are skipped in few
// steps.
func TestListBucketsFetchesFewExtraBuckets(t *testing.T) {
	e := &bucketCountingEngine{fakeEngine: newFakeEngine()}
	b := newTestServer(t, func(c *Config) { c.Engine = e })
	for i := range 1000 {
		one := object.BucketInfo{Name: fmt.Sprintf("page-%04d", i), Owner: rootAccount.Canonical, Created: testTime}
		if i%2 == 1 || i > 500 && i < 900 {
			one.Owner = otherAccount.Canonical
		}
		e.buckets[one.Name] = one
	}
	for _, row := range []struct {
		after, want string
		most        int
	}{{"", "page-0000", 20}, {"page-0400", "page-0402", 20}, {"page-0500", "page-0900", 2000}} {
		e.requested = 0
		target := "/?max-buckets=1&prefix=page-"
		if row.after != "" {
			target += "&continuation-token=" + pageToken(row.after)
		}
		body := b.wantStatus(200, b.do("GET", target, "")).body
		if strings.Count(body, "<Name>") != 1 || !strings.Contains(body, "<Name>"+row.want+"</Name>") || !strings.Contains(body, "<ContinuationToken>"+pageToken(row.want)+"<") {
			t.Errorf("after %q: %s", row.after, body)
		}
		if e.requested > row.most {
			t.Errorf("after %q: the engine was asked for %d buckets", row.after, e.requested)
		}
	}
}
