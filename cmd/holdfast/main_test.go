package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/internal/secret"
)

// runHoldfast runs the program with args and returns its exit status and output.
func runHoldfast(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // if a server does start, it stops immediately
	code = run(ctx, args, &out, &errs)
	return code, out.String(), errs.String()
}

func TestKeyNewPrintsKeyAndMD5(t *testing.T) {
	seen := map[string]bool{}
	for range 3 {
		code, out, _ := runHoldfast(t, "key", "new")
		m := regexp.MustCompile(`^key  (\S+)\nMD5  (\S+)\n$`).FindStringSubmatch(out)
		if code != 0 || m == nil {
			t.Fatalf("exit %d: %q", code, out)
		}
		raw, err := base64.StdEncoding.DecodeString(m[1])
		sum := md5.Sum(raw)
		if err != nil || len(raw) != 32 || base64.StdEncoding.EncodeToString(sum[:]) != m[2] || seen[m[1]] {
			t.Errorf("key %q, MD5 %q: %v", m[1], m[2], err)
		}
		seen[m[1]] = true
	}
}

func TestSecretNewGeneratesValidSecret(t *testing.T) {
	_, out, _ := runHoldfast(t, "secret", "new")
	if _, err := secret.Parse(out); err != nil {
		t.Errorf("secret new printed %q: %v", out, err)
	}
	path := filepath.Join(t.TempDir(), "cluster.secret")
	if code, out, errs := runHoldfast(t, "secret", "new", "--file", path); code != 0 || out != "" {
		t.Fatalf("exit %d: %s%s", code, out, errs)
	}
	before, err := secret.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	if code, _, errs := runHoldfast(t, "secret", "new", "--file", path); code == 0 || !strings.Contains(errs, "was not changed") {
		t.Errorf("a secret was replaced: exit %d, %s", code, errs)
	}
	after, _ := secret.Load(path)
	a, _ := before.Derive("x", 16)
	b, _ := after.Derive("x", 16)
	if !bytes.Equal(a, b) {
		t.Error("the secret changed")
	}
}

func TestAttack_A13_ServerRejectsMissingOrInvalidSettings(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.secret")
	runHoldfast(t, "secret", "new", "--file", path)
	data := "--data=" + filepath.Join(dir, "d")
	for _, c := range []struct {
		name           string
		user, password string
		args           []string
		want           []string
	}{
		{"no drives", "admin", "password1", nil, []string{"--data", "holdfast dev"}},
		{"no credentials", "", "", []string{data}, []string{"HOLDFAST_ROOT_USER", "HOLDFAST_ROOT_PASSWORD", "openssl rand"}},
		{"user without password", "admin", "", []string{data}, []string{"HOLDFAST_ROOT_PASSWORD"}},
		{"cluster without secret", "admin", "password1", []string{data, "--expect", "1", "--advertise", "me"}, []string{"holdfast secret new", "--cluster-secret-file"}},
		{"certificate without key", "admin", "password1", []string{data, "--cluster-secret-file", path, "--tls-cert", "x"}, []string{"--tls-key"}},
		{"invalid proxy", "admin", "password1", []string{data, "--cluster-secret-file", path, "--trusted-proxy", "proxy"}, []string{`"proxy"`}},
		{"invalid scheme", "admin", "password1", []string{data, "--cluster-secret-file", path, "--scheme", "4-2"}, []string{"--scheme"}},
		{"duplicate drive", "admin", "password1", []string{data, data, "--cluster-secret-file", path}, []string{"twice"}},
		{"invalid log level", "admin", "password1", []string{data, "--cluster-secret-file", path, "--log-level", "loud"}, []string{"loud"}},
		{"zero drain timeout", "admin", "password1", []string{data, "--cluster-secret-file", path, "--drain-timeout", "0s"}, []string{"--drain-timeout"}},
		{"unexpected argument", "admin", "password1", []string{"x"}, []string{`"x"`}},
	} {
		t.Setenv(secret.EnvUser, c.user)
		t.Setenv(secret.EnvPassword, c.password)
		code, _, errs := runHoldfast(t, append([]string{"server"}, c.args...)...)
		if code == 0 {
			t.Errorf("%s: the server started", c.name)
		}
		for _, w := range c.want {
			if !strings.Contains(errs, w) {
				t.Errorf("%s: %q does not mention %s", c.name, errs, w)
			}
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "d*")); len(left) > 0 {
		t.Errorf("a failed start left %v behind", left)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		if c.Short == "" || c.Example == "" {
			t.Errorf("%s has no short description or no example", c.CommandPath())
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s --%s has no usage text", c.CommandPath(), f.Name)
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(newRootCmd())
}

// TestServerIgnoresSIGHUP checks that the server survives the SIGHUP that certificate renewal tools
// send.
func TestServerIgnoresSIGHUP(t *testing.T) {
	defer signal.Reset(syscall.SIGHUP)
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.secret")
	runHoldfast(t, "secret", "new", "--file", path)
	t.Setenv(secret.EnvUser, "admin")
	t.Setenv(secret.EnvPassword, "password1")
	if code, _, errs := runHoldfast(t, "server", "--data", t.TempDir(), "--address", "127.0.0.1:0", "--cluster-secret-file", path); code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	if !signal.Ignored(syscall.SIGHUP) {
		t.Error("SIGHUP is not ignored and would kill the server")
	}
}
