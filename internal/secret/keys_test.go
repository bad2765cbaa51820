package secret

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The cases cover MinIO, AWS and hand-written files.
func TestLoadKeys(t *testing.T) {
	for text, want := range map[string]string{
		"MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=\"pass word\"\nMINIO_VOLUMES=/data\n":            "admin pass word",
		"\ufeffexport MINIO_ACCESS_KEY='admin'\r\nexport MINIO_SECRET_KEY=secret\r\n":                "admin secret",
		"[default]\naws_access_key_id = AKIA1\naws_secret_access_key = a/b+c=\nregion = us-east-1\n": "AKIA1 a/b+c=",
		"HOLDFAST_ROOT_USER=root\nHOLDFAST_ROOT_PASSWORD=secret\n":                                   "root secret",
		"MINIO_ROOT_USER=admin\n": "",
		"[a]\naws_access_key_id=A\naws_secret_access_key=hidden1\n[b]\naws_access_key_id=B\naws_secret_access_key=hidden2\n": "",
	} {
		path := filepath.Join(t.TempDir(), "keys.env")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		access, key, err := LoadKeys(path)
		if got := strings.TrimSpace(access + " " + key); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
		if err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("the error shows a key: %v", err)
		}
	}
}
