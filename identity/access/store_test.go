package access

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/metatest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

const allowAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`

// fixture provides a system group and a fake clock for the Stores of a test.
type fixture struct {
	groups *metatest.Groups
	secret secret.Cluster
	mu     sync.Mutex
	now    time.Time
	log    bytes.Buffer
	rand   io.Reader // crypto/rand if nil
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	raw := make([]byte, secret.Size)
	for i := range raw {
		raw[i] = byte(i * 7)
	}
	c, err := secret.Parse(base64.StdEncoding.EncodeToString(raw))
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{groups: metatest.New(1), secret: c, now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
}

func (f *fixture) clock() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(time.Nanosecond)
	return f.now
}

func (f *fixture) advanceClock(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(d)
}

func (f *fixture) newStore(t testing.TB) *Store {
	t.Helper()
	return f.newStoreWithPassword(t, "the-password-of-root")
}

func (f *fixture) newStoreWithPassword(t testing.TB, password string) *Store {
	t.Helper()
	root, err := secret.NewRoot("rooter", password)
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Config{Metadata: f.groups, Secret: f.secret, Root: root, Now: f.clock, Rand: f.rand, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func wantCode(t testing.TB, err error, code string) {
	t.Helper()
	if e, ok := AsError(err); !ok || e.Code != code {
		t.Errorf("got %v, want %s", err, code)
	}
}

// createUser creates a user with an access key.
func (f *fixture) createUser(t testing.TB, s *Store, account, name string) sigv4.Credentials {
	t.Helper()
	must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: account, Name: name}))
	_, c, err := s.CreateKey(t.Context(), account, name, nil, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func lookupIdentity(t testing.TB, s *Store, accessKey string) *Identity {
	t.Helper()
	c, _, _ := s.Lookup(t.Context(), accessKey) // an error yields a nil identity
	i, _ := c.Who.(*Identity)
	return i
}

func (i *Identity) isAllowed(action, bucket string) bool {
	return policy.Evaluate(&policy.Request{Action: action, Resource: policy.Resource{Bucket: bucket}, Principal: i.Principal},
		&policy.Policies{Identity: i.Policies, Session: i.Session}).Allowed()
}

func TestFirstAccountIsDerivedFromSecret(t *testing.T) {
	b := newFixture(t)
	s, other := b.newStore(t), b.newStore(t)
	c, ok, err := s.Lookup(t.Context(), "rooter")
	if err != nil || !ok || c.SecretKey != "the-password-of-root" {
		t.Fatalf("%v %v %v", c, ok, err)
	}
	i := lookupIdentity(t, s, "rooter")
	if !i.IsRoot() || len(i.Account.ID) != 12 || len(i.Account.Canonical) != 64 || i.ARN != "arn:aws:iam::"+i.Account.ID+":root" {
		t.Errorf("%+v", i)
	}
	if o := lookupIdentity(t, other, "rooter"); o.Account != i.Account {
		t.Errorf("another node has %+v", o.Account)
	}
	want, _ := b.secret.Derive("owner", 32)
	if i.Account.Canonical != fmt.Sprintf("%x", want) {
		t.Error("the canonical ID differs from the owner ID of existing buckets")
	}
	if a, ok := s.Account(i.Account.Canonical); !ok || a != i.Account {
		t.Error("the first account is not found by its canonical ID")
	}
	b.groups.FailQueries(kind.New(kind.Unavailable, "no leader")) // the root can authenticate without the system group
	if _, ok, err := b.newStore(t).Lookup(t.Context(), "rooter"); !ok || err != nil {
		t.Errorf("without the system group: %v %v", ok, err)
	}
	b.advanceClock(maxSnapshotAge + time.Second)
	for when, s := range map[string]*Store{"with no snapshot": b.newStore(t), "with a stale snapshot": s} {
		if a, ok := s.Account(i.Account.Canonical); !ok || a != i.Account {
			t.Errorf("first account not found without the system group, %s", when)
		}
	}
}

func TestUserAndGroupPoliciesGrantPermissions(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	a := s.FirstAccount().ID
	c := b.createUser(t, s, a, "Ann")
	if !strings.HasPrefix(c.AccessKey, "AKIA") || len(c.AccessKey) != 20 || len(c.SecretKey) != 40 {
		t.Errorf("key %s, secret of %d", c.AccessKey, len(c.SecretKey))
	}
	ann := lookupIdentity(t, s, c.AccessKey)
	if ann.isAllowed("s3:GetObject", "x") || ann.ARN != "arn:aws:iam::"+a+":user/Ann" || ann.Name != "Ann" || !strings.HasPrefix(ann.ID, "AIDA") {
		t.Fatalf("%+v", ann)
	}
	ctx := t.Context()
	own := must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: a, Name: "reader"}, `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:Get*","Resource":"*"}}`))
	grants := []struct {
		name    string
		on, off func() error
		action  string
	}{
		{"inline", func() error { return s.PutInline(ctx, a, User, "ann", "p", allowAll) }, func() error { return s.DeleteInline(ctx, a, User, "ann", "p") }, "s3:PutObject"},
		{"managed", func() error { return s.Attach(ctx, a, User, "ANN", own.ARN()) }, func() error { return s.Detach(ctx, a, User, "ann", own.ARN()) }, "s3:GetObject"},
		{"canned", func() error { return s.Attach(ctx, a, User, "ann", "arn:aws:iam::aws:policy/readwrite") }, func() error { return s.Detach(ctx, a, User, "ann", "arn:aws:iam::aws:policy/readwrite") }, "s3:PutObject"},
		{"group", func() error { return s.AddUserToGroup(ctx, a, "team", "ann") }, func() error { return s.RemoveUserFromGroup(ctx, a, "team", "ann") }, "s3:PutObject"},
	}
	must[*Entity](t)(s.Create(ctx, Entity{Kind: Group, Account: a, Name: "Team"}))
	if err := s.PutInline(ctx, a, Group, "team", "all", allowAll); err != nil {
		t.Fatal(err)
	}
	for _, g := range grants {
		if err := g.on(); err != nil || !lookupIdentity(t, s, c.AccessKey).isAllowed(g.action, "x") {
			t.Errorf("%s: %v, not allowed", g.name, err)
		}
		if err := g.off(); err != nil || lookupIdentity(t, s, c.AccessKey).isAllowed(g.action, "x") {
			t.Errorf("%s: %v, still allowed", g.name, err)
		}
	}
	wantCode(t, s.Attach(ctx, a, User, "ann", "arn:aws:iam::"+a+":policy/none"), CodeNoSuchEntity)
	wantCode(t, s.Attach(ctx, a, User, "ann", "arn:aws:iam::111111111111:policy/reader"), CodeNoSuchEntity)
}

