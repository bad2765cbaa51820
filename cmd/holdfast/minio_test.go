package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/local"
)

// clearCredentials unsets the variables that hold the root credentials and the cluster secret.
func clearCredentials(t *testing.T) {
	t.Helper()
	for _, name := range []string{"HOLDFAST_ROOT_USER", "HOLDFAST_ROOT_PASSWORD", "HOLDFAST_CLUSTER_SECRET", "MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"} {
		t.Setenv(name, "")
	}
}

func checkMentions(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q does not mention %q", text, w)
		}
	}
}

func TestServerAcceptsMinIOCommandLine(t *testing.T) {
	clearCredentials(t)
	dir, password := t.TempDir(), filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("password1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MINIO_ROOT_USER", "admin")
	t.Setenv("MINIO_ROOT_PASSWORD_FILE", password)
	t.Setenv("HOLDFAST_CERTS_DIR", filepath.Join(dir, "certs")) // as in the image
	if err := os.Mkdir(filepath.Join(dir, "certs"), 0o700); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := runHoldfast(t, "minio", "server", dir, "--address", "127.0.0.1:0", "--console-address", "127.0.0.1:0"); code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	// The command fails unless it finds the generated secret on the drive.
	if code, _, errs := runHoldfast(t, "secret", "root-key", dir); code != 0 {
		t.Error(errs)
	}
}

func TestServerReportsAllConfigurationErrors(t *testing.T) {
	clearCredentials(t)
	dir, config := t.TempDir(), filepath.Join(t.TempDir(), "holdfast.yaml")
	if err := os.Mkdir(filepath.Join(dir, ".minio.sys"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config, []byte("zone: {a: b}\nexpect: many\nzoen: a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MINIO_ROOT_USER", "minioadmin")
	t.Setenv("MINIO_ROOT_PASSWORD", "minioadmin")
	t.Setenv("HOLDFAST_CONSOLE", "perhaps")
	t.Setenv("HOLDFAST_SCRUB_INTERVAL", "often")
	_, _, errs := runHoldfast(t, "server", dir, "--config", config, "--scheme", "4-2", "--log-level", "loud",
		"--tls-cert", "x", "--join", "a:b", "--repair-after", "0s", "--drain-timeout", "0s", "--advertise", "me")
	checkMentions(t, errs, "line 1: zone: want a single value", `line 2: expect: invalid number "many"`, `line 3: unknown setting "zoen"`,
		"HOLDFAST_CONSOLE", "HOLDFAST_SCRUB_INTERVAL", "--scheme", "loud", "--tls-key", "--join a:b", "--repair-after", "--drain-timeout",
		"--minio-compatible", "set MINIO_ROOT_PASSWORD to", "holdfast secret new")
	if strings.Contains(errs, "strconv") || strings.Count(errs, "line 1") != 1 {
		t.Errorf("the message has parser details or repeats a line number: %s", errs)
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("MinIO's directory was modified: %v", left)
	}
}

// A stray word must not become a drive.
func TestServerRejectsAmbiguousArguments(t *testing.T) {
	clearCredentials(t)
	t.Chdir(t.TempDir())
	for want, args := range map[string][]string{
		`unexpected argument "true"`:   {"--console", "true"},
		"already set with --data":      {"--data", "./a", "./b"},
		"--join and --expect":          {"http://minio{1...4}/data"},
		"the port of --peer-address":   {"./a", "--expect", "1", "--advertise", "me", "--console-address", ":9001"},
		`unexpected argument "n2/bad"`: {"--join", "n1", "n2/bad", "--advertise", "me"},
	} {
		_, _, errs := runHoldfast(t, append([]string{"server"}, args...)...)
		checkMentions(t, errs, want)
	}
}

func TestServerWarnsAboutIgnoredMinIOVariables(t *testing.T) {
	for variable, want := range map[string]string{
		"MINIO_REGION_NAME=canary":           "HOLDFAST_REGION",
		"MINIO_NOTIFY_WEBHOOK_ENABLE=canary": "holdfast admin target add",
		"MINIO_SOMETHING=canary":             "MINIO_SOMETHING is ignored",
		"MINIO_ROOT_USER=canary":             "",
		"MINIO_SERVICE_HOST=canary":          "",
		"MINIO_PORT=tcp://canary":            "",
	} {
		got := strings.Join(local.EnvWarnings(newRootCmd(), []string{variable}, false), "|")
		if got == "" != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "canary") {
			t.Errorf("%s: %q, want %q", variable, got, want)
		}
	}
}
