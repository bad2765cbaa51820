package kv

import (
	"os"
	"testing"
)

func TestTableSetKeepsCompactedTablesUntilReleased(t *testing.T) {
	t.Parallel()
	dir, _ := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	input, set := tablePaths(t, dir)[0], d.acquireTableSet()
	must(t, flattenUntilFailure(d))
	must(t, VerifyTable(input, nil))
	d.releaseTableSet(set)
	if _, err := os.Stat(input); !os.IsNotExist(err) {
		t.Errorf("%s was not deleted: %v", input, err)
	}
}