// Attachments, memberships and keys reference unique IDs, not names.
func TestRecreatedEntityInheritsNothing(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), context.Background()
	a := s.FirstAccount().ID
	c := b.createUser(t, s, a, "ann")
	must[*Entity](t)(s.Create(ctx, Entity{Kind: Group, Account: a, Name: "g"}))
	m := must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: a, Name: "p"}, allowAll))
	for _, err := range []error{
		s.PutInline(ctx, a, Group, "g", "all", allowAll), s.AddUserToGroup(ctx, a, "g", "ann"), s.Attach(ctx, a, User, "ann", m.ARN()),
		s.Delete(ctx, a, Group, "g", true), s.DeletePolicy(ctx, a, m.ARN(), true),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	must[*Entity](t)(s.Create(ctx, Entity{Kind: Group, Account: a, Name: "g"}))
	must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: a, Name: "p"}, allowAll))
	if err := s.PutInline(ctx, a, Group, "g", "all", allowAll); err != nil {
		t.Fatal(err)
	}
	if lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Error("a recreated policy or group applies to the user")
	}
	session := must[Session](t)(s.NewUserSession(t.Context(), lookupIdentity(t, s, c.AccessKey), c.AccessKey, SessionOptions{Duration: time.Hour}))
	if err := s.Delete(ctx, a, User, "ann", true); err != nil {
		t.Fatal(err)
	}
	b.createUser(t, s, a, "ann")
	if i := lookupIdentity(t, s, c.AccessKey); i != nil {
		t.Errorf("the key of a deleted user resolves to %+v", i.Principal)
	}
	if _, err := s.lookupSession(ctx, session.AccessKey, session.SessionToken); err == nil {
		t.Error("the session of a deleted user is still valid")
	}
}

