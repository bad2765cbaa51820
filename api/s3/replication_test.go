package s3

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
)

// fakeReplicas provides the single target "dr" and records calls to Begin and Release.
type fakeReplicas struct{ begun, released []string }

func (*fakeReplicas) Find(_ context.Context, name string) (string, error) {
	if name == "" || strings.HasPrefix(name, "dr") {
		return cmp.Or(name, "dr"), nil
	}
	return "", nil
}

func (f *fakeReplicas) Begin(_ context.Context, bucket string, _ bool) error {
	f.begun = append(f.begun, bucket)
	return nil
}

func (*fakeReplicas) Permit(_ context.Context, _, account, _ string) error {
	return allowOnlyRootAccount(account)
}

func allowOnlyRootAccount(account string) error {
	if account != rootAccount.ID {
		return s3err.Standard(kind.AccessDenied)
	}
	return nil
}

func (f *fakeReplicas) Release(_ context.Context, name string) error {
	f.released = append(f.released, name)
	return nil
}

func replicationRule(status, arn string) string {
	return "<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter><Prefix>a</Prefix></Filter><Status>" + status +
		"</Status><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication><Destination><Bucket>" + arn + "</Bucket></Destination></Rule></ReplicationConfiguration>"
}

// Without the check, every deletion in the bucket would fail.
func TestReplicationTargetsMustFitBesideEventTargets(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Replicas, c.Targets = &fakeReplicas{}, &fakeTargets{} }).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/docs?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	b.wantStatus(200, b.do("PUT", "/docs?notification", mcRules("s3:ObjectRemoved:*", "minio1", "minio2", "minio3")))
	const end = "</ReplicationConfiguration>"
	doc := replicationRule("Enabled", "arn:aws:s3::dr1:other")
	rule := doc[strings.Index(doc, "<Rule>") : len(doc)-len(end)]
	for n, want := range []int{200, 400} {
		number := strconv.Itoa(n + 2)
		doc = strings.TrimSuffix(doc, end) + strings.NewReplacer(">1<", ">"+number+"<", "dr1", "dr"+number).Replace(rule) + end
		if r := b.wantStatus(want, b.do("PUT", "/docs?replication", doc)); want == 400 && !strings.Contains(r.message(), "no room for 3") {
			t.Error(r.message())
		}
	}
}

// replicationRules returns n rules with different targets. In prefix, # stands for the rule's number.
func replicationRules(n int, prefix string) string {
	const end = "</ReplicationConfiguration>"
	doc, rule, _ := strings.Cut(strings.TrimSuffix(replicationRule("Enabled", "arn:aws:s3::dr#:other"), end), "<Rule>")
	rule = "<Rule>" + strings.NewReplacer(">1<", ">#<", ">a<", ">"+prefix+"<").Replace(rule)
	for i := range n {
		doc += strings.ReplaceAll(rule, "#", strconv.Itoa(i))
	}
	return doc + end
}

