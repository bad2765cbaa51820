package local

import (
	"testing"

	"holdfast/internal/secret"
)

func TestEnvCredentialsAllowTrailingNewline(t *testing.T) {
	t.Setenv(secret.EnvUser, "admin\n")
	t.Setenv(secret.EnvPassword, "password1\r\n")
	if r, err := LoadRootCredentials(""); err != nil || r.User != "admin" || r.Password() != "password1" {
		t.Errorf("%v, %v", r, err)
	}
}
