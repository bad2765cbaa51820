package server_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/slowtest"
	"holdfast/server/servertest"
)

// waitModeEnv is set when TestEndedServerFailsItsTest runs itself as a subprocess. Its value
// selects how the subprocess waits.
const waits = "HOLDFAST_TEST_WAITS"

// A test that waits for a server that has exited must fail immediately and report the server's
// error.
func TestEndedServerFailsItsTest(t *testing.T) {
	if how := os.Getenv(waits); how != "" {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		f := servertest.New(t, 1, erasure.Scheme{})
		f.Config.Address = l.Addr().String()
		p := f.Boot(t)
		if how == "Eventually" {
			servertest.Eventually(t, "something that the server does", func() bool { return false })
		}
		p.Ready(t)
		return
	}
	for _, how := range []string{"Eventually", "Ready"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestEndedServerFailsItsTest$")
			cmd.Env = append(os.Environ(), waits+"="+how)
			out, err := cmd.CombinedOutput()
			took := time.Since(began)
			late := slowtest.EnforceLimits() && took > servertest.Patience/2
			if err == nil || late || !strings.Contains(string(out), "address already in use") {
				t.Errorf("after %s: %v\n%s", took, err, out)
			}
		})
	}
}