// A command accepts eight targets, so writes would fail under the rejected rules.
func TestReplicationTargetsPerKeyAreLimited(t *testing.T) {
	for _, c := range []struct {
		rules, events, wantError string
	}{
		{rules: replicationRules(8, "a")},
		{rules: replicationRules(9, "a"), wantError: `at most 8 targets, but the rules for the prefix "a" select 9`},
		{rules: strings.Replace(replicationRules(9, "a"), ">a<", ">ab<", 1), wantError: `prefix "ab" select 9`},
		{rules: strings.Replace(replicationRules(9, "a"), "Enabled", "Disabled", 1)},
		{rules: strings.Replace(replicationRules(9, "a"), "dr0:other", "dr1:second", 1)},
		{rules: replicationRules(20, "#/"), events: "s3:ObjectRemoved:*"},
		{rules: replicationRules(7, "a"), events: "s3:ObjectCreated:*"},
		{rules: replicationRules(8, "a"), events: "s3:ObjectCreated:*", wantError: "8 replication targets"},
		{rules: replicationRules(7, "a"), events: "s3:ObjectRemoved:*", wantError: "7 replication targets"},
	} {
		requests := [][2]string{{"/docs?replication", c.rules}}
		if c.events != "" {
			requests = append(requests, [2]string{"/docs?notification", mcRules(c.events, "minio1")})
		}
		for range requests { // in either order
			b := newTestServer(t, func(c *Config) { c.Replicas, c.Targets = &fakeReplicas{}, &fakeTargets{} }).createDocsBucket()
			r := b.do("PUT", "/docs?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
			for _, request := range requests {
				b.wantStatus(200, r)
				r = b.do("PUT", request[0], request[1])
			}
			if c.wantError == "" {
				b.wantStatus(200, r)
			} else if !strings.Contains(b.wantStatus(400, r).message(), c.wantError) {
				t.Errorf("got %q, want %q", r.message(), c.wantError)
			}
			slices.Reverse(requests)
		}
	}
}

// A rule with an unknown target is rejected unless it is disabled.
func TestReplicationRequiresTarget(t *testing.T) {
	replicas := &fakeReplicas{}
	b := newTestServer(t, func(c *Config) { c.Replicas = replicas }).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/docs?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	if r := b.wantError(400, "InvalidRequest", b.do("PUT", "/docs?replication", replicationRule("Enabled", "arn:aws:s3::missing:other"))); !strings.Contains(r.message(), `no target "missing"`) {
		t.Error(r.message())
	}
	b.wantStatus(200, b.do("PUT", "/docs?replication", replicationRule("Disabled", "arn:aws:s3::missing:other")))
	if len(replicas.begun) > 0 {
		t.Errorf("Begin was called for %q, want no calls", replicas.begun)
	}
	b.wantStatus(200, b.do("PUT", "/docs?replication", replicationRule("Enabled", "arn:aws:s3:::other")))
	if len(replicas.begun) != 1 {
		t.Errorf("Begin was called for %q, want one call", replicas.begun)
	}
	if r := b.wantError(409, "InvalidBucketState", b.do("PUT", "/docs?versioning", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")); !strings.Contains(r.message(), "delete the replication configuration") {
		t.Error(r.message())
	}
	// Writes publish events for the replication target.
	for _, row := range []struct {
		method, key string
		header      []string
		want        string
	}{
		{"PUT", "a", nil, "dr Replica:Put"}, {"PUT", "b", nil, ""}, {"DELETE", "a", nil, "dr Replica:DeleteMarker"},
		// Operations other than PutObject ignore the replica header.
		{"PUT", "a", nil, "dr Replica:Put"}, {"PUT", "a?tagging", []string{headerReplica, "?"}, "dr Replica:Changed"}, {"DELETE", "a", []string{headerReplica, "?"}, "dr Replica:DeleteMarker"},
	} {
		b.engine.announced = nil
		body := ""
		if strings.HasSuffix(row.key, "tagging") {
			body = "<Tagging><TagSet></TagSet></Tagging>"
		}
		if r := b.do(row.method, "/docs/"+row.key, body, row.header...); r.StatusCode >= 300 {
			t.Fatalf("%s %s: %d %s", row.method, row.key, r.StatusCode, r.body)
		}
		var got []string
		for _, a := range b.engine.announced {
			for _, s := range a.o.Subscribers {
				got = append(got, s.Target+" "+s.Name)
			}
		}
		if strings.Join(got, ",") != row.want {
			t.Errorf("%s %s announces %q, want %q", row.method, row.key, got, row.want)
		}
	}
	// Deleting the rules releases the target. minio-go gets 200 because it treats 204 as an error.
	b.wantStatus(200, b.do("DELETE", "/docs?replication", "", "User-Agent", "MinIO (linux; amd64) minio-go/v7.0.88"))
	b.wantStatus(204, b.do("DELETE", "/docs?replication", ""))
	if !slices.Equal(replicas.released, []string{"dr"}) {
		t.Errorf("released: %q", replicas.released)
	}
}
