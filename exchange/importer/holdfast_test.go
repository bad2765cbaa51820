package importer_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/exchange/client"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/slowtest"
)

// serveAdminAPI makes the store serve the admin API as well, like a Holdfast cluster.
func (s *store) serveAdminAPI(t *testing.T) {
	t.Helper()
	operators, err := admin.New(admin.Config{Credentials: s.Access.Lookup, Region: "us-east-1", Operator: &operations.Operator{}, Accounts: s.Access, Buckets: s.Engine})
	must(t, err)
	s.intercept(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, admin.Prefix) {
			operators.ServeHTTP(w, r)
			return
		}
		s.API.ServeHTTP(w, r)
	})
}

const (
	listedOwnership = `<OwnershipControls xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>`
	requesterPays   = `<RequestPaymentConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Payer>Requester</Payer></RequestPaymentConfiguration>`
	blocked         = `<PublicAccessBlockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><BlockPublicPolicy>true</BlockPublicPolicy></PublicAccessBlockConfiguration>`
)

// TestImportFromHoldfastCopiesUsersAndSettings checks that users, access keys and Holdfast-only
// settings are imported, and that verification finds no differences.
func TestImportFromHoldfastCopiesUsersAndSettings(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to := newStore(t), newStore(t)
	from.populate(t)
	from.serveAdminAPI(t)
	ctx, account := t.Context(), from.Access.FirstAccount().ID
	_, err := from.Access.Create(ctx, access.Entity{Kind: access.User, Account: account, Name: "ann"})
	must(t, err)
	_, _, err = from.Access.CreateKey(ctx, account, "ann", &access.KeySpec{AccessKey: "ann-key", SecretKey: "secret-of-ann"}, time.Time{})
	must(t, err)
	must(t, from.SetBucketPolicy(ctx, "kept", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::`+account+`:user/ann"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::kept/*"}]}`))
	from.getOrPutSetting(t, "mixed", "ownershipControls", listedOwnership)
	from.getOrPutSetting(t, "plain", "publicAccessBlock", blocked) // must follow the bucket's public policy
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	u, err := i.ImportUsers(ctx, "old", "")
	must(t, err)
	if u.Users != 1 || u.AccessKeys != 1 || len(u.Notes) > 0 {
		t.Errorf("%+v", u)
	}
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	waitForStatus(t, i, "two passes", hasCompletedPasses(2))
	if _, err := to.clientAs(t, "ann-key", "secret-of-ann").StatObject(ctx, "kept", "checked", minio.StatObjectOptions{}); err != nil {
		t.Errorf("ann cannot read an object that the bucket policy allows: %v", err)
	}
	for bucket, setting := range map[string]string{"mixed": "ownershipControls", "plain": "publicAccessBlock"} {
		if want, got := from.getOrPutSetting(t, bucket, setting, ""), to.getOrPutSetting(t, bucket, setting, ""); want != got {
			t.Errorf("%s of %s: %s", setting, bucket, got)
		}
	}
	_, err = i.Verify(ctx, "old")
	must(t, err)
	s := waitForStatus(t, i, "the comparison", allVerified)
	for _, m := range s.BucketStates {
		if v := m.Verified; len(m.DifferingSettings) > 0 || v.Failed+v.Updated > 0 || len(m.Settings) > 0 {
			t.Errorf("%+v %+v", m, v)
		}
	}
}

// getOrPutSetting writes a bucket setting, or reads it if text is empty.
func (s *store) getOrPutSetting(t *testing.T, bucket, setting, text string) string {
	t.Helper()
	method, body := http.MethodGet, []byte(nil)
	if text != "" {
		method, body = http.MethodPut, []byte(text)
	}
	c := client.NewLocal(s.API, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootKey}, "us-east-1")
	got, err := c.DoDocument(t.Context(), method, bucket, "", url.Values{setting: {""}}, body)
	must(t, err)
	return string(got)
}

// allVerified reports whether all buckets have been verified since the last request.
func allVerified(s *importer.Status) bool {
	for _, m := range s.BucketStates {
		if m.Verified == nil || m.Verified.Began.Before(s.VerifyRequestedAt) {
			return false
		}
	}
	return len(s.BucketStates) > 0
}

// TestVerifyReportsChangedSettings checks that verification reports a setting that was changed
// locally after the switch.
func TestVerifyReportsChangedSettings(t *testing.T) {
	_, to, i := startFullImport(t, "mixed", "plain")
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	switchOver(t, i)
	must(t, to.RemoveBucketTagging(t.Context(), "mixed"))
	_, err := i.Verify(t.Context(), "old")
	must(t, err)
	for _, m := range waitForStatus(t, i, "the comparison", allVerified).BucketStates {
		if got := strings.Join(m.DifferingSettings, ","); got != map[string]string{"mixed": "tagging"}[m.Bucket] {
			t.Errorf("%s differs in %q", m.Bucket, got)
		}
	}
}

// TestPolicyWithConflictingPrincipalIsRejected checks that an unrelated local user with the same
// name as a source user gains no permissions from an imported bucket policy.
func TestPolicyWithConflictingPrincipalIsRejected(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.serveAdminAPI(t)
	ctx := t.Context()
	for _, s := range []*store{from, to} {
		_, err := s.Access.Create(ctx, access.Entity{Kind: access.User, Account: s.Access.FirstAccount().ID, Name: "ann"})
		must(t, err)
	}
	_, _, err := to.Access.CreateKey(ctx, to.Access.FirstAccount().ID, "ann", &access.KeySpec{AccessKey: "ann-here", SecretKey: "secret-of-ann"}, time.Time{})
	must(t, err)
	must(t, from.MakeBucket(ctx, "kept", minio.MakeBucketOptions{}))
	from.put(t, "kept", "k", []byte("x"), minio.PutObjectOptions{})
	must(t, from.SetBucketPolicy(ctx, "kept", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::`+from.Access.FirstAccount().ID+`:user/ann"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::kept/*"}]}`))
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	s := waitForStatus(t, i, "two passes", hasCompletedPasses(2))
	if text := strings.Join(s.BucketStates[0].Settings, ""); !strings.HasPrefix(text, "policy: principal names refer to different identities in the source and this cluster: arn:aws:iam::"+to.Access.FirstAccount().ID+":user/ann;") {
		t.Errorf("the reason is %q", text)
	}
	if _, err := to.clientAs(t, "ann-here", "secret-of-ann").StatObject(ctx, "kept", "k", minio.StatObjectOptions{}); err == nil {
		t.Error("the unrelated local user ann can read the imported object")
	}
}

