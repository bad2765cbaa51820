package minioadmin_test

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/api/minioadmin"
	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
)

// readPhotos is a policy that relies on MinIO's syntax and implied permissions.
const readPhotos = `{"Version":"2012-10-17","Statement":[{"Sid":"read my-photos","Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::photos/*"]}]}`

// photoFixture is a fixture with one version of photos/cat, and the user ann.
type photoFixture struct {
	*fixture
	version string
}

func newPhotoFixture(t *testing.T) photoFixture { return withPhotos(t, newCustomFixture(t, true)) }

func withPhotos(t *testing.T, b *fixture) photoFixture {
	createVersionedBuckets(t, b, "photos")
	info, err := b.PutObject(t.Context(), "photos", "cat", strings.NewReader("meow"), 4, minio.PutObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	b.replay(step{"PUT add-user?accessKey=ann", userBody, 200, ""})
	return photoFixture{b, info.VersionID}
}

// wantAccess checks whether an access key can read the version, and whether it can list the bucket.
func (f photoFixture) wantAccess(accessKey string, read, list bool) {
	f.t.Helper()
	c, err := minio.New(f.HTTP.Listener.Addr().String(), &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, "a-long-secret", ""), Secure: true, Transport: f.HTTP.Client().Transport, MaxRetries: 1, Region: "us-east-1",
	})
	if err != nil {
		f.t.Fatal(err)
	}
	if _, err := c.StatObject(f.t.Context(), "photos", "cat", minio.StatObjectOptions{VersionID: f.version}); (err == nil) != read {
		f.t.Errorf("read: got %v, want allowed = %t", err, read)
	}
	if _, err := c.BucketExists(f.t.Context(), "photos"); (err == nil) != list {
		f.t.Errorf("list: got %v, want allowed = %t", err, list)
	}
}

func setPolicy(name, user string) step {
	return step{"PUT set-user-or-group-policy?userOrGroup=" + url.QueryEscape(user) + "&policyName=" + url.QueryEscape(name), "", 200, ""}
}

func TestPolicyCanBeRemovedAfterRepeatedCreation(t *testing.T) {
	b := newPhotoFixture(t)
	for range 7 {
		b.replay(step{"PUT add-canned-policy?name=p", readPhotos, 200, ""})
	}
	b.replay(
		step{"PUT add-canned-policy?name=P", readPhotos, 409, "differ only in case"},
		step{"DELETE remove-canned-policy?name=P", "", 409, "differ only in case"},
		setPolicy("p", "ann"),
		step{"DELETE remove-canned-policy?name=p", "", 400, "XMinioIAMPolicyInUse"},
		setPolicy("", "ann"),
		step{"DELETE remove-canned-policy?name=p", "", 200, ""},
		step{"DELETE remove-canned-policy?name=p", "", 200, ""},
		step{"GET info-canned-policy?name=p", "", 404, ""},
	)
}

func TestMinIONamesAndImpliedPermissionsWork(t *testing.T) {
	slowtest.Integration(t)
	b := newPhotoFixture(t)
	const service = `{"targetUser":"a$b!","accessKey":"service","secretKey":"a-long-secret","policy":` + readPhotos + `}`
	b.replay(
		step{"PUT add-user?accessKey=a$b!", userBody, 200, ""},
		step{"PUT add-canned-policy?name=team/read+only", readPhotos, 200, ""},
		step{"GET info-canned-policy?name=team/read+only", "", 200, readPhotos},
		step{"GET info-canned-policy?name=read+only", "", 404, ""},
		setPolicy("team/read only", "a$b!"),
		step{"GET user-info?accessKey=a$b!", "", 200, `"policyName":"team/read only"`},
		step{"PUT add-service-account", service, 200, ""},
		step{"PUT add-service-account", service, 400, "XMinioIAMServiceAccountNotAllowed"},
		step{"GET info-service-account?accessKey=service", "", 200, "read my-photos"},
	)
	b.wantAccess("a$b!", true, true)
	b.wantAccess("service", true, true)
}

func TestPermissionsAreNotImpliedByDefault(t *testing.T) {
	b := withPhotos(t, newFixture(t))
	b.replay(step{"PUT add-canned-policy?name=photos", readPhotos, 200, ""}, setPolicy("photos,readonly", "ann"))
	b.wantAccess("ann", false, false)
}

func TestDisabledGroupDeniesAllRequestsOfMembers(t *testing.T) {
	b := newPhotoFixture(t)
	b.replay(
		setPolicy("readwrite", "ann"),
		step{"PUT update-group-members", `{"group":"Data Science","members":["ann"]}`, 200, ""},
		step{"PUT set-group-status?group=Data+Science&status=disabled", "", 200, ""},
	)
	b.wantAccess("ann", false, false)
	b.replay(step{"PUT set-group-status?group=Data+Science&status=enabled", "", 200, ""}, step{"GET group?group=Data+Science", "", 200, `"status":"enabled"`})
	b.wantAccess("ann", true, true)
}

func TestBuiltInPolicyHasImpliedPermissionsAndCanBeReplaced(t *testing.T) {
	b := newPhotoFixture(t)
	b.replay(
		step{"PUT add-canned-policy?name=ReadOnly", readPhotos, 200, ""},
		setPolicy("readonly", "ann"),
		step{"GET user-info?accessKey=ann", "", 200, `"policyName":"readonly"`},
		step{"GET info-canned-policy?name=readonly", "", 200, `["s3:GetBucketLocation","s3:GetObject"]`},
		step{"DELETE remove-canned-policy?name=ReadOnly", "", 200, ""},
	)
	b.wantAccess("ann", true, false)
	b.replay(
		step{"PUT add-canned-policy?name=readonly", strings.Replace(readPhotos, `"s3:GetObject",`, "", 1), 200, ""},
		step{"GET user-info?accessKey=ann", "", 200, `"policyName":"readonly"`},
		step{"PUT add-canned-policy?name=ClusterViewer", readPhotos, 400, "reserved"},
	)
	b.wantAccess("ann", false, true)
}

func TestUnsupportedCallsNameTheEquivalent(t *testing.T) {
	newFixture(t).replay(
		step{"PUT set-config-kv", "", 501, "MINIO_NOTIFY_"},
		step{"POST service?action=restart", "", 501, "holdfast admin target add"},
		step{"GET idp-config/ldap", "", 501, "--ldap-* flags"},
		step{"GET idp-config/openid", "", 501, "--oidc-issuer"},
		step{"GET unknown", "", 501, "holdfast admin --help"},
	)
}

// leaderlessCluster is a cluster with a metadata group that has no leader.
type leaderlessCluster struct{ fakeCluster }

func (leaderlessCluster) Status(context.Context) operations.Status {
	return operations.Status{Groups: []operations.GroupStatus{{}}}
}

// Clients do not retry after status 500.
func TestInfoFailsWithoutRetriesIfQuorumIsLost(t *testing.T) {
	b := newFixture(t)
	var err error
	b.api, err = minioadmin.New(minioadmin.Config{Credentials: b.Access.Lookup, RootAccessKey: storetest.User, Users: b.Access, Buckets: b.Engine,
		Cluster: leaderlessCluster{}, Stores: b.targets, Scanner: b.Scanner, Rand: rand.Reader, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		b.t = t
		b.replay(step{"GET info", "", 500, "holdfast admin status"})
	})
}
