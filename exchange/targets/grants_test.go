package targets

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/api/s3"
	"holdfast/cluster/outbox"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/storetest"
	"holdfast/proto/metapb"
)

// noScanTargets adapts Targets for api/s3 without starting replication scans.
type noScanTargets struct{ *Targets }

func (*noScanTargets) Begin(context.Context, string, bool) error { return nil }

// tenants is a test store with targets and several accounts.
type tenants struct {
	*storetest.Store
	t   *testing.T
	all *Targets
}

func newTenants(t *testing.T) *tenants {
	t.Helper()
	r := &noScanTargets{}
	s := &tenants{Store: storetest.New(t, func(c *s3.Config) { c.Replicas, c.Targets = r, r }), t: t}
	var err error
	s.all, err = New(Config{Metadata: s.Meta, Outboxes: s.Engine, Versions: s.Engine, Buckets: s.Engine, Accounts: s.Access, Secret: s.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.all.Close)
	r.Targets = s.all
	for _, target := range []Target{{Name: "dr", Kind: S3, URL: "https://127.0.0.1:1"}, {Name: "hook", Kind: Webhook, URL: newFakeWebhook(t).URL}} {
		if _, err := s.all.Add(t.Context(), target, Credentials{User: "operator", Password: "the-key-of-the-target"}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// createAccount creates an account and a versioned bucket with the same name.
func (te *tenants) createAccount(name string) sigv4.Credentials {
	te.t.Helper()
	_, key, err := te.Access.CreateAccount(te.t.Context(), access.AccountSpec{Name: name})
	if err != nil {
		te.t.Fatal(err)
	}
	te.putSetting(key, "", "", http.StatusOK)
	te.putSetting(key, "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>", http.StatusOK)
	return key
}

// createUser creates a user in the account "research".
func (te *tenants) createUser(name, statement string) sigv4.Credentials {
	te.t.Helper()
	a, err := te.Access.FindAccount(te.t.Context(), "research")
	if err == nil {
		_, err = te.Access.Create(te.t.Context(), access.Entity{Kind: access.User, Account: a.ID, Name: name, Inline: map[string]string{"p": `{"Version":"2012-10-17","Statement":[` + statement + `]}`}})
	}
	if err != nil {
		te.t.Fatal(err)
	}
	_, key, err := te.Access.CreateKey(te.t.Context(), a.ID, name, nil, time.Time{})
	if err != nil {
		te.t.Fatal(err)
	}
	return key
}

// putSetting sends a PUT to the bucket named after c's account and checks the response status.
func (te *tenants) putSetting(c sigv4.Credentials, query, body string, want int) string {
	te.t.Helper()
	return te.doRequest(http.MethodPut, c, query, body, want)
}

func (te *tenants) doRequest(method string, c sigv4.Credentials, query, body string, want int) string {
	te.t.Helper()
	found, _, err := te.Access.Lookup(te.t.Context(), c.AccessKey)
	if err != nil {
		te.t.Fatal(err)
	}
	who := found.Who.(*access.Identity)
	r, err := http.NewRequestWithContext(te.t.Context(), method, te.HTTP.URL+"/"+who.Account.Name+query, strings.NewReader(body))
	if err != nil {
		te.t.Fatal(err)
	}
	sigv4.Sign(r, c, "us-east-1", "s3", time.Now(), sigv4.UnsignedPayload)
	res, err := te.HTTP.Client().Do(r)
	if err != nil {
		te.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if res.StatusCode != want {
		te.t.Errorf("%s%s: %d, want %d: %s", who.Account.Name, query, res.StatusCode, want, text)
	}
	return string(text)
}

func replicationConfig(bucket, status string) string {
	return `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>` + status + `</Status><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>` +
		`<Destination><Bucket>arn:aws:s3::dr:` + bucket + `</Bucket></Destination></Rule></ReplicationConfiguration>`
}

const notifyHook = `<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:us-east-1::hook</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>`

// TestRulesRequireGrant checks that an account can use only the targets and destination buckets
// granted to it.
func TestRulesRequireGrant(t *testing.T) {
	s := newTenants(t)
	research := s.createAccount("research")
	if text := s.putSetting(research, "?replication", replicationConfig("copies", "Enabled"), http.StatusForbidden); !strings.Contains(text, "holdfast admin target allow dr ") {
		t.Error(text)
	}
	if text := s.putSetting(research, "?notification", notifyHook, http.StatusBadRequest); !strings.Contains(text, "holdfast admin target allow hook ") {
		t.Error(text)
	}
	for target, buckets := range map[string][]string{"dr": {"copies"}, "hook": nil} {
		if _, err := s.all.Allow(t.Context(), target, "research", buckets); err != nil {
			t.Fatal(err)
		}
	}
	s.putSetting(research, "?replication", replicationConfig("copies", "Enabled"), http.StatusOK)
	s.putSetting(research, "?replication", replicationConfig("of-others", "Enabled"), http.StatusForbidden)
	s.putSetting(research, "?notification", notifyHook, http.StatusOK)
	s.putSetting(s.createAccount("other"), "?replication", replicationConfig("copies", "Enabled"), http.StatusForbidden)

	// A user cannot replicate to a destination bucket that the user's policies do not cover.
	own := s.createUser("ann", `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::research","arn:aws:s3:::research/*","arn:aws:s3:::copies/*"]}`)
	if _, err := s.all.Allow(t.Context(), "dr", "research", nil); err != nil {
		t.Fatal(err)
	}
	s.putSetting(own, "?replication", replicationConfig("copies", "Enabled"), http.StatusOK)
	if text := s.putSetting(own, "?replication", replicationConfig("of-others", "Enabled"), http.StatusForbidden); !strings.Contains(text, "s3:ReplicateObject") || !strings.Contains(text, "of-others") {
		t.Error(text)
	}

	// A user cannot replicate objects without permission to read them.
	blind := s.createUser("bob", `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::research","arn:aws:s3:::copies/*"]}`)
	if text := s.putSetting(blind, "?replication", replicationConfig("copies", "Enabled"), http.StatusForbidden); !strings.Contains(text, "s3:GetObjectVersion") {
		t.Error(text)
	}

	// The same applies if only some source or destination objects are denied.
	for _, secret := range []string{"research/secret/*", "copies/secret/*"} {
		partly := s.createUser("c"+secret[:1], `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::research","arn:aws:s3:::research/*","arn:aws:s3:::copies/*"]},{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::`+secret+`"}`)
		if text := s.putSetting(partly, "?replication", replicationConfig("copies", "Enabled"), http.StatusForbidden); !strings.Contains(text, "secret") {
			t.Error(text)
		}
	}

	// Events stay queued after the account's grant is revoked.
	b, err := s.Engine.HeadBucket(t.Context(), "research")
	if err != nil {
		t.Fatal(err)
	}
	events := []*metapb.Event{{Name: "ObjectCreated:Put", Key: "k", Source: &metapb.EventSource{Bucket: "research", BucketOwner: b.Owner}}}
	if n, err := s.all.Deliver(t.Context(), "hook", events); n != 1 || err != nil {
		t.Errorf("an event: %d, %v", n, err)
	}
	if _, err := s.all.Deny(t.Context(), "hook", "research"); err != nil {
		t.Fatal(err)
	}
	if n, err := s.all.Deliver(t.Context(), "hook", events); n != 0 || !isBucketError(err) {
		t.Errorf("an event of an account that is denied: %d, %v", n, err)
	}
}

func isBucketError(err error) bool {
	return err != nil && strings.Contains(err.Error(), outbox.ErrBucketRejected.Error())
}

// TestLegacyTargetKeepsExistingAccounts checks that a target stored by release 0.2.0 remains
// available only to the accounts that already use it.
func TestLegacyTargetKeepsExistingAccounts(t *testing.T) {
	s := newTenants(t)
	research, other := s.createAccount("research"), s.createAccount("other")
	if _, err := s.all.Allow(t.Context(), "dr", "research", nil); err != nil {
		t.Fatal(err)
	}
	s.putSetting(research, "?replication", replicationConfig("copies", "Enabled"), http.StatusOK)
	// a disabled rule neither requires nor confers a grant
	s.putSetting(other, "?replication", replicationConfig("copies", "Disabled"), http.StatusOK)
	s.all.mu.Lock()
	old := s.all.entries["dr"].Target
	s.all.mu.Unlock()
	old.Allow = nil
	value, err := json.Marshal(old)
	if err == nil {
		err = s.all.changeDocument(t.Context(), &metapb.DocumentChange{Name: "dr", Value: value})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.putSetting(research, "?replication", replicationConfig("copies", "Enabled"), http.StatusOK)
	s.putSetting(research, "?replication", replicationConfig("of-others", "Enabled"), http.StatusForbidden)
	s.putSetting(other, "?replication", replicationConfig("copies", "Enabled"), http.StatusForbidden)
	// Granting another account or changing the key preserves the inferred grants.
	if _, err := s.all.Allow(t.Context(), "dr", "other", []string{"of-other"}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.all.Add(t.Context(), Target{Name: "dr", Kind: S3, URL: "https://127.0.0.1:1"}, Credentials{User: "operator", Password: "a-new-key-of-the-target"}); err != nil {
		t.Fatal(err)
	}
	s.putSetting(research, "?replication", replicationConfig("copies", "Enabled"), http.StatusOK)
	s.putSetting(other, "?replication", replicationConfig("of-other", "Enabled"), http.StatusOK)
}
