package importer_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/api/admin"
	"holdfast/cluster/operate"
	"holdfast/exchange/client"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/slowtest"
)

// serveAdminAPI makes the store serve the admin API as well, like a Holdfast cluster.
func (s *store) operated(t *testing.T) {
	t.Helper()
	operators, err := admin.New(admin.Config{Credentials: s.Who.Lookup, Region: "us-east-1", Operator: &operate.Operator{}, Accounts: s.Who, Buckets: s.Engine})
	must(t, err)
	s.in(func(w http.ResponseWriter, r *http.Request) {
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
func TestHoldfastBringsEverything(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to := newStore(t), newStore(t)
	from.furnish(t)
	from.operated(t)
	ctx, account := t.Context(), from.Who.First().ID
	_, err := from.Who.Create(ctx, access.Entity{Kind: access.User, Account: account, Name: "ann"})
	must(t, err)
	_, _, err = from.Who.CreateKey(ctx, account, "ann", &access.GivenKey{AccessKey: "ann-key", SecretKey: "secret-of-ann"}, time.Time{})
	must(t, err)
	must(t, from.SetBucketPolicy(ctx, "kept", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::`+account+`:user/ann"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::kept/*"}]}`))
	from.document(t, "mixed", "ownershipControls", listedOwnership)
	from.document(t, "plain", "publicAccessBlock", blocked) // must follow the bucket's public policy
	leads := &leader{}
	leads.Store(true)
	i := to.start(t, leads)
	add(t, i, from)
	u, err := i.ImportUsers(ctx, "old", "")
	must(t, err)
	if u.Users != 1 || u.AccessKeys != 1 || len(u.Notes) > 0 {
		t.Errorf("%+v", u)
	}
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	await(t, i, "two passes", passed(2))
	if _, err := to.as(t, "ann-key", "secret-of-ann").StatObject(ctx, "kept", "checked", minio.StatObjectOptions{}); err != nil {
		t.Errorf("ann cannot read an object that the bucket policy allows: %v", err)
	}
	for bucket, setting := range map[string]string{"mixed": "ownershipControls", "plain": "publicAccessBlock"} {
		if want, got := from.document(t, bucket, setting, ""), to.document(t, bucket, setting, ""); want != got {
			t.Errorf("%s of %s: %s", setting, bucket, got)
		}
	}
	_, err = i.Verify(ctx, "old")
	must(t, err)
	s := await(t, i, "the comparison", compared)
	for _, m := range s.Moved {
		if v := m.Verified; len(m.Differs) > 0 || v.Failed+v.Settled > 0 || len(m.Settings) > 0 {
			t.Errorf("%+v %+v", m, v)
		}
	}
}

// getOrPutSetting writes a bucket setting, or reads it if text is empty.
func (s *store) document(t *testing.T, bucket, setting, text string) string {
	t.Helper()
	method, body := http.MethodGet, []byte(nil)
	if text != "" {
		method, body = http.MethodPut, []byte(text)
	}
	c := client.Local(s.API, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootKey}, "us-east-1")
	got, err := c.Document(t.Context(), method, bucket, "", url.Values{setting: {""}}, body)
	must(t, err)
	return string(got)
}

// allVerified reports whether all buckets have been verified since the last request.
func compared(s *importer.Status) bool {
	for _, m := range s.Moved {
		if m.Verified == nil || m.Verified.Began.Before(s.Verify) {
			return false
		}
	}
	return len(s.Moved) > 0
}

// TestVerifyReportsChangedSettings checks that verification reports a setting that was changed
// locally after the switch.
func TestComparisonFindsSettings(t *testing.T) {
	_, to, i := begin(t, "mixed", "plain")
	await(t, i, "a pass", passed(1))
	switchOver(t, i)
	must(t, to.RemoveBucketTagging(t.Context(), "mixed"))
	_, err := i.Verify(t.Context(), "old")
	must(t, err)
	for _, m := range await(t, i, "the comparison", compared).Moved {
		if got := strings.Join(m.Differs, ","); got != map[string]string{"mixed": "tagging"}[m.Bucket] {
			t.Errorf("%s differs in %q", m.Bucket, got)
		}
	}
}

// TestPolicyWithConflictingPrincipalIsRejected checks that an unrelated local user with the same
// name as a source user gains no permissions from an imported bucket policy.
func TestPolicyNamesNoStranger(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.operated(t)
	ctx := t.Context()
	for _, s := range []*store{from, to} {
		_, err := s.Who.Create(ctx, access.Entity{Kind: access.User, Account: s.Who.First().ID, Name: "ann"})
		must(t, err)
	}
	_, _, err := to.Who.CreateKey(ctx, to.Who.First().ID, "ann", &access.GivenKey{AccessKey: "ann-here", SecretKey: "secret-of-ann"}, time.Time{})
	must(t, err)
	must(t, from.MakeBucket(ctx, "kept", minio.MakeBucketOptions{}))
	from.put(t, "kept", "k", []byte("x"), minio.PutObjectOptions{})
	must(t, from.SetBucketPolicy(ctx, "kept", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::`+from.Who.First().ID+`:user/ann"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::kept/*"}]}`))
	leads := &leader{}
	leads.Store(true)
	i := to.start(t, leads)
	add(t, i, from)
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	s := await(t, i, "two passes", passed(2))
	if text := strings.Join(s.Moved[0].Settings, ""); !strings.HasPrefix(text, "policy: arn:aws:iam::"+to.Who.First().ID+":user/ann is a different identity in this cluster") {
		t.Errorf("the reason is %q", text)
	}
	if _, err := to.as(t, "ann-here", "secret-of-ann").StatObject(ctx, "kept", "k", minio.StatObjectOptions{}); err == nil {
		t.Error("the unrelated local user ann can read the imported object")
	}
}

