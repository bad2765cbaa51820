package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingDataErrorMentionsConfigFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "holdfast.yaml")
	for _, settings := range []string{"region: us-east-1\n", "join: [node1, node2]\nexpect: 2\nadvertise: node1\n"} {
		if err := os.WriteFile(path, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, errs := runHoldfast(t, "server", "--config", path); code != 1 || !strings.Contains(errs, `set "data" in `+path) {
			t.Errorf("%s: exit %d %s", settings, code, errs)
		}
	}
}