func TestRevocationReachesAllNodesWithinTwoSeconds(t *testing.T) {
	b := newFixture(t)
	s, other := b.newStore(t), b.newStore(t)
	a, ctx := s.FirstAccount().ID, t.Context()
	c := b.createUser(t, s, a, "ann")
	if err := s.PutInline(ctx, a, User, "ann", "p", allowAll); err != nil {
		t.Fatal(err)
	}
	if !lookupIdentity(t, other, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Fatal("the other node does not allow the user")
	}
	if err := s.DeleteInline(ctx, a, User, "ann", "p"); err != nil {
		t.Fatal(err)
	}
	if lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Error("the node that revoked the permission still allows it")
	}
	b.advanceClock(maxSnapshotAge + time.Millisecond) // the other node has not polled
	if lookupIdentity(t, other, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Error("a node with a stale snapshot still allows the revoked permission")
	}
	b.advanceClock(maxSnapshotAge + time.Millisecond)
	b.groups.FailQueries(kind.New(kind.Unavailable, "no leader"))
	if _, _, err := other.Lookup(ctx, c.AccessKey); kind.Of(err) != kind.Unavailable {
		t.Errorf("Lookup without the system group = %v, want Unavailable", err)
	}
	if i := lookupIdentity(t, other, c.AccessKey); i != nil {
		t.Error("a node that cannot refresh still returns the identity")
	}
	b.groups.FailQueries(nil)
	if err := s.SetKeyActive(ctx, a, "ann", c.AccessKey, false); err != nil {
		t.Fatal(err)
	}
	if _, ok, _ := s.Lookup(ctx, c.AccessKey); ok {
		t.Error("a disabled key was accepted")
	}
	if err := s.SetKeyActive(ctx, a, "ann", c.AccessKey, true); err != nil {
		t.Fatal(err)
	}
	if k, ok, _ := s.Lookup(ctx, c.AccessKey); !ok || k.SecretKey != c.SecretKey {
		t.Error("a re-enabled key is unknown or has a different secret")
	}
}

