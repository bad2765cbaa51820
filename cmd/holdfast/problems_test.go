//go:build integration

package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/health"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// startWithObject starts a server with scheme 2+2 that holds the object "big", and points the test's
// admin commands at it.
func startWithObject(t *testing.T) (*servertest.Fixture, *servertest.Server) {
	t.Helper()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 2})
	f.Config.Network.Name = "only"
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	r.Put(t, "big", servertest.Payload(4<<20), nil)
	useServerInParallelTest(t, r)
	return f, r
}

// awaitProblem waits until the text output, the JSON output and the metric all show a problem.
func awaitProblem(t *testing.T, r *servertest.Server, code health.Code) (s operations.Status) {
	t.Helper()
	servertest.Eventually(t, "all reports have the code "+string(code), func() bool {
		s = operations.Status{}
		if err := json.Unmarshal([]byte(runAdminOK(t, "status", "--json")), &s); err != nil {
			t.Fatal(err)
		}
		_, text, _ := runAdmin(t, "status")
		_, metrics := r.Fetch(t, "https://"+r.Address+"/-/metrics")
		return s.Problems.Has(code, "") && strings.Contains(text, "["+string(code)+"]") && strings.Contains(metrics, `holdfast_problems{code="`+string(code))
	})
	return s
}

func TestObjectBeyondRepairIsReportedEverywhere(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f, r := startWithObject(t)
	for _, dir := range f.Config.Data[:3] {
		shards, err := filepath.Glob(filepath.Join(dir, "blobs/*/*"))
		shards = slices.DeleteFunc(shards, func(path string) bool { // spare files
			info, err := os.Stat(path)
			return err != nil || info.Size() == 0
		})
		if err != nil || len(shards) != 1 {
			t.Fatal(len(shards), err)
		}
		data, err := os.ReadFile(shards[0])
		if err != nil {
			t.Fatal(err)
		}
		data[9000] ^= 1
		if err := os.WriteFile(shards[0], data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if code, _, text := runAdmin(t, "scrub", "--wait"); code != 1 || !strings.Contains(text, "1 object cannot be repaired") {
		t.Errorf("scrub --wait: status %d: %s", code, text)
	}
	if code, text, _ := runAdmin(t, "lost"); code != 1 || !strings.Contains(text, `"big"`) || !strings.Contains(text, "1 of 2  corrupt") {
		t.Errorf("lost: status %d: %s", code, text)
	}
	s := awaitProblem(t, r, health.ObjectsLost)
	if code, text, _ := runAdmin(t, "lost", "--mark-lost", s.Cluster); code != 1 || strings.Contains(text, "Marked") {
		t.Errorf("lost --mark-lost: status %d: %s", code, text)
	}

	r.Put(t, "big", servertest.Payload(1<<20), nil)
	servertest.Eventually(t, "the status is clean once the object is replaced", func() bool {
		code, _, _ := runAdmin(t, "status")
		return code == 0
	})
	runAdminOK(t, "scrub", "--wait")
	runAdminOK(t, "lost")
}

func TestMissingDriveIsOfflineAndNotCorrupt(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f, r := startWithObject(t)
	if err := os.Rename(f.Config.Data[0], filepath.Join(f.Dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	runAdmin(t, "scrub", "--wait")
	s := awaitProblem(t, r, health.DriveOffline)
	if s.Problems.Has(health.MetadataCorrupt, "") || s.Redundancy.CorruptDrives > 0 || s.Nodes[0].Name != "only" {
		t.Errorf("%+v", s)
	}
	if first := s.Problems[0]; first.Code != health.DriveOffline || first.Subject.Drive == "" || s.Problems[1].Cause != first.ID {
		t.Errorf("the cause does not come first: %#v", s.Problems)
	}
	if code, _, _ := runAdmin(t, "status"); code != 1 {
		t.Errorf("status exits with %d", code)
	}
}

func TestDeliveryProblemsAreReportedEverywhere(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	_, r := startWithObject(t)
	user := r.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}`))
	r.SendRequest(t, user, "s3", "PUT", "/bucket/replica", "", "X-Holdfast-Replica", "e30=")
	if s := awaitProblem(t, r, health.ReplicationRefused); s.Problems[0].Subject.Bucket != "bucket" {
		t.Errorf("%#v", s.Problems)
	}

	runAdminOK(t, "replication", "target", "add", "away", "--url", "https://"+servertest.ReserveAddress(t),
		"--target-credentials", writePrivateFile(t, "AWS_ACCESS_KEY_ID=key\nAWS_SECRET_ACCESS_KEY=secret-secret\n"))
	if err := r.EnableVersioning(t.Context(), "bucket"); err != nil {
		t.Fatal(err)
	}
	rules := strings.ReplaceAll(replicateToAway, "vault", "bucket")
	if code, text := r.SendRequest(t, servertest.Root, "s3", "PUT", "/bucket?replication", rules, "Content-Md5", contentMD5(rules)); code != http.StatusOK {
		t.Fatal(code, text)
	}
	runAdminOK(t, "rebalance", "pause") // must not pause the delivery
	r.Put(t, "small", []byte("x"), nil)
	awaitProblem(t, r, health.TargetFailing)
	runAdminOK(t, "status") // redundancy is still full
}
