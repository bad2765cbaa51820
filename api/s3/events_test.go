package s3

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/bucket/notification"
	"holdfast/proto/metapb"
)

// fakeTargets provides the targets "hook", which works, and "dead", which fails. Targets whose
// names start with "minio" use MinIO's format.
type fakeTargets struct {
	tested    []string
	upgrading bool
}

func (f *fakeTargets) Resolve(_ context.Context, name, _ string) (notification.Destination, error) {
	if minio := strings.HasPrefix(name, "minio"); minio || name == "hook" || name == "dead" {
		return notification.Destination{Name: name, MinIO: minio}, nil
	}
	return notification.Destination{}, nil
}

func (f *fakeTargets) SupportsMinIORules() bool { return !f.upgrading }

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

// mcRules returns a configuration as mc writes it. Each rule has the form "TARGET SUFFIX".
func mcRules(event string, rules ...string) string {
	doc := "<NotificationConfiguration>"
	for _, rule := range rules {
		target, suffix, _ := strings.Cut(rule, " ")
		doc += "<QueueConfiguration><Queue>arn:minio:sqs::" + target + ":webhook</Queue><Event>" + event + "</Event>" +
			"<Filter><S3Key><FilterRule><Name>suffix</Name><Value>" + suffix + "</Value></FilterRule></S3Key></Filter></QueueConfiguration>"
	}
	return doc + "</NotificationConfiguration>"
}

func TestRulesFollowTheFormatOfTheirTarget(t *testing.T) {
	targets := &fakeTargets{}
	b := newTestServer(t, withTargets(targets)).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/docs?notification", mcRules("s3:ObjectCreated:*", "minio1 .*", "minio1 .jpg", "minio2", "hook .*")))
	if want := []string{"hook for docs"}; !slices.Equal(targets.tested, want) {
		t.Errorf("tested %q, want %q", targets.tested, want)
	}
	// Clients change a configuration by sending back the document that they read.
	b.wantStatus(200, b.do("PUT", "/docs?notification", b.wantStatus(200, b.do("GET", "/docs?notification", "")).body))
	for key, want := range map[string]string{"a.jpg": "minio1 minio2", "a": "minio2", "a.*": "minio1 minio2 hook"} {
		b.engine.announced = nil
		b.wantStatus(200, b.do("PUT", "/docs/"+key, "x"))
		var got []string
		for _, s := range b.engine.announced[0].o.Subscribers {
			got = append(got, s.Target)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s goes to %q, want %q", key, got, want)
		}
	}
}

func TestMinIORulesAreValidated(t *testing.T) {
	const created, removed, repeated = "s3:ObjectCreated:*", "s3:ObjectRemoved:*", "filtering rule defined with overlapping prefixes"
	for _, row := range []struct {
		upgrading    bool
		doc, message string
	}{
		{false, mcRules(created, "minio1 a", "minio1 a"), repeated},
		{false, mcRules(created, "hook a", "hook a"), repeated},
		{false, mcRules(created, "hook a", "dead a"), "ambiguously defined"},
		{false, mcRules(created, "minio1", "minio2", "minio3", "minio4"), ""},
		{false, mcRules(removed, "minio1", "minio2", "minio3", "minio4"), "at most 6 targets"},
		{false, mcRules(removed, "minio1", "minio2 a", "minio3 b", "minio4 c"), ""},
		{false, strings.Replace(mcRules(created, "minio1"), "sqs::", "sqs:eu-west-1:", 1), ""},
		{true, mcRules(created, "minio1 a", "minio1 a"), repeated},
		{true, mcRules(created, "minio1 .*"), "upgrade is finished"},
		{true, mcRules(created, "minio1", "minio2"), "upgrade is finished"},
		{true, mcRules(created, "minio1 a", "minio2 b"), ""},
	} {
		b := newTestServer(t, withTargets(&fakeTargets{upgrading: row.upgrading})).createDocsBucket()
		r := b.do("PUT", "/docs?notification", row.doc)
		if (r.StatusCode == 200) != (row.message == "") || !strings.Contains(r.body, row.message) {
			t.Errorf("%s: %d %s, want %q", row.doc, r.StatusCode, r.body, row.message)
		}
		stored, err := b.engine.HeadBucket(t.Context(), "docs")
		if err != nil || row.upgrading && strings.Contains(string(stored.Documents["notification"]), "MinIOTarget") {
			t.Errorf("older nodes cannot parse %s: %v", stored.Documents["notification"], err)
		}
	}
}
