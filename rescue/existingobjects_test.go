//go:build integration

package rescue

import (
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// Objects that already exist in a target bucket must not be overwritten or hidden by a new version.
func TestStoreKeepsExistingObjects(t *testing.T) {
	_, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	for _, bucket := range []string{"plain", "versions"} {
		if err := there.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := there.EnableVersioning(t.Context(), "versions"); err != nil {
		t.Fatal(err)
	}
	for bucket, key := range map[string]string{"plain": "inlined", "versions": "key"} {
		if _, err := there.PutObject(t.Context(), bucket, key, strings.NewReader("mine"), 4, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	store := newTestStore(t, there)
	cfg.Target, cfg.Has, cfg.List, cfg.Buckets = store, store.Has, t.TempDir(), []string{"plain", "versions"}
	for range 2 {
		report, err := Run(t.Context(), cfg)
		if err != nil || report.States[Recovered].Versions == 0 {
			t.Fatalf("%v, %+v", err, report)
		}
		if n := report.States[Refused].Versions; n != 6 { // one version of "inlined" and five of "key"
			t.Errorf("%d versions were refused: %+v", n, report.Problems)
		}
		for bucket, key := range map[string]string{"plain": "inlined", "versions": "key"} {
			if all := listVersionHashes(t, there, bucket)[key]; len(all) != 1 {
				t.Errorf("%s/%s has %d versions now", bucket, key, len(all))
			}
			if o, err := there.StatObject(t.Context(), bucket, key, minio.StatObjectOptions{}); err != nil || o.Size != 4 {
				t.Errorf("%s/%s was overwritten: %+v, %v", bucket, key, o, err)
			}
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	again := NewStore(store.client, "us-east-1", "", "", store.scratch)
	defer again.Close()
	cfg.Target, cfg.List = again, t.TempDir() // simulate a first run that was killed before it wrote its list
	if report, err := Run(t.Context(), cfg); err != nil || report.States[Refused].Versions != 6 {
		t.Errorf("previously sent objects were not recognized: %v, %+v", err, report)
	}
}

// If an existing target bucket lacks object lock, the versions are still sent, but no run reports
// the rescue as complete.
func TestMissingLocksAreReported(t *testing.T) {
	_, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	if err := there.MakeBucket(t.Context(), "locked", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := there.EnableVersioning(t.Context(), "locked"); err != nil {
		t.Fatal(err)
	}
	store := newTestStore(t, there)
	cfg.Target, cfg.Has, cfg.List, cfg.Buckets = store, store.Has, t.TempDir(), []string{"locked"}
	for _, run := range []string{"first", "second"} {
		report, err := Run(t.Context(), cfg)
		if err != nil || report.WithoutLock == 0 || int(report.WithoutLock) != len(report.Problems) || report.IsComplete() {
			t.Errorf("the %s run: %v, %+v", run, err, report)
		}
	}
}

// Objects that clients write between two runs must be kept, even in a bucket that the rescue
// created.
func TestStoreKeepsObjectsWrittenBetweenRuns(t *testing.T) {
	_, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	store := newTestStore(t, there)
	cfg.Target, cfg.Has, cfg.List, cfg.Buckets = store, store.Has, t.TempDir(), []string{"plain"}
	drives := cfg.Drives
	cfg.Drives = drives[1:2]
	if _, err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	sent := listVersionHashes(t, there, "plain")
	var added []string
	for _, e := range listKeys(t, cfg, drives) {
		if len(sent[e]) > 0 {
			continue
		}
		added = append(added, e)
		if _, err := there.PutObject(t.Context(), "plain", e, strings.NewReader("new"), 3, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	again := newTestStore(t, there)
	again.sent.dir = store.scratch
	cfg.Drives, cfg.Target = drives, again
	if _, err := Run(t.Context(), cfg); err != nil || len(added) == 0 {
		t.Fatalf("%d keys were new: %v", len(added), err)
	}
	for _, key := range added {
		if o, err := there.StatObject(t.Context(), "plain", key, minio.StatObjectOptions{}); err != nil || o.Size != 3 {
			t.Errorf("%s was overwritten: %+v, %v", key, o, err)
		}
	}
}

// listKeys returns the keys that the given drives hold in the buckets selected by cfg.
func listKeys(t *testing.T, cfg Config, drives []string) (keys []string) {
	t.Helper()
	cfg.Drives = drives
	_, all := rescueToDir(t, cfg, t.TempDir())
	for _, e := range all {
		keys = append(keys, e.Key)
	}
	return keys
}
