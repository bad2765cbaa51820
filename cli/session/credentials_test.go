package session

import (
	"bytes"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/secret"
)

// TestAdminUsesInstalledServerFiles checks that "sudo holdfast admin" needs no configuration when
// Holdfast is installed as a package.
func TestAdminUsesInstalledServerFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(secret.EnvUser, "")
	t.Setenv(secret.EnvPassword, "")
	srv := httptest.NewTLSServer(http.NotFoundHandler())
	defer srv.Close()
	dir := t.TempDir()
	f := &CLI{endpoints: []string{srv.URL}, Installed: installedPaths{CA: filepath.Join(dir, "ca.pem"), credentials: filepath.Join(dir, "credentials")}}
	if _, err := f.connect(); err == nil || strings.Contains(err.Error(), "openssl") || !strings.Contains(err.Error(), "--credentials-file") {
		// The error must not suggest generating new credentials, which would not work.
		t.Errorf("with no local server: %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	for name, text := range map[string][]byte{f.Installed.CA: ca, f.Installed.credentials: []byte("HOLDFAST_ROOT_USER=operator\nHOLDFAST_ROOT_PASSWORD=operator-password\n"), "ca.pem": nil} {
		if err := os.WriteFile(name, text, 0o600); err != nil { // ./ca.pem is an unrelated file
			t.Fatal(err)
		}
	}
	c, err := f.connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if c.Credentials.AccessKey != "operator" {
		t.Errorf("got access key %q, want \"operator\"", c.Credentials.AccessKey)
	}
	resp, err := c.http.Get(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()

	var out bytes.Buffer
	cmd := f.NewCACmd()
	cmd.SetOut(&out)
	if err := cmd.RunE(cmd, nil); err != nil || !bytes.Equal(out.Bytes(), ca) {
		t.Errorf("admin ca: %v, %s", err, out.Bytes())
	}
}

func TestPackagePathsMatchPackageConfig(t *testing.T) {
	text, err := os.ReadFile("../../deploy/package/holdfast.yaml")
	if err != nil {
		t.Fatal(err)
	}
	at := packagePaths()
	for _, line := range []string{"\ncerts-dir: " + filepath.Dir(at.CA) + "\n", "\ncredentials-file: " + at.credentials + "\n"} {
		if !strings.Contains(string(text), line) {
			t.Errorf("the packaged holdfast.yaml does not contain %q", strings.TrimSpace(line))
		}
	}
}