func TestKeyExpiryAndLimits(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	a, ctx := s.FirstAccount().ID, t.Context()
	must[*Entity](t)(s.Create(ctx, Entity{Kind: User, Account: a, Name: "ann"}))
	_, c, err := s.CreateKey(ctx, a, "ann", &KeySpec{AccessKey: "mine", SecretKey: "my-own-secret"}, b.clock().Add(time.Minute))
	if err != nil || c.SecretKey != "my-own-secret" {
		t.Fatal(err)
	}
	if _, ok, _ := s.Lookup(ctx, "mine"); !ok {
		t.Error("a supplied key was not found")
	}
	b.advanceClock(time.Minute)
	if _, ok, _ := s.Lookup(ctx, "mine"); ok {
		t.Error("an expired key was accepted")
	}
	for g, code := range map[KeySpec]string{
		{AccessKey: "mine", SecretKey: "my-own-secret"}: CodeAlreadyExists, {AccessKey: "rooter", SecretKey: "my-own-secret"}: CodeAlreadyExists, {AccessKey: "ab", SecretKey: "my-own-secret"}: CodeInvalidInput,
		{AccessKey: "ASIAABCDEFGHIJKLMNOP", SecretKey: "my-own-secret"}: CodeInvalidInput, {AccessKey: "slash/ed", SecretKey: "my-own-secret"}: CodeInvalidInput, {AccessKey: "short", SecretKey: "secret"}: CodeInvalidInput,
		{AccessKey: "spaced", SecretKey: "my own secret"}: CodeInvalidInput,
	} {
		_, _, err := s.CreateKey(ctx, a, "ann", &g, time.Time{})
		wantCode(t, err, code)
	}
	for range maxKeys - 1 {
		if _, _, err := s.CreateKey(ctx, a, "ann", nil, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	_, _, err = s.CreateKey(ctx, a, "ann", nil, time.Time{})
	wantCode(t, err, CodeLimitExceeded)
}

// A job that creates an expiring key every night must never reach the quota.
func TestExpiredKeysAreEvictedAtQuota(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), t.Context()
	a := s.FirstAccount().ID
	b.createUser(t, s, a, "job") // creates a key that never expires
	for night := range 2 * maxKeys {
		if _, _, err := s.CreateKey(ctx, a, "job", nil, b.clock().Add(time.Hour)); err != nil {
			t.Fatalf("night %d: %v", night, err)
		}
		b.advanceClock(24 * time.Hour)
	}
	keys := must[[]*Key](t)(s.Keys(ctx, a, "job"))
	if len(keys) != maxKeys || !slices.ContainsFunc(keys, func(k *Key) bool { return k.Expires.IsZero() }) {
		t.Errorf("%d keys are left", len(keys))
	}
}

func TestNoSecretIsStoredOrPrinted(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	c := b.createUser(t, s, s.FirstAccount().ID, "ann")
	session := must[Session](t)(s.NewUserSession(t.Context(), lookupIdentity(t, s, c.AccessKey), c.AccessKey, SessionOptions{Duration: time.Hour}))
	a, err := b.groups.Query(t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListDocuments{ListDocuments: &metapb.ListDocuments{Collection: "access-keys", Limit: 10}}})
	if err != nil || len(a.Documents) != 1 {
		t.Fatal(err, len(a.Documents))
	}
	k := must[*Key](t)(s.Key(t.Context(), c.AccessKey))
	output := fmt.Sprintf("%v %+v %#v %s %v %+v %v %#v %v %+v", k, k, *k, *k, s, s, session, session, KeySpec{AccessKey: "a", SecretKey: c.SecretKey}, s.secrets) + b.log.String() + string(a.Documents[0].Value)
	for what, text := range map[string]string{"key": c.SecretKey, "root": "the-password-of-root", "session": session.SecretKey, "raw": string(s.secrets.key)} {
		if strings.Contains(output, text) {
			t.Errorf("the %s secret was leaked", what)
		}
	}
	// A sealed secret is bound to its access key and cannot be opened with a different one.
	sealed := must[[]byte](t)(s.secrets.Seal([]byte("x"), "one"))
	if _, err := s.secrets.Open(sealed, "two"); err == nil {
		t.Error("a secret opens under another access key")
	}
	for bit := range 8 * len(sealed) {
		other := bytes.Clone(sealed)
		other[bit/8] ^= 1 << (bit % 8)
		if _, err := s.secrets.Open(other, "one"); err == nil {
			t.Fatalf("decryption succeeded with bit %d flipped", bit)
		}
	}
}

