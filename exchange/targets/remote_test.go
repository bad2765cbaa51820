package targets

import (
	"encoding/pem"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/api/s3"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/storetest"
)

// TestConnectReusesTarget checks that rules for the same store and access key share one target, and
// that a store's CA is reused for other keys.
func TestConnectReusesTarget(t *testing.T) {
	here, there := storetest.New(t), storetest.New(t)
	if err := there.MakeBucket(t.Context(), "copies", minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: here.Engine, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(all.Close)
	if err := here.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	root := Credentials{User: storetest.User, Password: storetest.Key}
	r := Remote{SourceBucket: "photos", URL: there.HTTP.URL, Bucket: "copies", Credentials: root}
	if _, err := all.Connect(t.Context(), "", r); !kind.Is(err, kind.InvalidArgument) || !strings.Contains(err.Error(), "--target-ca") {
		t.Fatalf("an unknown authority: %v", err)
	}
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: there.HTTP.Certificate().Raw}))
	if _, err := all.Add(t.Context(), Target{Name: "dr", Kind: S3, URL: there.HTTP.URL, CA: ca}, Credentials{User: "other", Password: "other-secret"}); err != nil {
		t.Fatal(err)
	}
	there.ServeSourceAdminCalls()
	made, err := all.Connect(t.Context(), "", r)
	if err != nil || made == "dr" || !strings.HasPrefix(made, "127-0-0-1-") {
		t.Fatal(made, err)
	}
	if again, err := all.Connect(t.Context(), "", r); err != nil || again != made {
		t.Errorf("the second rule has the target %q, %v", again, err)
	}
	// The other cluster has registered this one as a source, and the root key is not stored.
	sources, err := there.Access.Sources(t.Context())
	if err != nil || len(sources) != 1 || !slices.Equal(sources[0].Buckets, []string{"copies"}) {
		t.Fatalf("%+v, %v", sources, err)
	}
	keys := Credentials{User: sources[0].AccessKey, Password: all.lookupSecretKey(sources[0].AccessKey)}
	if keys.Password == "" || all.lookupSecretKey(storetest.User) != "" || all.SendTestEvent(t.Context(), made) != nil {
		t.Error("the target does not have the credentials of the source")
	}
	plain := httptest.NewServer(there.API)
	defer plain.Close()
	r.URL = plain.URL
	if _, err := all.Connect(t.Context(), "", r); !kind.Is(err, kind.InvalidArgument) || !strings.Contains(err.Error(), "replication source add NAME --buckets copies") {
		t.Errorf("a user's key without TLS: %v", err)
	}
	r.Credentials = keys
	if moved, err := all.Connect(t.Context(), made, r); err != nil || moved != made {
		t.Errorf("a new address: %q, %v", moved, err)
	}
	if _, err := all.Ping(t.Context(), made); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"dr", made} { // the explicitly added target is kept
		if err := all.Release(t.Context(), name); err != nil {
			t.Error(err)
		}
	}
	if known, err := all.Status(t.Context()); err != nil || len(known) != 1 || known[0].Name != "dr" {
		t.Errorf("%+v, %v", known, err)
	}
}

// TestStoreWithTwoAddressesSharesSource checks that two targets for the same store share one source
// registration and both keep working.
func TestStoreWithTwoAddressesSharesSource(t *testing.T) {
	here, there := storetest.New(t), storetest.New(t)
	there.ServeSourceAdminCalls()
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: here.Engine, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(all.Close)
	second := httptest.NewTLSServer(there.HTTP.Config.Handler)
	defer second.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: there.HTTP.Certificate().Raw}))
	for bucket, address := range map[string]string{"one": there.HTTP.URL, "two": second.URL} {
		if _, err := all.Add(t.Context(), Target{Name: "ca-" + bucket, Kind: S3, URL: address, CA: ca}, Credentials{User: "other", Password: "other-secret"}); err != nil {
			t.Fatal(err)
		}
		for _, s := range []*storetest.Store{here, there} {
			if err := s.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := all.Connect(t.Context(), "", Remote{SourceBucket: bucket, URL: address, Bucket: bucket, Credentials: Credentials{User: storetest.User, Password: storetest.Key}}); err != nil {
			t.Fatal(err)
		}
	}
	sources, err := there.Access.Sources(t.Context())
	if err != nil || len(sources) != 1 || len(sources[0].Buckets) != 2 {
		t.Errorf("%+v, %v", sources, err)
	}
	known, err := all.Status(t.Context())
	if err != nil || len(known) != 4 {
		t.Errorf("%+v, %v", known, err)
	}
	for i := range known {
		if err := all.SendTestEvent(t.Context(), known[i].Name); known[i].Implicit && err != nil {
			t.Errorf("%s: %v", known[i].URL, err)
		}
	}
}

// TestS3TargetSignsForItsRegion checks that requests are signed for the target's region.
func TestS3TargetSignsForItsRegion(t *testing.T) {
	here, there := storetest.New(t), storetest.New(t, func(c *s3.Config) { c.Region = "eu-west-1" })
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: here.Engine, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(all.Close)
	if err := there.MakeBucket(t.Context(), "copies", minio.MakeBucketOptions{Region: "eu-west-1"}); err != nil {
		t.Fatal(err)
	}
	key := there.AddReplicationSource(t, "home", false, "copies")
	plain := httptest.NewServer(there.API)
	defer plain.Close()
	for region, want := range map[string]bool{"": false, "eu-west-1": true} {
		if _, err := all.Add(t.Context(), Target{Name: "dr", Kind: S3, URL: plain.URL, Region: region}, Credentials{User: key.AccessKey, Password: key.SecretKey}); err != nil {
			t.Fatal(err)
		}
		if err := all.SendTestEvent(t.Context(), "dr"); (err == nil) != want {
			t.Errorf("region %q: %v", region, err)
		}
	}
}

func TestNormalizeAddress(t *testing.T) {
	for in, want := range map[string]string{
		"https://DR.example.com:443/": "https://dr.example.com", "http://dr:80": "http://dr", "https://dr:80": "https://dr:80", " http://[::1]:9000": "http://[::1]:9000",
	} {
		if got := normalizeAddress(in); got != want {
			t.Errorf("%q became %q, want %q", in, got, want)
		}
	}
}
