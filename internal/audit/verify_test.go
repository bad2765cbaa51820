package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// appendLegacy appends lines in the format of release 0.3.0, one for each node name.
func appendLegacy(rows [][]byte, names ...string) [][]byte {
	for _, name := range names {
		var last trailer
		event := `"event":"file",`
		if len(rows) > 0 {
			_ = json.Unmarshal(rows[len(rows)-1], &last)
			event = ""
		}
		line := fmt.Appendf(nil, `{"version":"1","time":"2020-01-01T00:00:00Z","node":%q,%s"trigger":"audit","seq":%d`,
			name, event, last.Seq+1)
		rows = append(rows, fmt.Appendf(line, "%s%s\"}\n", chainKey, chainHash(last.ChainSum, line)))
	}
	return rows
}

// continueAs runs a log once under each node name, after the given lines, and returns all lines.
func continueAs(t *testing.T, rows [][]byte, names ...string) [][]byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), fileName(1))
	if len(rows) > 0 {
		must(t, os.WriteFile(path, bytes.Join(rows, nil), 0o600))
	}
	for _, name := range names {
		l, err := Open(Config{Dir: filepath.Dir(path), Node: name})
		must(t, err)
		must(t, l.RecordChange(putEntry("key")))
		must(t, l.Close())
	}
	return slices.Collect(bytes.Lines(readFile(t, path)))
}

func writeRows(t *testing.T, name string, rows ...[][]byte) []string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, bytes.Join(slices.Concat(rows...), nil), 0o600))
	return []string{path}
}

func TestVerifyFollowsRenamedNode(t *testing.T) {
	// In each case the name changes between lines 4 and 5, unless it is "upgraded".
	for _, c := range []struct {
		name string
		rows [][]byte
		// linked is set if the lines on both sides have a name or an ID in common.
		linked bool
	}{
		{"renamed", continueAs(t, nil, "a", "b"), true},
		{"renamed twice", continueAs(t, nil, "a", "b", "a"), true},
		{"renamed in 0.3.0", appendLegacy(nil, "a", "a", "a", "a", "b", "b", "b"), false},
		{"upgraded", continueAs(t, appendLegacy(nil, "a", "a", "a", "a"), "a"), true},
		{"upgraded and renamed", continueAs(t, appendLegacy(nil, "a", "a", "a", "a"), "b"), false},
		{"downgraded", appendLegacy(continueAs(t, nil, "a"), "a", "a", "a"), true},
	} {
		for _, file := range []string{fileName(1), "received"} {
			t.Run(c.name+"/"+file, func(t *testing.T) {
				if r := verifySingleLog(t, writeRows(t, file, c.rows)); len(r.Faults) > 0 || r.Lines != uint64(len(c.rows)) {
					t.Errorf("untouched log: %+v", r)
				}
				if !c.linked && file == "received" {
					return
				}
				r := verifySingleLog(t, writeRows(t, file, c.rows[:3], c.rows[5:]))
				if len(r.Faults) != 1 || !strings.Contains(r.Faults[0].What, "numbers 4 to 5") {
					t.Errorf("lines 4 and 5 were removed, got %+v", r.Faults)
				}
			})
		}
	}
}

func TestVerifySeparatesNodesWithSameName(t *testing.T) {
	a, b := continueAs(t, nil, "localhost"), continueAs(t, nil, "localhost")
	reports, err := Verify(writeRows(t, "received", a[:2], b[:3], a[2:], b[3:]))
	if err != nil || len(reports) != 2 {
		t.Fatalf("got %d reports, want 2; error: %v", len(reports), err)
	}
	for _, r := range reports {
		if len(r.Faults) > 0 || r.Lines != 4 {
			t.Errorf("want 4 intact lines, got %+v", r)
		}
	}
}

func TestVerifyDetectsLinesRemovedWhileStopped(t *testing.T) {
	l := openLog(t, Config{})
	must(t, l.RecordChange(putEntry("evidence")))
	must(t, l.Close())
	path := logFiles(t, l)[0]
	must(t, os.WriteFile(path, bytes.Join(slices.Collect(bytes.Lines(readFile(t, path)))[:2], nil), 0o600))
	must(t, openLog(t, Config{Dir: l.cfg.Dir}).Close())
	if r := verifySingleLog(t, logFiles(t, l)); len(r.Faults) != 1 || !strings.Contains(r.Faults[0].What, "numbers 3 to 4") {
		t.Errorf("lines 3 and 4 were removed, got %+v", r.Faults)
	}
}
