//go:build integration

package rescue

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/exchange/client"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

const sealedKey storetest.CustomerKey = 'k'

// TestSSECVersionsAreSentWithoutKeys rescues a server to a second one, and then the second one's
// drives through a directory to a third. No step but the last has the key.
func TestSSECVersionsAreSentWithoutKeys(t *testing.T) {
	var fixtures [3]*servertest.Fixture
	var servers [3]*servertest.Server
	for i := range fixtures {
		fixtures[i] = servertest.New(t, 1, erasure.Scheme{K: 1})
		servers[i] = fixtures[i].Start(t)
	}
	want := map[[2]string]string{}
	for _, bucket := range []string{"plain", "kept"} {
		if err := servers[0].MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: bucket == "kept"}); err != nil {
			t.Fatal(err)
		}
		for _, name := range storetest.PutSSECObjects(t, servers[0].Client, bucket, sealedKey) {
			want[[2]string{bucket, name}], _ = storetest.DescribeSSECObject(t, servers[0].Client, bucket, name, sealedKey)
		}
	}
	drivesOf := func(i int) Config {
		if err := servers[i].Stop(); err != nil {
			t.Fatal(err)
		}
		return Config{Drives: fixtures[i].Config.Data, Secret: fixtures[i].Config.Secret}
	}
	check := func(i int, report *Report, err error) {
		t.Helper()
		if err != nil || !report.IsComplete() {
			t.Fatalf("sending to server %d: %v, %+v", i, err, report)
		}
		for name, text := range want {
			if got, err := storetest.DescribeSSECObject(t, servers[i].Client, name[0], name[1], sealedKey); err != nil || got != text {
				t.Errorf("%v on server %d: got %q, %v; want %q", name, i, got, err, text)
			}
		}
	}
	cfg := drivesOf(0)
	checkStaysSealed(t, cfg, servers[1])
	store := newTestStore(t, servers[1])
	cfg.Target, cfg.Has, cfg.List = store, store.Has, t.TempDir()
	report, err := Run(t.Context(), cfg)
	check(1, report, err)

	cfg, dir := drivesOf(1), t.TempDir()
	rescueToDir(t, cfg, dir)
	store = newTestStore(t, servers[2])
	report, err = Resend(t.Context(), dir, Config{Target: store, Has: store.Has, List: filepath.Join(dir, "sent")})
	check(2, report, err)

	// The rebound envelopes open with the customer key alone.
	report, _ = rescueToDir(t, Config{Drives: cfg.Drives, CustomerKeys: []*seal.CustomerKey{sealedKey.Parsed(t)}}, t.TempDir())
	if !report.IsComplete() || int(report.States[Recovered].Versions) != len(want) {
		t.Errorf("rescue with the key: %+v", report)
	}
}

// checkStaysSealed checks that ciphertext is not sent under another key or by an ordinary user, and
// that the report names the remedy.
func checkStaysSealed(t *testing.T, cfg Config, srv *servertest.Server) {
	t.Helper()
	ca, err := os.ReadFile(srv.CA)
	if err != nil {
		t.Fatal(err)
	}
	user, err := client.New("https://"+srv.Address, string(ca), "us-east-1", srv.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`)), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer user.Close()
	for hint, store := range map[string]*Store{
		"root credentials": NewStore(user, "us-east-1", "", "", t.TempDir()),
		"--to s3://":       NewStore(newTestStore(t, srv).client, "us-east-1", "one", "prefix/", t.TempDir()),
	} {
		cfg.Target, cfg.Has, cfg.List = store, store.Has, t.TempDir()
		report, err := Run(t.Context(), cfg)
		if err != nil || report.States[Recovered].Versions > 0 || len(report.Problems) == 0 ||
			slices.ContainsFunc(report.Problems, func(e Entry) bool { return e.State != Sealed || !strings.Contains(e.Reason, hint) }) {
			t.Errorf("want the hint %q: %v, %+v", hint, err, report)
		}
	}
}

func TestMovedEnvelopeIsNeitherOpenedNorSent(t *testing.T) {
	root := servertest.New(t, 1, erasure.Scheme{K: 1}).Config.Secret
	keys, err := newKeyUnwrapper(root, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	v := &version{bucketID: id.Bucket{2}, key: "k", manifest: &metapb.Manifest{VersionId: make([]byte, id.Size), Parts: []*metapb.Part{{}}}}
	e, err := keys.binding.Rebind(seal.Envelope{Version: seal.EnvelopeVersion, Salt: make([]byte, 32), WrappedKey: make([]byte, 60), Commitment: make([]byte, 32)}, id.Bucket{1}, v.binding())
	if err != nil {
		t.Fatal(err)
	}
	v.manifest.Envelope = &metapb.Envelope{Version: e.Version, Salt: e.Salt, WrappedKey: e.WrappedKey, Commitment: e.Commitment, OriginBucket: e.OriginBucket, BindingTag: e.BindingTag}
	for bucket, sendable := range map[id.Bucket]bool{{2}: true, {3}: false} {
		v.bucketID = bucket
		if err := keys.unwrapKey(t.Context(), v); (v.describeSealed(err) != nil) != sendable {
			t.Errorf("in bucket %s: %v; want sendable: %t", bucket, err, sendable)
		}
	}
}
