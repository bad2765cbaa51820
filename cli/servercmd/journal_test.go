package servercmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestJournalLoggerAddsPriorities checks the prefixes that "journalctl -u holdfast -p warning"
// depends on.
func TestJournalLoggerAddsPriorities(t *testing.T) {
	var out bytes.Buffer
	log, err := newLogger(&out, true, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	log = log.With("drive", "a")
	log.Debug("hidden")
	log.Info("one")
	log.Warn("two")
	log.Error("three\nlines")
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 3 {
		t.Fatalf("%d lines: %s", len(lines), out.String())
	}
	for i, prefix := range []string{"<6>time=", "<4>time=", "<3>time="} {
		if !strings.HasPrefix(lines[i], prefix) || !strings.HasSuffix(lines[i], "drive=a") {
			t.Errorf("%q does not begin with %s", lines[i], prefix)
		}
	}
	if log, err = newLogger(&out, false, "text", "info"); err != nil {
		t.Fatal(err)
	}
	if out.Reset(); true {
		log.Warn("elsewhere")
	}
	if !strings.HasPrefix(out.String(), "time=") {
		t.Errorf("output outside the journal is %q, want no prefix", out.String())
	}
}

func TestJournalPrefixesEachLine(t *testing.T) {
	var out bytes.Buffer
	if n, err := fmt.Fprintln(prefixWriter{&out, journalError}, "holdfast: two\n  lines"); err != nil || n != 22 || out.String() != "<3>holdfast: two\n<3>  lines\n" {
		t.Errorf("%d, %v: %q", n, err, out.String())
	}
}

func TestIsJournalStream(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "stream"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var at syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &at); err != nil {
		t.Fatal(err)
	}
	stream := fmt.Sprintf("%d:%d", at.Dev, at.Ino)
	if !isJournalStream(f, stream) || isJournalStream(f, "") || isJournalStream(f, "1:2") {
		t.Errorf("journal stream %s was not identified correctly", stream)
	}
}
