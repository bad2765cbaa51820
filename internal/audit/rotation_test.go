package audit

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"holdfast/internal/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return text
}

// copyTruncate rotates a file like logrotate's copytruncate option, and returns the path of the
// copy.
func copyTruncate(t *testing.T, path string) string {
	t.Helper()
	must(t, os.WriteFile(path+".1", readFile(t, path), 0o600))
	must(t, os.Truncate(path, 0))
	return path + ".1"
}

func TestChainContinuesAfterCopyTruncate(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		t.Run(fmt.Sprint("stopped=", stopped), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openLog(t, Config{})
				must(t, l.RecordChange(putEntry("before")))
				if stopped {
					must(t, l.Close())
				}
				rotated := copyTruncate(t, logFiles(t, l)[0])
				if stopped {
					l = openLog(t, Config{Dir: l.cfg.Dir})
				}
				must(t, l.RecordChange(putEntry("after")))
				if found, err := l.Search(Filter{Key: "after"}); err != nil || len(found.Lines) != 1 {
					t.Errorf("search found %d lines, want 1; error: %v", len(found.Lines), err)
				}
				must(t, l.Close())
				for _, path := range logFiles(t, l) {
					if bytes.Contains(readFile(t, path), []byte{0}) {
						t.Errorf("%s contains zero bytes", path)
					}
				}
				r := verifySingleLog(t, append(logFiles(t, l), rotated))
				if len(r.Faults) > 0 || len(r.Crashes) > 0 || r.First != 1 || r.Lines != r.Last {
					t.Errorf("want one complete chain, got %+v", r)
				}
			})
		})
	}
}

func TestVerifyAcceptsEmptyFileWithRotatedCopy(t *testing.T) {
	l := openLog(t, Config{})
	must(t, l.Close())
	path := logFiles(t, l)[0]
	if r := verifySingleLog(t, []string{path, copyTruncate(t, path)}); len(r.Faults) > 0 {
		t.Errorf("faults: %+v", r.Faults)
	}
}

// Release 0.3.0 left a hole of zero bytes at the start of a truncated file.
func TestSearchSkipsHoleAtStartOfFile(t *testing.T) {
	l := openLog(t, Config{})
	must(t, l.RecordChange(putEntry("key")))
	must(t, l.Close())
	path := logFiles(t, l)[0]
	must(t, os.WriteFile(path, append(make([]byte, 2*maxStoredLine), readFile(t, path)...), 0o600))
	if found, err := l.Search(Filter{Key: "key"}); err != nil || len(found.Lines) != 1 {
		t.Errorf("search found %d lines, want 1; error: %v", len(found.Lines), err)
	}
}

func TestShipPositionSurvivesPowerCut(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, Config{stateFS: mem})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l.Ship(ctx, "siem", func(_ context.Context, lines [][]byte) (int, error) {
		cancel()
		return len(lines), nil
	})
	for seed := range uint64(20) {
		after := mem.Crash(rand.New(rand.NewPCG(seed, 0)))
		text, err := vfs.ReadFile(after, filepath.Join(l.cfg.Dir, "sent-siem.json"), 100)
		if want := `{"seq":2}`; err != nil || string(text) != want {
			t.Fatalf("seed %d: got %q, want %q; error: %v", seed, text, want, err)
		}
	}
}
