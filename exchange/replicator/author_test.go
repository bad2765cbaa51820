//go:build integration

package replicator_test

import (
	"context"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/bucket/replication"
	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const (
	allowS3         = `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`
	allowButSecrets = `{"Effect":"Allow","Action":"s3:*","NotResource":"arn:aws:s3:::bucket/*secret*"}`
	secretTag       = `"Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"secret"}}`
	readDenied      = "SrcGetObjectNotPermitted: the author of the replication rules is not allowed s3:GetObjectVersion"
	authorDeleted   = "SrcGetObjectNotPermitted: the author of the replication rules was deleted"

	replicateAll = `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><ID>r</ID><Priority>1</Priority>` +
		`<Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::bucket</Bucket></Destination>` +
		`<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`
)

func policyDocument(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// createUser creates the user "author" and returns its access key.
func (s *site) createUser(t *testing.T, statements ...string) sigv4.Credentials {
	t.Helper()
	account := s.Access.FirstAccount().ID
	_, err := s.Access.Create(t.Context(), access.Entity{Kind: access.User, Account: account, Name: "author",
		Inline: map[string]string{"p": policyDocument(statements...)}})
	must(t, err)
	_, key, err := s.Access.CreateKey(t.Context(), account, "author", nil, time.Time{})
	must(t, err)
	return key
}

func (s *site) setUserPolicy(t *testing.T, statements ...string) {
	t.Helper()
	must(t, s.Access.PutInline(t.Context(), s.Access.FirstAccount().ID, access.User, "author", "p", policyDocument(statements...)))
}

// putRulesAs puts replicateAll with the given credentials.
func (s *site) putRulesAs(t *testing.T, author sigv4.Credentials) {
	t.Helper()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.HTTP.Certificate().Raw})
	c, err := client.New(s.HTTP.URL, string(ca), "us-east-1", author, 1)
	must(t, err)
	defer c.Close()
	_, err = c.DoDocument(t.Context(), http.MethodPut, "bucket", "", url.Values{"replication": {""}}, []byte(replicateAll))
	must(t, err)
}

// wantFailed waits until the newest version of key has failed with the given reason, and checks
// that the destination does not have that version.
func (s *site) wantFailed(t *testing.T, destination *site, key, reason string) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		i, err := s.Engine.Stat(t.Context(), "bucket", key, "")
		if !i.DeleteMarker {
			must(t, err)
		}
		if there, _ := destination.Engine.Stat(t.Context(), "bucket", key, ""); there.Identity == i.Identity {
			t.Fatalf("%s was replicated, want the failure %q", key, reason)
		}
		if i.Replication == "FAILED" && strings.HasPrefix(i.ReplicationError, reason) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s has the status %q (%s), want the failure %q", key, i.Replication, i.ReplicationError, reason)
		}
	}
}