func TestConcurrentCreateKeepsNamesUnique(t *testing.T) {
	b := newFixture(t)
	fronts := []*Store{b.newStore(t), b.newStore(t), b.newStore(t), b.newStore(t)}
	a := fronts[0].FirstAccount().ID
	var wins, exists int
	var mu sync.Mutex
	var wait sync.WaitGroup
	for n, s := range fronts {
		wait.Go(func() {
			_, err := s.Create(context.Background(), Entity{Kind: User, Account: a, Name: []string{"ann", "Ann", "ANN", "aNN"}[n]})
			mu.Lock()
			defer mu.Unlock()
			if e, ok := AsError(err); err == nil {
				wins++
			} else if ok && e.Code == CodeAlreadyExists {
				exists++
			} else {
				t.Error(err)
			}
		})
	}
	wait.Wait()
	if wins != 1 || exists != 3 {
		t.Errorf("got %d successes and %d EntityAlreadyExists errors, want 1 and 3", wins, exists)
	}
	for len(fronts) < 12 {
		fronts = append(fronts, b.newStore(t))
	}
	const each = 2
	for _, s := range fronts { // concurrent writes must neither overwrite nor starve each other
		wait.Go(func() {
			for n := range each {
				if err := s.PutInline(context.Background(), a, User, "ann", fmt.Sprintf("p%p%d", s, n), allowAll); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wait.Wait()
	b.advanceClock(maxSnapshotAge + time.Second)
	if e := must[*Entity](t)(fronts[0].Get(t.Context(), a, User, "ann")); len(e.Inline) != each*len(fronts) {
		t.Errorf("found %d of %d policies", len(e.Inline), each*len(fronts))
	}
}

func TestAccountsAreIsolated(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), t.Context()
	one, key, err := s.CreateAccount(ctx, AccountSpec{Name: "one", Email: "One@example.org"})
	if err != nil {
		t.Fatal(err)
	}
	two, _, err := s.CreateAccount(ctx, AccountSpec{Name: "two", Email: "two@example.org", Key: &KeySpec{AccessKey: "two-key", SecretKey: "two-secret"}})
	if err != nil || one.ID == two.ID || one.Canonical == two.Canonical {
		t.Fatal(err, one, two)
	}
	if i := lookupIdentity(t, s, key.AccessKey); i == nil || !i.IsRoot() || i.Account.ID != one.ID || i.Account.Email != "One@example.org" {
		t.Errorf("%+v", i)
	}
	if a, ok := s.AccountByEmail("ONE@example.org"); !ok || a.ID != one.ID {
		t.Error("not found by e-mail")
	}
	for _, n := range []AccountSpec{{Name: "ONE"}, {Name: "rooter"}, {Name: "three", Email: "one@EXAMPLE.org"}, {Name: "three", ID: two.ID}, {Name: "three", Key: &KeySpec{AccessKey: "two-key", SecretKey: "other-secret"}}} {
		_, _, err := s.CreateAccount(ctx, n)
		wantCode(t, err, CodeAlreadyExists)
	}
	c := b.createUser(t, s, one.ID, "ann")
	b.createUser(t, s, two.ID, "ann") // the same name in another account
	wantCode(t, s.DeleteAccount(ctx, "one"), CodeDeleteConflict)
	off, free := true, "free@example.org"
	if err := s.UpdateAccount(ctx, "one", &free, &off); err != nil {
		t.Fatal(err)
	}
	if lookupIdentity(t, s, c.AccessKey) != nil || lookupIdentity(t, s, key.AccessKey) != nil {
		t.Error("the keys of a disabled account still work")
	}
	if _, ok := s.AccountByEmail("one@example.org"); ok {
		t.Error("the old address still finds it")
	}
	wantCode(t, s.UpdateAccount(ctx, "rooter", nil, &off), CodeUnmodifiable)
	if err := errors.Join(s.Delete(ctx, one.ID, User, "ann", true), s.DeleteAccount(ctx, "one")); err != nil {
		t.Fatal(err)
	}
	if lookupIdentity(t, s, key.AccessKey) != nil {
		t.Error("the root key outlives its account")
	}
}

// An account's name is visible to anyone who can list a public bucket.
func TestAttack_A15_FirstAccountNameHidesRootKey(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), t.Context()
	first := s.FirstAccount()
	if strings.Contains(first.Name, "rooter") {
		t.Errorf("account name %s contains the root access key", first.Name)
	}
	for _, name := range []string{"root", "ROOT", "rooter", first.ID, first.Canonical} {
		if a := must[Account](t)(s.FindAccount(ctx, name)); a != first {
			t.Errorf("%s is %+v", name, a)
		}
	}
	_, _, err := s.CreateAccount(ctx, AccountSpec{Name: "root"})
	wantCode(t, err, CodeAlreadyExists)
	// An account that an older release created with that name keeps it.
	old := accountDoc{ID: "111122223333", Canonical: strings.Repeat("0e", 32), Name: "root"}
	if err := s.transact(ctx, func(c *changeSet) error { c.put(tableAccounts, "root", &old); return nil }); err != nil {
		t.Fatal(err)
	}
	off := true
	if err := s.UpdateAccount(ctx, "root", nil, &off); err != nil {
		t.Fatal(err)
	}
	if a := must[Account](t)(s.FindAccount(ctx, "root")); a.ID != old.ID || !a.Disabled {
		t.Errorf("root is %+v", a)
	}
	wantCode(t, s.DeleteAccount(ctx, "rooter"), CodeUnmodifiable)
}

func TestUnreadableRecordDeniesAccess(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), t.Context()
	a := s.FirstAccount().ID
	c := b.createUser(t, s, a, "ann")
	must[*Entity](t)(s.Create(ctx, Entity{Kind: Group, Account: a, Name: "g"}))
	m := must[*ManagedPolicy](t)(s.CreatePolicy(ctx, ManagedPolicy{Account: a, Name: "p"}, allowAll))
	if err := errors.Join(s.PutInline(ctx, a, User, "ann", "own", allowAll), s.Attach(ctx, a, User, "ann", m.ARN()), s.AddUserToGroup(ctx, a, "g", "ann")); err != nil {
		t.Fatal(err)
	}
	corrupt := func(collection, name, value string) {
		t.Helper()
		_, err := b.groups.Apply(ctx, meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDocuments{PutDocuments: &metapb.PutDocuments{Changes: []*metapb.DocumentChange{
			{Collection: collection, Name: name, Value: []byte(value)}, {Collection: changesCollection, Name: changesName, Value: []byte{1}},
		}}}})
		if err != nil {
			t.Fatal(err)
		}
		b.advanceClock(maxSnapshotAge + time.Second)
	}
	if !lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Fatal("not allowed before")
	}
	corrupt("policies", a+"/p", "{")
	if lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Error("allowed with an attached policy that cannot be read")
	}
	if err := s.Detach(ctx, a, User, "ann", m.ARN()); err != nil || !lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Fatal("not allowed again", err)
	}
	corrupt("groups", a+"/g", "[]")
	if lookupIdentity(t, s, c.AccessKey).isAllowed("s3:GetObject", "x") {
		t.Error("allowed with a group that cannot be read")
	}
	if !strings.Contains(b.log.String(), "skipping unreadable IAM record") {
		t.Error("nothing is logged")
	}
}

