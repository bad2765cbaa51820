//go:build integration

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"holdfast/cli/local"
	"holdfast/internal/secret"
)

// startDevOnAnyPort runs "holdfast dev" in a new working directory until the test ends, and returns
// the lines of its banner up to the first AWS CLI command.
func startDevOnAnyPort(t *testing.T) (banner []string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for _, name := range []string{secret.EnvUser, secret.EnvPassword, "HOLDFAST_ENDPOINT"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	ctx, stop := context.WithCancel(context.Background())
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer w.Close()
		run(ctx, []string{"dev", "--drives", "1", "--address", "127.0.0.1:0"}, w, io.Discard)
	}()
	t.Cleanup(func() { stop(); <-done })
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if strings.Contains(lines.Text(), "aws s3 mb") {
			go io.Copy(io.Discard, r) //nolint:errcheck // the rest of the banner is not needed
			return banner
		}
		banner = append(banner, lines.Text())
	}
	t.Fatal("the server did not start")
	return nil
}

func TestAdminFindsDevServerOnAnyPort(t *testing.T) {
	startDevOnAnyPort(t)
	if local.FindDevEndpoint(local.DevDir) == "" { // do not fall back to whatever listens on the default port
		t.Fatal("the server's endpoint was not found")
	}
	if code, out, errs := runAdmin(t, "user", "list"); code != 0 {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	t.Setenv("HOLDFAST_ENDPOINT", "ftp://explicit")
	if code, _, errs := runAdmin(t, "user", "list"); code != 1 || !strings.Contains(errs, "ftp://explicit") {
		t.Errorf("an explicit endpoint must take precedence: exit %d, %s", code, errs)
	}
}

func TestDevBannerKeepsExistingKey(t *testing.T) {
	banner := startDevOnAnyPort(t)
	line := banner[len(banner)-1]
	if !strings.Contains(line, "demo.key") {
		t.Fatalf("unexpected line %q", line)
	}
	if err := os.WriteFile("demo.key", []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", line).CombinedOutput()
	if got, _ := os.ReadFile("demo.key"); err != nil || string(got) != "precious" {
		t.Errorf("%s: the key was overwritten: %v, %s", line, err, out)
	}
}
