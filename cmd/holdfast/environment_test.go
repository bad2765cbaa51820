package main

import (
	"strings"
	"testing"

	"holdfast/cli/local"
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
		got := strings.Join(local.EnvWarnings(newRootCmd(), []string{"PATH=/bin", variable}, false), "|")
		if got == "" != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "canary") {
			t.Errorf("%s: %q, want %q", variable, got, want)
		}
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
