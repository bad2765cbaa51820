package main

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/internal/testsupport/clitest"
)

func TestCommandErrorsAreEscaped(t *testing.T) {
	var out bytes.Buffer
	run(t.Context(), []string{"audit", "verify", "missing" + clitest.HostileText}, &out, &out)
	run(t.Context(), []string{"rescue", "missing", "--cluster-secret-file", "missing" + clitest.HostileText}, &out, &out)
	clitest.CheckTerminalSafe(t, out.String())
	if got := strings.Count(out.String(), "holdfast: "); got != 2 || strings.Contains(out.String(), "\nforged") {
		t.Errorf("got %q", &out)
	}
}
