//go:build integration

package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
)

func TestGeneratedSecretSurvivesLossOfFirstDrive(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	f.Config.Secret = secret.Cluster{}
	s, body := f.Start(t), servertest.Payload(100_000)
	if err := s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	s.Put(t, "key", body, encrypt.NewSSE())
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(f.Config.Data[0], "generated.secret")
	first, err := secret.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(f.Config.Data[0]); err != nil {
		t.Fatal(err)
	}
	f.Start(t).CheckObject(t, "key", body, nil)
	if restored, err := secret.Load(path); err != nil || !restored.Equal(first) {
		t.Errorf("the replacement drive has no copy of the secret: %v", err)
	}
	log := f.Log.String()
	if !strings.Contains(log, "back it up") || !strings.Contains(log, "stolen drive") || strings.Contains(log, first.Reveal()) {
		t.Error("the log must have both warnings and must not contain the secret")
	}
}

func TestSecretIsNeverGeneratedForExistingData(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	dir := f.Config.Data[0]
	f.Config.Secret = secret.Cluster{}
	for _, step := range []struct{ remove, want string }{
		{"nothing", "the cluster secret is required"},
		{"keyring.json", "the cluster secret is required"}, // like a drive of release 0.1.0
		{".", "are empty; mount the drives"},
	} {
		if err := os.RemoveAll(filepath.Join(dir, step.remove)); err != nil {
			t.Fatal(err)
		}
		f.CheckStartFails(t, step.want)
		if _, err := os.Stat(filepath.Join(dir, "generated.secret")); err == nil {
			t.Fatalf("a secret was stored after removing %s", step.remove)
		}
	}
}

func TestClusterNodeRequiresSecret(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Secret, f.Config.Network.Expect = secret.Cluster{}, 1
	f.CheckStartFails(t, "a cluster node requires a cluster secret")
}
