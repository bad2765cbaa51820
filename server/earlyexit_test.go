package server_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// waitModeEnv is set when TestEndedServerFailsItsTest runs itself as a subprocess. Its value
// selects how the subprocess waits.
const waitModeEnv = "HOLDFAST_TEST_WAITS"

// A test that waits for a server that has exited must fail immediately and report the server's
// error.
func TestEndedServerFailsItsTest(t *testing.T) {
	if how := os.Getenv(waitModeEnv); how != "" {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		f := servertest.New(t, 1, erasure.Scheme{})
		f.Config.Address = l.Addr().String()
		p := f.StartAsync(t)
		if how == "Eventually" {
			servertest.Eventually(t, "something that the server does", func() bool { return false })
		}
		p.WaitReady(t)
		return
	}
	for _, how := range []string{"Eventually", "Ready"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestEndedServerFailsItsTest$")
			cmd.Env = append(os.Environ(), waitModeEnv+"="+how)
			out, err := cmd.CombinedOutput()
			took := time.Since(began)
			late := slowtest.EnforceLimits() && took > servertest.Timeout/2
			if err == nil || late || !strings.Contains(string(out), "address already in use") {
				t.Errorf("after %s: %v\n%s", took, err, out)
			}
		})
	}
}