// TestSettingsRemovedAtSourceAreRemoved checks that settings removed at the source before the
// switch are removed locally. Local-only settings are kept and reported by verification.
func TestRemovedSettingsGo(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.furnish(t)
	from.operated(t)
	ctx := t.Context()
	from.document(t, "mixed", "ownershipControls", listedOwnership)
	from.document(t, "plain", "publicAccessBlock", blocked)
	from.document(t, "mixed", "requestPayment", requesterPays)
	public := http.Header{"X-Amz-Acl": {"public-read"}}
	list := func(h http.Header) {
		t.Helper()
		res, err := client.Local(from.API, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootKey}, "us-east-1").Ask(ctx, http.MethodPut, "mixed", "", url.Values{"acl": {""}}, h, nil)
		must(t, err)
		must(t, res.Body.Close())
	}
	list(public)
	leads := &leader{}
	leads.Store(true)
	i := to.start(t, leads)
	add(t, i, from)
	_, err := i.Start(ctx, "old", []string{"mixed", "plain"}, 0, 0)
	must(t, err)
	await(t, i, "a pass", passed(1))
	if text := to.document(t, "mixed", "acl", ""); !strings.Contains(text, "AllUsers") {
		t.Errorf("before: %s", text)
	}
	must(t, from.SetBucketPolicy(ctx, "plain", ""))
	must(t, from.RemoveBucketTagging(ctx, "mixed"))
	list(http.Header{"X-Amz-Acl": {"private"}})
	from.document(t, "mixed", "requestPayment", strings.Replace(requesterPays, "Requester", "BucketOwner", 1))
	to.document(t, "plain", "tagging", `<Tagging><TagSet><Tag><Key>own</Key><Value>1</Value></Tag></TagSet></Tagging>`)
	switchOver(t, i)
	if p, err := to.GetBucketPolicy(ctx, "plain"); err != nil || p != "" {
		t.Errorf("the policy that the source has removed: %q, %v", p, err)
	}
	for _, setting := range []string{"acl", "requestPayment"} {
		if text := to.document(t, "mixed", setting, ""); strings.Contains(text, "AllUsers") || strings.Contains(text, "Requester") {
			t.Errorf("setting was not removed: %s", text)
		}
	}
	_, err = i.Verify(ctx, "old")
	must(t, err)
	for _, m := range await(t, i, "the comparison", compared).Moved {
		want := map[string]string{"plain": "tagging: the source has none"}[m.Bucket]
		if got := strings.Join(m.Differs, ","); got != want || want != "" && !importer.OnlyHere(got) {
			t.Errorf("%s differs in %q", m.Bucket, got)
		}
	}
}

// TestAccountsKeepTheirBuckets checks that buckets imported with an account's root credentials
// belong to the same account locally.
func TestAccountsKeepTheirBuckets(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.operated(t)
	ctx := t.Context()
	shop, key, err := from.Who.CreateAccount(ctx, access.NewAccount{Name: "shop"})
	must(t, err)
	must(t, from.as(t, key.AccessKey, key.SecretKey).MakeBucket(ctx, "goods", minio.MakeBucketOptions{}))
	leads := &leader{}
	leads.Store(true)
	i := to.start(t, leads)
	add(t, i, from)
	u, err := i.ImportUsers(ctx, "old", "")
	must(t, err)
	if u.Accounts != 1 || u.AccessKeys != 1 {
		t.Errorf("%+v", u)
	}
	addAs(t, i, from, sigv4.Credentials{AccessKey: key.AccessKey, SecretKey: key.SecretKey})
	_, err = i.Start(ctx, "old", nil, 0, 0)
	must(t, err)
	await(t, i, "a pass", passed(1))
	if b, err := to.Engine.HeadBucket(ctx, "goods"); err != nil || b.Owner != shop.Canonical {
		t.Errorf("the bucket belongs to %s: %v", b.Owner, err)
	}
}

// TestHoldfastRootKeysLoseRootAccess checks that an access key of the source's root is assigned to
// the named user, who can only use buckets. A user with other permissions is rejected.
func TestHoldfastRootKeysGetNoRoot(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.operated(t)
	ctx := t.Context()
	_, _, err := from.Who.CreateKey(ctx, from.Who.First().ID, "", &access.GivenKey{AccessKey: "root-app", SecretKey: "secret-of-app"}, time.Time{})
	must(t, err)
	i := to.start(t, &leader{})
	add(t, i, from)
	account := to.Who.First().ID
	_, err = to.Who.Create(ctx, access.Entity{Kind: access.User, Account: account, Name: "boss"})
	must(t, err)
	must(t, to.Who.PutInline(ctx, account, access.User, "boss", "all", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`))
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
	app := to.as(t, "root-app", "secret-of-app")
	must(t, app.MakeBucket(ctx, "photos", minio.MakeBucketOptions{}))
	if k, err := to.Who.Key(ctx, "root-app"); err != nil || k.User == "" {
		t.Errorf("the key belongs to root: %v, %v", k, err)
	}
}
