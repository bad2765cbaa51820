package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/secret"
)

func TestEnvWarnings(t *testing.T) {
	for variable, want := range map[string]string{
		"HOLDFAST_REGOIN=canary":             "unknown environment variable HOLDFAST_REGOIN is ignored; did you mean HOLDFAST_REGION?",
		"HOLDFAST_ROOT_PASWORD=canary":       "did you mean HOLDFAST_ROOT_PASSWORD?",
		"HOLDFAST_LOGLEVEL=canary":           "did you mean HOLDFAST_LOG_LEVEL?",
		"HOLDFAST_PORT=9000":                 "HOLDFAST_PORT is ignored",
		"HOLDFAST_SOMETHING_ELSE=canary":     "HOLDFAST_SOMETHING_ELSE is ignored",
		`HOLDFAST_ROOT_PASSWORD="canary-1"`:  "HOLDFAST_ROOT_PASSWORD is in quotes",
		"HOLDFAST_ROOT_PASSWORD=canary-1":    "",
		"HOLDFAST_DATA=/a":                   "",
		"HOLDFAST_CLUSTER_SECRET=canary":     "",
		"HOLDFAST_ENDPOINT=https://n1:9000":  "",
		"REGION=canary":                      "",
		"HOLDFAST_PORT=tcp://10.0.0.1:9000":  "",
		"HOLDFAST_SERVICE_HOST=10.0.0.1":     "",
		"HOLDFAST_SERVICE_PORT=9000":         "",
		"HOLDFAST_SERVICE_PORT_S3=9000":      "",
		"HOLDFAST_PORT_9000_TCP_ADDR=canary": "",
		"HOLDFAST_PORT_9000_TCP=canary":      "",
		"HOLDFAST_PEERS_SERVICE_HOST=canary": "",
		"HOLDFAST_PEERS_PORT=tcp://10.0.0.1": "",
	} {
		got := strings.Join(envWarnings([]string{"PATH=/bin", variable}, false), "|")
		if got == "" != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "canary") {
			t.Errorf("%s: %q, want %q", variable, got, want)
		}
	}
}

// TestEnvValuesAreUnquoted covers "docker run --env-file", which does not strip quotes.
func TestEnvValuesAreUnquoted(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOLDFAST_REGION", `"eu-north-1"`)
	t.Setenv("HOLDFAST_DATA", `"/a,/b"`)
	t.Setenv("HOLDFAST_DOMAIN", `'a.test'`)
	t.Setenv("HOLDFAST_DRAIN_TIMEOUT", "") // Docker Compose passes unset variables as empty
	t.Setenv("HOLDFAST_LOG_LEVEL", " ")
	f, err := parseServerFlags(t, "")
	if err != nil || f.region != "eu-north-1" || !slices.Equal(f.data, []string{"/a", "/b"}) || !slices.Equal(f.domains, []string{"a.test"}) || f.drainTimeout.Seconds() != 20 || f.logLevel != "info" {
		t.Errorf("%q %q %q %v %q, %v", f.region, f.data, f.domains, f.drainTimeout, f.logLevel, err)
	}
	if err := os.MkdirAll(`"/a`, 0o700); err != nil { // as created by release 0.1.0
		t.Fatal(err)
	}
	if f, err := parseServerFlags(t, ""); err != nil || !slices.Equal(f.data, []string{`"/a`, `/b"`}) {
		t.Errorf("existing directories: %q, %v", f.data, err)
	}
}

func TestEnvCredentialsAllowTrailingNewline(t *testing.T) {
	t.Setenv(secret.EnvUser, "admin\n")
	t.Setenv(secret.EnvPassword, "password1\r\n")
	if r, err := loadRootCredentials(""); err != nil || r.User != "admin" || r.Password() != "password1" {
		t.Errorf("%v, %v", r, err)
	}
}

// TestAdminWarnsAboutMisspelledEnvVars checks for a warning on standard error. With a misspelled
// endpoint variable, a command could modify the wrong cluster.
func TestAdminWarnsAboutMisspelledEnvVars(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(secret.EnvUser, "")
	t.Setenv(secret.EnvPassword, "")
	t.Setenv("HOLDFAST_ENDPIONT", "https://n1:9000")
	t.Setenv("HOLDFAST_BACKUP_WINDOW_OF_OURS", "night")
	_, out, errs := runHoldfast(t, "admin", "status")
	if out != "" || !strings.Contains(errs, "did you mean HOLDFAST_ENDPOINT?") || strings.Contains(errs, "OF_OURS") {
		t.Errorf("%q, %q", out, errs)
	}
}
