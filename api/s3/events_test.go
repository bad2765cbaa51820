package s3

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/proto/metapb"
)

// fakeTargets provides two targets: "hook", which works, and "dead", which fails.
type fakeTargets struct{ tested []string }

func (f *fakeTargets) Known(_ context.Context, name string) (bool, error) {
	return name == "hook" || name == "dead", nil
}

func (*fakeTargets) Permit(_ context.Context, _, account, _ string) error {
	return allowOnlyRootAccount(account)
}

func (f *fakeTargets) Test(_ context.Context, name string, src *metapb.EventSource) error {
	f.tested = append(f.tested, name+" for "+src.Bucket)
	if name == "dead" {
		return errors.New("connection refused")
	}
	return nil
}

func notificationConfig(target, events, filter string) string {
	doc := "<NotificationConfiguration><QueueConfiguration><Id>all</Id><Queue>arn:aws:sqs:us-east-1:1:" + target + "</Queue>"
	for _, e := range strings.Fields(events) {
		doc += "<Event>" + e + "</Event>"
	}
	return doc + filter + "</QueueConfiguration></NotificationConfiguration>"
}

func withTargets(targets *fakeTargets) func(*Config) {
	return func(c *Config) { c.Targets = targets }
}

// Each operation publishes the right event to the target of the matching rule.
func TestRequestsPublishEvents(t *testing.T) {
	b := newTestServer(t, withTargets(&fakeTargets{}))
	b.createDocsBucket("quiet/before")
	if len(b.engine.announced) > 0 {
		t.Fatal("a bucket without rules announces something")
	}
	const events = "s3:ObjectCreated:* s3:ObjectRemoved:* s3:ObjectTagging:* s3:ObjectAcl:Put s3:ObjectAccessed:*"
	const prefix = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter>"
	b.wantStatus(200, b.do("PUT", "/docs?notification", notificationConfig("hook", events, prefix)))
	for _, row := range []struct {
		method, target, body string
		header               []string
		want                 string
	}{
		{"PUT", "/docs/quiet/a", "x", nil, ""},
		{"PUT", "/docs/a", "x", nil, "ObjectCreated:Put"},
		{"PUT", "/docs/a2", "", []string{"X-Amz-Copy-Source", "/docs/a"}, "ObjectCreated:Copy"},
		{"GET", "/docs/a", "", nil, "ObjectAccessed:Get"},
		{"HEAD", "/docs/a", "", nil, "ObjectAccessed:Head"},
		{"GET", "/docs/a?attributes", "", []string{"X-Amz-Object-Attributes", "ETag"}, "ObjectAccessed:Attributes"},
		{"GET", "/docs/a?tagging", "", nil, ""},
		{"PUT", "/docs/a?tagging", "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>", nil, "ObjectTagging:Put"},
		{"DELETE", "/docs/a?tagging", "", nil, "ObjectTagging:Delete"},
		{"DELETE", "/docs/a", "", nil, "ObjectRemoved:Delete ObjectRemoved:DeleteMarkerCreated"},
	} {
		b.engine.announced = nil
		if r := b.do(row.method, row.target, row.body, append(row.header, "X-Amz-Meta-Secret", "header")...); r.StatusCode >= 300 {
			t.Fatalf("%s %s: %d %s", row.method, row.target, r.StatusCode, r.body)
		}
		var got []string
		for _, a := range b.engine.announced {
			for _, s := range a.o.Subscribers {
				if s.Target != "hook" || s.Rule != "all" || s.Marker != strings.HasSuffix(s.Name, "MarkerCreated") {
					t.Errorf("%s %s: %v", row.method, row.target, s)
				}
				got = append(got, s.Name)
			}
			src := a.o.Source
			if src.Bucket != "docs" || src.BucketOwner != rootAccount.Canonical || src.Principal != "AWS:"+rootAccount.ID || src.SourceIp != "127.0.0.1" || src.RequestId == "" || src.HostId != "holdfast" {
				t.Errorf("%s %s comes from %v", row.method, row.target, src)
			}
			if strings.Contains(fmt.Sprint(a.o), "header") {
				t.Errorf("%s %s: a request header is in the event", row.method, row.target)
			}
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s %s announces %q, want %q", row.method, row.target, got, row.want)
		}
	}
}

func TestNotificationTargetsAreTested(t *testing.T) {
	targets := &fakeTargets{}
	b := newTestServer(t, withTargets(targets)).createDocsBucket()
	put := func(doc string, header ...string) reply { return b.do("PUT", "/docs?notification", doc, header...) }
	const created = "s3:ObjectCreated:*"

	b.wantStatus(200, put(notificationConfig("hook", created, "")))
	if want := []string{"hook for docs"}; !slices.Equal(targets.tested, want) {
		t.Errorf("tested %q, want %q", targets.tested, want)
	}
	if got := b.wantStatus(200, b.do("GET", "/docs?notification", "")); !strings.Contains(got.body, "<Id>all</Id><Queue>arn:aws:sqs:us-east-1:1:hook</Queue><Event>s3:ObjectCreated:*</Event>") {
		t.Error(got.body)
	}
	for _, row := range []struct{ target, says string }{{"dead", "connection refused"}, {"missing", "holdfast admin target add"}} {
		r := b.wantError(400, "InvalidArgument", put(notificationConfig(row.target, created, "")))
		if !strings.Contains(r.message(), "Unable to validate the following destination configurations") || !strings.Contains(r.body, row.says) {
			t.Errorf("%s: %s", row.target, r.body)
		}
	}
	both := strings.Replace(notificationConfig("dead", created, ""), "</NotificationConfiguration>", "", 1) +
		"<QueueConfiguration><Queue>arn:aws:sqs:us-east-1:1:missing</Queue><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>"
	for _, want := range []string{"<ArgumentName1>arn:aws:sqs:us-east-1:1:dead<", "<ArgumentValue1>connection refused<", "<ArgumentName2>arn:aws:sqs:us-east-1:1:missing<", "<ArgumentValue2>There is no target"} {
		if r := b.wantError(400, "InvalidArgument", put(both)); !strings.Contains(r.body, want) {
			t.Errorf("two wrong targets: no %s in %s", want, r.body)
		}
	}
	b.wantStatus(200, put(notificationConfig("dead", created, ""), "X-Amz-Skip-Destination-Validation", "true"))
	b.wantError(400, "InvalidArgument", put(strings.Replace(notificationConfig("hook", created, ""), "us-east-1", "eu-west-1", 1)))
	b.wantError(501, "NotImplemented", put("<NotificationConfiguration><EventBridgeConfiguration/></NotificationConfiguration>"))
	b.wantStatus(200, put("<NotificationConfiguration/>"))
	if got := b.wantStatus(200, b.do("GET", "/docs?notification", "")); strings.Contains(got.body, "Queue") {
		t.Error(got.body)
	}
}
