package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/secret"
)

func TestComposeSetupGeneratesSecretsOnce(t *testing.T) {
	clearCredentials(t)
	dir := t.TempDir()
	t.Setenv("HOLDFAST_SECRETS_DIR", dir)
	var exports []string
	for range 2 {
		code, out, errs := runHoldfast(t, "compose", "setup")
		if code != 0 {
			t.Fatal(errs)
		}
		root, err := secret.LoadRoot(filepath.Join(dir, "credentials"))
		if err != nil || strings.Contains(out, root.Password()) {
			t.Fatalf("the password must be stored and not printed: %v", err)
		}
		_, out, _ = runHoldfast(t, "compose", "env")
		if exports = append(exports, out); !strings.Contains(out, "AWS_SECRET_ACCESS_KEY='"+root.Password()+"'") {
			t.Error("compose env does not export the password")
		}
	}
	if exports[0] != exports[1] {
		t.Error("the second setup changed the credentials")
	}
	drive := t.TempDir()
	if code, _, errs := runHoldfast(t, "server", drive, "--address", "127.0.0.1:0", "--certs-dir", t.TempDir()); code != 0 {
		t.Fatal(errs)
	}
	if code, _, errs := runHoldfast(t, "secret", "root-key", drive, "--cluster-secret-file", filepath.Join(dir, "cluster.secret")); code != 0 {
		t.Errorf("the server did not use the secret in --secrets-dir: %s", errs)
	}
}

func TestComposePrefersEnvFile(t *testing.T) {
	clearCredentials(t)
	dir := t.TempDir()
	_, text, _ := runHoldfast(t, "secret", "new")
	t.Setenv("HOLDFAST_SECRETS_DIR", dir)
	t.Setenv("HOLDFAST_CLUSTER_SECRET", text)
	t.Setenv("HOLDFAST_ROOT_USER", "admin")
	t.Setenv("HOLDFAST_ROOT_PASSWORD", "it's$secret")
	if code, _, errs := runHoldfast(t, "compose", "setup"); code != 0 {
		t.Fatal(errs)
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("setup generated %v", files)
	}
	_, out, _ := runHoldfast(t, "compose", "env")
	checkMentions(t, out, `AWS_SECRET_ACCESS_KEY='it'\''s$secret'`)
	if code, _, errs := runHoldfast(t, "server", t.TempDir(), "--address", "127.0.0.1:0", "--certs-dir", t.TempDir()); code != 0 {
		t.Error(errs)
	}
}
