package repolint

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestWindowsBuildFailsWithOneMessage(t *testing.T) {
	// With -n, the go command loads the packages but compiles nothing.
	cmd := exec.CommandContext(t.Context(), "go", "build", "-n", "-o", os.DevNull, "./cmd/holdfast")
	cmd.Dir, cmd.Env = repoRoot(t), append(os.Environ(), "GOOS=windows")
	out, err := cmd.CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if last := lines[len(lines)-1]; err == nil || !strings.Contains(last, "WSL 2 or Docker") {
		t.Errorf("got %v and %.200q, want a message about WSL and Docker", err, last)
	}
}
