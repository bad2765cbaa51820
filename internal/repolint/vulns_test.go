//go:build integration

package repolint

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/testsupport/ports"
	"holdfast/internal/testsupport/slowtest"
)

func TestVulnerabilityScanSkipsOnlyUnreachableDatabase(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		slowtest.Unavailable(t, "curl is not installed")
	}
	database := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/index/db.json" {
			http.NotFound(w, r)
		}
	}))
	defer database.Close()
	closed, release, err := ports.Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	// This "go install" creates a scanner that exits with SCAN_STATUS, or fails if that is empty.
	const fakeGo = `#!/bin/sh -e
test -n "$SCAN_STATUS"
mkdir "$GOBIN"
printf '#!/bin/sh\nexit %s\n' "$SCAN_STATUS" >"$GOBIN/govulncheck"
chmod +x "$GOBIN/govulncheck"
`
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		url, status, output string
		passes              bool
	}{
		{database.URL, "0", "", true},
		{"http://" + closed, "1", "SKIPPED", true},
		{database.URL + "/wrong", "0", "cannot read", false},
		{database.URL, "", "cannot install", false},
		{database.URL, "1", "did not finish", false},
		{database.URL, "3", "vulnerable code", false},
	} {
		cmd := exec.Command(filepath.Join(repoRoot(t), "scripts/vulns"), t.TempDir())
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "GOVULNDB=" + c.url, "SCAN_STATUS=" + c.status}
		if out, err := cmd.CombinedOutput(); (err == nil) != c.passes || !strings.Contains(string(out), c.output) {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
}