// TestSettingsRemovedAtSourceAreRemoved checks that settings removed at the source before the
// switch are removed locally. Local-only settings are kept and reported by verification.
func TestSettingsRemovedAtSourceAreRemoved(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.populate(t)
	from.serveAdminAPI(t)
	ctx := t.Context()
	from.getOrPutSetting(t, "mixed", "ownershipControls", listedOwnership)
	from.getOrPutSetting(t, "plain", "publicAccessBlock", blocked)
	from.getOrPutSetting(t, "mixed", "requestPayment", requesterPays)
	public := http.Header{"X-Amz-Acl": {"public-read"}}
	list := func(h http.Header) {
		t.Helper()
		res, err := client.NewLocal(from.API, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootKey}, "us-east-1").Do(ctx, http.MethodPut, "mixed", "", url.Values{"acl": {""}}, h, nil)
		must(t, err)
		must(t, res.Body.Close())
	}
	list(public)
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(ctx, "old", []string{"mixed", "plain"}, 0, 0)
	must(t, err)
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	if text := to.getOrPutSetting(t, "mixed", "acl", ""); !strings.Contains(text, "AllUsers") {
		t.Errorf("before: %s", text)
	}
	must(t, from.SetBucketPolicy(ctx, "plain", ""))
	must(t, from.RemoveBucketTagging(ctx, "mixed"))
	list(http.Header{"X-Amz-Acl": {"private"}})
	from.getOrPutSetting(t, "mixed", "requestPayment", strings.Replace(requesterPays, "Requester", "BucketOwner", 1))
	to.getOrPutSetting(t, "plain", "tagging", `<Tagging><TagSet><Tag><Key>own</Key><Value>1</Value></Tag></TagSet></Tagging>`)
	switchOver(t, i)
	if p, err := to.GetBucketPolicy(ctx, "plain"); err != nil || p != "" {
		t.Errorf("the policy that the source has removed: %q, %v", p, err)
	}
	for _, setting := range []string{"acl", "requestPayment"} {
		if text := to.getOrPutSetting(t, "mixed", setting, ""); strings.Contains(text, "AllUsers") || strings.Contains(text, "Requester") {
			t.Errorf("setting was not removed: %s", text)
		}
	}
	_, err = i.Verify(ctx, "old")
	must(t, err)
	for _, m := range waitForStatus(t, i, "the comparison", allVerified).BucketStates {
		want := map[string]string{"plain": "tagging: the source has none"}[m.Bucket]
		if got := strings.Join(m.DifferingSettings, ","); got != want || want != "" && !importer.IsLocalOnlyDifference(got) {
			t.Errorf("%s differs in %q", m.Bucket, got)
		}
	}
}