func TestKeyUsageWritesAreThrottled(t *testing.T) {
	b := newFixture(t)
	s, other := b.newStore(t), b.newStore(t)
	c := b.createUser(t, s, s.FirstAccount().ID, "ann")
	ctx := t.Context()
	if l := must[LastUse](t)(s.LastUsed(ctx, c.AccessKey)); !l.At.IsZero() {
		t.Error("a new key has a last use")
	}
	use := func() { lookupIdentity(t, s, c.AccessKey).Authenticated("s3", "eu-1", b.clock()) }
	use()
	commands := 0
	b.groups.FailCommands(func(*metapb.Command) error { commands++; return nil })
	for range 3 {
		s.saveUsage(ctx)
		use()
	}
	if commands != 1 {
		t.Errorf("%d commands for a minute's use", commands)
	}
	if l := must[LastUse](t)(other.LastUsed(ctx, c.AccessKey)); l.What != "s3/eu-1" || b.clock().Sub(l.At) > time.Minute {
		t.Errorf("%+v", l)
	}
	if err := s.DeleteKey(ctx, s.FirstAccount().ID, "ann", c.AccessKey); err != nil {
		t.Fatal(err)
	}
	if l := must[LastUse](t)(other.LastUsed(ctx, c.AccessKey)); !l.At.IsZero() {
		t.Error("the usage record of a deleted key still exists")
	}
}

