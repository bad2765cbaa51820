package identitycmd

import (
	"os"
	"path/filepath"
	"testing"
)

// TestReadTokenAcceptsKubectlOutput covers both a plain token and the output of "kubectl create
// token -o json".
func TestReadTokenAcceptsKubectlOutput(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for text, want := range map[string]string{
		"a.b.c\n": "a.b.c", `{"kind": "TokenRequest", "status": {"token": "a.b.c"}}`: "a.b.c", `{"kind": "TokenRequest"}`: "",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readToken(path, nil)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}