func TestVersionFailsIfAuthorMayNotReadIt(t *testing.T) {
	denyByTag := `"Effect":"Deny","Action":"s3:GetObject*","Resource":"arn:aws:s3:::bucket/*",` + secretTag
	for name, author := range map[string]func(*testing.T, *site) sigv4.Credentials{
		"NotResource": func(t *testing.T, s *site) sigv4.Credentials { return s.createUser(t, allowButSecrets) },
		"object tag": func(t *testing.T, s *site) sigv4.Credentials {
			return s.createUser(t, allowS3, "{"+denyByTag+"}")
		},
		"bucket policy": func(t *testing.T, s *site) sigv4.Credentials {
			must(t, s.SetBucketPolicy(t.Context(), "bucket", policyDocument(`{"Principal":"*",`+denyByTag+"}")))
			return s.createUser(t, allowS3)
		},
		"session policy": func(t *testing.T, s *site) sigv4.Credentials {
			key := s.createUser(t, allowS3)
			found, _, err := s.Access.Lookup(t.Context(), key.AccessKey)
			must(t, err)
			terms := access.SessionOptions{Policy: policyDocument(allowButSecrets), Duration: time.Hour}
			session, err := s.Access.NewUserSession(t.Context(), found.Who.(*access.Identity), key.AccessKey, terms)
			must(t, err)
			return session.Credentials
		},
		"address and TLS of the author": func(t *testing.T, s *site) sigv4.Credentials {
			return s.createUser(t, strings.TrimSuffix(allowButSecrets, "}")+
				`,"Condition":{"IpAddress":{"aws:SourceIp":["127.0.0.0/8","::1/128"]},"Bool":{"aws:SecureTransport":"true"}}}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newSitePair(t, false)
			a.putRulesAs(t, author(t, a))
			a.put(t, "secret", "x", minio.PutObjectOptions{UserTags: map[string]string{"class": "secret"}})
			a.put(t, "public", "x", minio.PutObjectOptions{})
			a.wantFailed(t, b, "secret", readDenied)
			a.waitForStatus(t, "public", "COMPLETED", minio.StatObjectOptions{})
		})
	}
}

func TestReplicationFollowsAuthorPermissions(t *testing.T) {
	a, b := newSitePair(t, false)
	resync := func() { must(t, a.scanner.Begin(t.Context(), "bucket", true)) }
	a.putRulesAs(t, a.createUser(t, allowS3))

	a.setUserPolicy(t, allowButSecrets)
	a.put(t, "secret", "x", minio.PutObjectOptions{})
	a.wantFailed(t, b, "secret", readDenied)

	// A resync checks the permissions again, and updates the reason.
	a.setUserPolicy(t, allowS3, `{"Effect":"Deny","Action":"s3:Replicate*","Resource":"*"}`)
	resync()
	a.wantFailed(t, b, "secret", "DstPutObjectNotPermitted")
	must(t, a.RemoveObject(t.Context(), "bucket", "deleted", minio.RemoveObjectOptions{}))
	a.wantFailed(t, b, "deleted", "DstDelObjNotPermitted")

	a.setUserPolicy(t, allowS3)
	resync()
	a.waitForStatus(t, "secret", "COMPLETED", minio.StatObjectOptions{})
}

func TestVersionFailsAfterAuthorIsDeleted(t *testing.T) {
	a, b := newSitePair(t, false)
	account := a.Access.FirstAccount().ID
	a.putRulesAs(t, a.createUser(t, allowS3))
	must(t, a.Access.Delete(t.Context(), account, access.User, "author", true))
	a.createUser(t, allowS3) // a new user with the same name is not the author
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.wantFailed(t, b, "k", authorDeleted)

	a.putRulesAs(t, root)
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
}

func TestRulesOfEarlierReleasesKeepReplicating(t *testing.T) {
	a, _ := newSitePair(t, false)
	author := a.createUser(t, allowButSecrets)
	for key, documents := range map[string]map[string][]byte{
		"secret, rules replaced by an old node": {object.DocumentReplication: []byte(replicateAll)},
		"secret, no author":                     {object.DocumentReplication: []byte(replicateAll), "replication-author": nil},
	} {
		a.putRulesAs(t, author)
		_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: documents})
		must(t, err)
		a.put(t, key, "x", minio.PutObjectOptions{})
		a.waitForStatus(t, key, "COMPLETED", minio.StatObjectOptions{})
	}
}

func TestDenialKeepsStatusOfReplicatedVersion(t *testing.T) {
	a, _ := newSitePair(t, false)
	a.put(t, "secret", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "secret", "COMPLETED", minio.StatObjectOptions{})
	deny := func(context.Context, *object.BucketInfo, *object.Info, string) error {
		return &replication.Denial{Code: replication.ReadDenied, Reason: "denied"}
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.HTTP.Certificate().Raw})
	store, err := client.New(a.HTTP.URL, string(ca), "us-east-1", root, 1) // receives no version
	must(t, err)
	var log strings.Builder
	peer := replicator.NewPeer(a.Engine, nil, "other", store, replicator.Permissions{CheckAuthor: deny}, slog.New(slog.NewTextHandler(&log, nil)))
	defer peer.Close()
	i, err := a.Engine.Stat(t.Context(), "bucket", "secret", "")
	must(t, err)
	_, err = peer.SendAll(t.Context(), []*metapb.Event{
		{Name: object.ReplicaExisting, Key: "secret", VersionId: i.Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}})
	must(t, err)
	i, err = a.Engine.Stat(t.Context(), "bucket", "secret", "")
	must(t, err)
	if i.Replication != "COMPLETED" || peer.FailureCount() != 0 || !strings.Contains(log.String(), "denied") {
		t.Errorf("status %s, %d failures, log %q; want COMPLETED and only a warning", i.Replication, peer.FailureCount(), &log)
	}
}

func TestDeletedAuthorIsRecordedAsTargetError(t *testing.T) {
	a, b := newSitePair(t, false)
	a.putRulesAs(t, a.createUser(t, allowS3))
	must(t, a.Access.Delete(t.Context(), a.Access.FirstAccount().ID, access.User, "author", true))
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.wantFailed(t, b, "k", authorDeleted)
	a.waitForEmptyOutbox(t) // the acknowledgment also stores the target's state
	status, err := a.Engine.EventsStatus(t.Context())
	must(t, err)
	if !slices.ContainsFunc(status.Targets, func(s *metapb.TargetState) bool { return strings.Contains(s.Error, "was deleted") }) {
		t.Errorf("no target reports the deleted author: %v", status.Targets)
	}
}