func TestUserWithMaximumKeysCanBeDisabledAndDeleted(t *testing.T) {
	b := newFixture(t)
	s, ctx := b.newStore(t), t.Context()
	account, first, err := s.CreateAccount(ctx, AccountSpec{Name: "team"})
	if err != nil {
		t.Fatal(err)
	}
	a := account.ID
	if err := s.DeleteKey(ctx, a, "", first.AccessKey); err != nil {
		t.Fatal(err)
	}
	must[*Entity](t)(s.Create(ctx, Entity{Kind: User, Account: a, Name: "ann"}))
	for i := range maxKeysWithImported {
		for _, owner := range []string{"ann", ""} {
			if err := s.PutKey(ctx, a, owner, KeySpec{AccessKey: fmt.Sprint("key", owner, i), SecretKey: "my-own-secret"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, step := range []struct {
		name        string
		do          func() error
		valid, kept int
	}{
		{"disable", func() error { return s.SetUserActive(ctx, a, "ann", false) }, 1, 2},
		{"enable", func() error { return s.SetUserActive(ctx, a, "ann", true) }, 2, 2},
		{"delete the user", func() error { return s.Delete(ctx, a, User, "ann", true) }, 1, 1},
		{"delete the account", func() error { return s.DeleteAccount(ctx, "team") }, 0, 0},
	} {
		if err := step.do(); err != nil {
			t.Errorf("%s: %v", step.name, err)
		}
		other, valid := b.newStore(t), 0
		keys := must[*snapshot](t)(other.freshSnapshot(ctx)).tables[tableKeys].names
		for _, key := range keys {
			if _, ok, _ := other.Lookup(ctx, key); ok {
				valid++
			}
		}
		if valid != step.valid*maxKeysWithImported || len(keys) != step.kept*maxKeysWithImported {
			t.Errorf("%s: %d of %d keys are valid", step.name, valid, len(keys))
		}
	}
	if _, exists := s.Account(a); exists {
		t.Error("the account still exists")
	}
}

// MinIO's user status is the status of the key that is named after the user.
func TestInterruptedChangeDoesNotReportUserAsDisabled(t *testing.T) {
	for _, c := range []struct {
		user   string // sorts before or after the other keys
		active bool
	}{{"ann", false}, {"zoe", true}} {
		s, ctx := newFixture(t).newStore(t), t.Context()
		a := s.FirstAccount().ID
		must[*Entity](t)(s.Create(ctx, Entity{Kind: User, Account: a, Name: c.user}))
		names := []string{c.user}
		for i := range maxKeysWithImported - 1 {
			names = append(names, fmt.Sprint("key", i))
		}
		slices.Sort(names)
		for _, name := range names {
			if err := s.PutKey(ctx, a, c.user, KeySpec{AccessKey: name, SecretKey: "my-own-secret"}); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.SetUserActive(ctx, a, c.user, !c.active); err != nil {
			t.Fatal(err)
		}
		commits := 0
		interrupted := WithPrecondition(ctx, func() error {
			if commits++; commits > 1 {
				return io.ErrUnexpectedEOF
			}
			return nil
		})
		if err := s.SetUserActive(interrupted, a, c.user, c.active); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%+v: got %v, want the interruption", c, err)
		}
		if !must[*Key](t)(s.Key(ctx, c.user)).Active {
			t.Errorf("%+v: the user is reported as disabled, but some keys are active", c)
		}
	}
}
