package secret_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/secret"
)

// Otherwise the caller would silently run without credentials.
func TestLoadValuesRejectsAllEmpty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	for text, want := range map[string]string{"TOKEN=\n": "no value for TOKEN", "USER=a\nPASSWORD=\n": "", "# nothing\n": "must set at least one of"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := secret.LoadValues(path, "USER", "PASSWORD", "TOKEN")
		if want == "" && (err != nil || got["USER"] != "a") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
