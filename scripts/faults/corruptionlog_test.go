package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCorruptionMessagesMatchSource checks that the server still logs each of corruptionMessages,
// and that firstMatchingLine finds them.
func TestCorruptionMessagesMatchSource(t *testing.T) {
	var source strings.Builder
	for _, file := range []string{"erasure/fanout/rawstripe.go", "object/corruption.go", "cluster/repair/worker.go", "cluster/repair/scrub.go", "object/verifywriter.go", "object/verify.go"} {
		b, err := os.ReadFile(filepath.Join("..", "..", file))
		if err != nil {
			t.Fatal(err)
		}
		source.Write(b)
	}
	for _, w := range corruptionMessages {
		if !strings.Contains(source.String(), w) {
			t.Errorf("no log message contains %q", w)
		}
	}
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, []byte("level=INFO msg=ready\nlevel=INFO msg=\"put a shard right that was stored with wrong bytes\" shard=1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if line, err := firstMatchingLine(log, corruptionMessages); err != nil || !strings.Contains(line, "shard=1") {
		t.Errorf("%q, %v", line, err)
	}
}
