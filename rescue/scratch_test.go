//go:build integration

package rescue

import (
	"path/filepath"
	"testing"

	"holdfast/scripts/stored/set"
)

func TestRescueWithoutTempDir(t *testing.T) {
	sets, err := set.Find(releasedSets)
	if err != nil || len(sets) == 0 {
		t.Fatalf("found %q, %v", sets, err)
	}
	_, cfg := openReleasedSet(t, sets[0])
	dir := t.TempDir()
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if report, _ := rescueToDir(t, cfg, dir); !report.IsComplete() {
		t.Errorf("rescue is incomplete: %+v", report)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, AuxDirName, "holdfast-rescue-*")); len(left) > 0 {
		t.Errorf("the rescue left %q behind", left)
	}
}
