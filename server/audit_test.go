package server_test

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/audit"
	"holdfast/internal/testsupport/servertest"
)

// The audit log must record each read, change and denied request once, and must never contain
// secrets.
func TestAuditLogRecordsRequests(t *testing.T) {
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	f.Config.Audit = audit.Config{Dir: filepath.Join(f.Dir, "audit")}
	s := f.Start(t)
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := strings.Repeat("k", 32)
	sse, err := encrypt.NewSSEC([]byte(key))
	check(err)
	check(s.MakeBucket(ctx, "photos", minio.MakeBucketOptions{}))
	check(s.EnableVersioning(ctx, "photos"))
	check(s.MakeBucket(ctx, "other", minio.MakeBucketOptions{}))
	put, err := s.PutObject(ctx, "photos", "a<b/1", strings.NewReader("secret text"), 11, minio.PutObjectOptions{ServerSideEncryption: sse})
	check(err)
	_, err = s.StatObject(ctx, "photos", "a<b/1", minio.StatObjectOptions{ServerSideEncryption: sse})
	check(err)
	doomed := make(chan minio.ObjectInfo, 2)
	doomed <- minio.ObjectInfo{Key: "a<b/1"}
	doomed <- minio.ObjectInfo{Key: "never there"}
	close(doomed)
	for r := range s.RemoveObjects(ctx, "photos", doomed, minio.RemoveObjectsOptions{}) {
		t.Error(r.Err)
	}
	other, err := minio.New(s.Address, &minio.Options{Creds: credentials.NewStaticV4("stranger", "some-secret", ""), Secure: true, Transport: s.HTTP.Transport, Region: "us-east-1"})
	check(err)
	if _, err := other.StatObject(ctx, "photos", "a<b/1", minio.StatObjectOptions{}); err == nil {
		t.Error("a request with unknown credentials succeeded")
	}

	// Long, invalid version IDs must not push the real deletion out of the audit entry.
	_, err = s.PutObject(ctx, "other", "victim", strings.NewReader("x"), 1, minio.PutObjectOptions{})
	check(err)
	many := make(chan minio.ObjectInfo, 1000)
	many <- minio.ObjectInfo{Key: "victim"}
	for len(many) < cap(many) {
		many <- minio.ObjectInfo{Key: "x", VersionID: strings.Repeat("v", 1000)}
	}
	close(many)
	// ignore the errors for the invalid versions
	for range s.RemoveObjects(ctx, "other", many, minio.RemoveObjectsOptions{}) {
	}
	victims, err := s.Operator.Audit(ctx, audit.Filter{Bucket: "other", Key: "victim", Operation: "DeleteObjects"})
	if err != nil || len(victims.Lines) != 1 {
		t.Errorf("found %d entries for the deletion, want 1: %v", len(victims.Lines), err)
	}

	page, err := s.Operator.Audit(ctx, audit.Filter{Bucket: "photos"})
	check(err)
	var seen []string
	for _, line := range page.Lines {
		var e audit.Entry
		check(json.Unmarshal(line, &e))
		text := e.API.Name + " " + e.API.Object + " " + e.Error + " " + e.AccessKey
		if e.API.Name == "PutObject" && e.API.VersionID != put.VersionID {
			t.Errorf("the new version is %q, want %q", e.API.VersionID, put.VersionID)
		}
		for _, o := range e.API.Objects {
			text += ", " + o.Name
			if o.Name == "a<b/1" && !o.DeleteMarker {
				t.Errorf("%+v is not a delete marker", o)
			}
		}
		seen = append(seen, text)
	}
	want := "HeadObject a<b/1 SignatureDoesNotMatch |DeleteObjects   tester, a<b/1, never there|HeadObject a<b/1  tester|PutObject a<b/1  tester|PutBucketVersioning   tester|CreateBucket   tester"
	if got := strings.Join(seen, "|"); got != want {
		t.Errorf("the log has\n%s\nwant\n%s", got, want)
	}

	// Removing a delete marker restores the object, so the entry must be distinguishable from a
	// deletion.
	for o := range s.ListObjects(ctx, "photos", minio.ListObjectsOptions{WithVersions: true, Prefix: "a<b/1"}) {
		if o.IsDeleteMarker {
			check(s.RemoveObject(ctx, "photos", o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID}))
		}
	}
	back, err := s.Operator.Audit(ctx, audit.Filter{Bucket: "photos", Operation: "DeleteObject"})
	var restored audit.Entry
	if err != nil || len(back.Lines) != 1 || json.Unmarshal(back.Lines[0], &restored) != nil || !restored.API.Removed || !restored.API.DeleteMarker {
		t.Errorf("%s, %v", back.Lines, err)
	}

	files, err := filepath.Glob(filepath.Join(f.Dir, "audit", "*.log"))
	check(err)
	for _, path := range files {
		text, err := os.ReadFile(path)
		check(err)
		for _, secret := range []string{key, base64.StdEncoding.EncodeToString([]byte(key)), "Signature=", "tester-password", "secret text"} {
			if strings.Contains(string(text), secret) {
				t.Errorf("%s has %q", path, secret)
			}
		}
	}
	check(s.Stop())
	reports, err := audit.Verify(files)
	if err != nil || len(reports) != 1 || len(reports[0].Faults) > 0 || len(reports[0].Crashes) > 0 {
		t.Errorf("%+v, %v", reports, err)
	}
}
