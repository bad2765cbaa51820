package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManWritesPagePerCommand(t *testing.T) {
	dir := t.TempDir()
	if code, _, errs := runHoldfast(t, "man", dir); code != 0 {
		t.Fatal(errs)
	}
	for name, want := range map[string][]string{
		"holdfast.1":                   {".SH SEE ALSO", `holdfast\-server (1)`},
		"holdfast-server.1":            {`.B \-\-cluster\-secret\-file file`, "(default :9000)", ".SH EXAMPLES"},
		"holdfast-admin-drive-drain.1": {".SH INHERITED OPTIONS", `\-\-endpoint`},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		}
		for _, w := range want {
			if !strings.Contains(string(text), w) {
				t.Errorf("%s lacks %s", name, w)
			}
		}
	}
}

// TestSystemdUnitDisablesSwapAndCoreDumps checks that client keys in the server's memory cannot
// reach the disk, and that the server's files are private to its user.
func TestSystemdUnitDisablesSwapAndCoreDumps(t *testing.T) {
	text, err := os.ReadFile("../../deploy/package/holdfast.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"LimitCORE=0", "MemorySwapMax=0", "UMask=0077"} {
		if !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("the unit lacks %s", line)
		}
	}
}
