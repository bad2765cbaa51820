package keyring_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cluster/keyring"
	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/internal/vfs"
)

// openWithGeneratedSecret returns a Keeper for dirs, and its new secret.
func openWithGeneratedSecret(t *testing.T, dirs ...string) (*keyring.Keeper, secret.Cluster) {
	t.Helper()
	s, err := secret.Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	k, err := keyring.Open(keyring.Config{Secret: s, SecretIsGenerated: true, Dirs: dirs})
	if err != nil {
		t.Fatal(err)
	}
	return k, s
}

func TestGeneratedSecretPrecedesRecordOnEveryDrive(t *testing.T) {
	good, bad := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(bad, keyring.SecretFileName+".new"), 0o700); err != nil {
		t.Fatal(err)
	}
	k, s := openWithGeneratedSecret(t, good, bad)
	if _, err := k.EnsureRecord(id.Cluster{1}, true); err == nil {
		t.Error("the cluster was created although one copy of the secret is missing")
	}
	if _, err := os.Stat(filepath.Join(good, keyring.FileName)); err == nil {
		t.Error("a record was written")
	}
	if !keyring.LoadGeneratedSecret(vfs.OS{}, []string{bad, good}).Equal(s) {
		t.Error("the next start would not reuse the secret")
	}
}

func TestConcurrentFirstStartKeepsGeneratedSecret(t *testing.T) {
	dir := t.TempDir()
	winner, s := openWithGeneratedSecret(t, dir)
	loser, _ := openWithGeneratedSecret(t, dir)
	if _, err := winner.EnsureRecord(id.Cluster{1}, true); err != nil {
		t.Fatal(err)
	}
	if _, err := loser.EnsureRecord(id.Cluster{2}, true); err == nil || !strings.Contains(err.Error(), "with a different secret") {
		t.Errorf("got %v, want an error about another server", err)
	}
	if !keyring.LoadGeneratedSecret(vfs.OS{}, []string{dir}).Equal(s) {
		t.Error("the secret was replaced")
	}
}

func TestLoadGeneratedSecretSkipsBadCopies(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	k, s := openWithGeneratedSecret(t, dirs[:2]...)
	if _, err := k.EnsureRecord(id.Cluster{1}, true); err != nil {
		t.Fatal(err)
	}
	if err := k.AddDir(dirs[2]); err != nil {
		t.Fatal(err)
	}
	_, other := openWithGeneratedSecret(t)
	for i, text := range []string{"garbage", other.Reveal()} {
		if err := os.WriteFile(filepath.Join(dirs[i], keyring.SecretFileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if !keyring.LoadGeneratedSecret(vfs.OS{}, dirs).Equal(s) {
		t.Error("the copy on the added drive was not found")
	}
	if !keyring.LoadGeneratedSecret(vfs.OS{}, dirs[:2]).IsZero() {
		t.Error("a secret that does not unseal the record was returned")
	}
}
