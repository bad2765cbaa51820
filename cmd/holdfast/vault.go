package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"holdfast/internal/secret"
	"holdfast/seal"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
	"holdfast/server"
)

// vaultFlags holds the flags for keeping SSE-KMS master keys in HashiCorp Vault or OpenBao.
type vaultFlags struct {
	address, mount, namespace, ca, key string
	tokenFile, roleID, secretIDFile    string
}

func (v *vaultFlags) bind(f *pflag.FlagSet) {
	f.StringVar(&v.address, "vault-address", "", "`URL` of a HashiCorp Vault or OpenBao server whose Transit engine holds the SSE-KMS master keys (default: keys are stored in the cluster)")
	f.StringVar(&v.key, "vault-key", "", "master key for SSE-KMS requests without a key ID; required with --vault-address. If you change it, users need kms:Decrypt on the previous key")
	pathVar(f, &v.tokenFile, "vault-token-file", "", "`file` with a Vault token, mode 0600 or 0640; reloaded when Vault rejects the token")
	f.StringVar(&v.roleID, "vault-role-id", "", "AppRole role ID, as an alternative to a token; requires --vault-secret-id-file")
	pathVar(f, &v.secretIDFile, "vault-secret-id-file", "", "`file` with the AppRole secret ID, mode 0600 or 0640")
	f.StringVar(&v.mount, "vault-mount", "transit", "mount path of the Transit engine")
	f.StringVar(&v.namespace, "vault-namespace", "", "Vault Enterprise or OpenBao namespace")
	pathVar(f, &v.ca, "vault-ca", "", "PEM `file` with CA certificates for --vault-address (default: the system roots)")
}

// config returns the validated Vault settings, or nil if Vault is not configured.
func (v *vaultFlags) config() (*server.Vault, error) {
	if v.address == "" {
		if v.key != "" || v.tokenFile != "" || v.roleID != "" || v.secretIDFile != "" {
			return nil, errors.New("--vault-address is required when any other --vault-* flag is set")
		}
		return nil, nil
	}
	if v.key == "" || strings.Contains(v.key, "/") || !kms.IsValidName(v.key) {
		return nil, errors.New("--vault-key is missing or invalid; set it to the name of the default master key, such as holdfast")
	}
	c := vault.Config{
		Address: v.address, Namespace: v.namespace, Mount: v.mount, CAFile: v.ca, Token: secret.Text{}, TokenFile: v.tokenFile,
		RoleID: v.roleID, SecretIDFile: v.secretIDFile, Rand: seal.Guard(rand.Reader), Now: time.Now,
	}
	if err := c.CheckFiles(); err != nil {
		return nil, fmt.Errorf("cannot read the Vault credentials: %w", err)
	}
	client, err := vault.New(c) // validates the settings but makes no requests
	if err != nil {
		return nil, err
	}
	client.Close()
	return &server.Vault{Config: c, Key: v.key}, nil
}
