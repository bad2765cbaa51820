package vault_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/secret"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
)

func TestConfigAndCertificateValidation(t *testing.T) {
	f := newFakeVault(t)
	good := f.config(t, newFakeClock())
	one, _ := testContexts()
	stranger := good
	stranger.CAFile, stranger.Tries = "", 1
	_, err := newTestClient(t, stranger).GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	if len(f.calls) > 0 {
		t.Error("token was sent to a server with an untrusted certificate")
	}
	for what, edit := range map[string]func(*vault.Config){
		"no address":             func(c *vault.Config) { c.Address = "" },
		"plain HTTP":             func(c *vault.Config) { c.Address = "http://vault.example:8200" },
		"path":                   func(c *vault.Config) { c.Address += "/v1/x" },
		"user":                   func(c *vault.Config) { c.Address = "https://u:canary@h" },
		"no credentials":         func(c *vault.Config) { c.Token = secret.Text{} },
		"two auth methods":       func(c *vault.Config) { c.TokenFile = "x" },
		"role without secret ID": func(c *vault.Config) { c.Token, c.RoleID = secret.Text{}, "r" },
		"mount":                  func(c *vault.Config) { c.Mount = "../sys" },
		"namespace":              func(c *vault.Config) { c.Namespace = "a\r\nX: y" },
		"no CA":                  func(c *vault.Config) { c.CAFile = "/nowhere" },
		"no certificate":         func(c *vault.Config) { c.CAFile = os.Args[0] },
		"no rand":                func(c *vault.Config) { c.Rand = nil },
		"no clock":               func(c *vault.Config) { c.Now = nil },
	} {
		cfg := good
		edit(&cfg)
		if _, err := vault.New(cfg); err == nil || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: %v", what, err)
		}
	}
	c := newTestClient(t, good)
	shown := fmt.Sprintf("%v %+v %#v %v %+v %#v", c, c, c, good, good, good)
	if strings.Contains(shown, "canary") {
		t.Errorf("token leaked in %s", shown)
	}
}

func TestConfigErrorMessages(t *testing.T) {
	good := newFakeVault(t).config(t, newFakeClock())
	empty, two := filepath.Join(t.TempDir(), "empty"), filepath.Join(t.TempDir(), "two")
	writeFile(t, empty, "\r\n")
	writeFile(t, two, "t-canary t-canary")
	for want, edit := range map[string]func(*vault.Config){
		"has no scheme":                      func(c *vault.Config) { c.Address = "vault.example:8200" },
		empty + " is empty":                  func(c *vault.Config) { c.TokenFile = empty },
		two + " must not contain whitespace": func(c *vault.Config) { c.SecretIDFile = two },
	} {
		cfg := good
		edit(&cfg)
		err := cfg.CheckFiles()
		if err == nil {
			_, err = vault.New(cfg)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if err := good.CheckFiles(); err != nil {
		t.Errorf("a token without a file: %v", err)
	}
}