// TestAccountsKeepTheirBuckets checks that buckets imported with an account's root credentials
// belong to the same account locally.
func TestAccountsKeepTheirBuckets(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.serveAdminAPI(t)
	ctx := t.Context()
	shop, key, err := from.Access.CreateAccount(ctx, access.AccountSpec{Name: "shop"})
	must(t, err)
	must(t, from.clientAs(t, key.AccessKey, key.SecretKey).MakeBucket(ctx, "goods", minio.MakeBucketOptions{}))
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	u, err := i.ImportUsers(ctx, "old", "")
	must(t, err)
	if u.Accounts != 1 || u.AccessKeys != 1 {
		t.Errorf("%+v", u)
	}
	addSourceAs(t, i, from, sigv4.Credentials{AccessKey: key.AccessKey, SecretKey: key.SecretKey})
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	if b, err := to.Engine.HeadBucket(ctx, "goods"); err != nil || b.Owner != shop.Canonical {
		t.Errorf("the bucket belongs to %s: %v", b.Owner, err)
	}
}

// TestHoldfastRootKeysLoseRootAccess checks that an access key of the source's root is assigned to
// the named user, who can only use buckets. A user with other permissions is rejected.
func TestHoldfastRootKeysLoseRootAccess(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.serveAdminAPI(t)
	ctx := t.Context()
	_, _, err := from.Access.CreateKey(ctx, from.Access.FirstAccount().ID, "", &access.KeySpec{AccessKey: "root-app", SecretKey: "secret-of-app"}, time.Time{})
	must(t, err)
	i := to.startImporter(t, &fakeLeader{})
	addSource(t, i, from)
	account := to.Access.FirstAccount().ID
	_, err = to.Access.Create(ctx, access.Entity{Kind: access.User, Account: account, Name: "boss"})
	must(t, err)
	must(t, to.Access.PutInline(ctx, account, access.User, "boss", "all", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`))
	for _, row := range []struct {
		root        string
		keys, notes int
		refused     bool
	}{{"", 0, 1, false}, {"boss", 0, 0, true}, {"old-root", 1, 1, false}, {"old-root", 0, 0, false}} {
		u, err := i.ImportUsers(ctx, "old", row.root)
		if (err != nil) != row.refused || err == nil && (u.AccessKeys != row.keys || len(u.Notes) != row.notes) {
			t.Errorf("--root %q: %+v, %v", row.root, u, err)
		}
	}
	app := to.clientAs(t, "root-app", "secret-of-app")
	must(t, app.MakeBucket(ctx, "photos", minio.MakeBucketOptions{}))
	if k, err := to.Access.Key(ctx, "root-app"); err != nil || k.User == "" {
		t.Errorf("the key belongs to root: %v, %v", k, err)
	}
}
