package local

import (
	"strings"
	"testing"
)

func TestVaultFlagValidation(t *testing.T) {
	for want, f := range map[string]VaultFlags{
		"--vault-address is required":   {Key: "firm"},
		"--vault-key":                   {Address: "https://127.0.0.1:8200"},
		"set either --vault-token-file": {Address: "https://127.0.0.1:8200", Key: "firm"},
		"must start with https://":      {Address: "http://vault.example.org:8200", Key: "firm", roleID: "r", secretIDFile: ""},
		"read the Vault credentials":    {Address: "https://127.0.0.1:8200", Key: "firm", TokenFile: "/nowhere"},
	} {
		if _, err := f.Config(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", f, err, want)
		}
	}
}
