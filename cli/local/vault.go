package local

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/secret"
	"holdfast/seal"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
	"holdfast/server"
)

// VaultFlags holds the flags for keeping SSE-KMS master keys in HashiCorp Vault or OpenBao.
type VaultFlags struct {
	Address, mount, namespace, CA, Key string
	TokenFile, roleID, secretIDFile    string
}

// Bind defines the flags in f.
func (v *VaultFlags) Bind(f *pflag.FlagSet) {
	f.StringVar(&v.Address, "vault-address", "", "`URL` of a HashiCorp Vault or OpenBao server whose Transit engine holds the SSE-KMS master keys (default: keys are stored in the cluster)")
	f.StringVar(&v.Key, "vault-key", "", "master key for SSE-KMS requests without a key ID; required with --vault-address. If you change it, users need kms:Decrypt on the previous key")
	cmdline.PathVar(f, &v.TokenFile, "vault-token-file", "", "`file` with a Vault token, mode 0600 or 0640; reloaded when Vault rejects the token")
	f.StringVar(&v.roleID, "vault-role-id", "", "AppRole role ID, as an alternative to a token; requires --vault-secret-id-file")
	cmdline.PathVar(f, &v.secretIDFile, "vault-secret-id-file", "", "`file` with the AppRole secret ID, mode 0600 or 0640")
	f.StringVar(&v.mount, "vault-mount", "transit", "mount path of the Transit engine")
	f.StringVar(&v.namespace, "vault-namespace", "", "Vault Enterprise or OpenBao namespace")
	cmdline.PathVar(f, &v.CA, "vault-ca", "", "PEM `file` with CA certificates for --vault-address (default: the system roots)")
}

// Config returns the validated Vault settings, or nil if Vault is not configured.
func (v *VaultFlags) Config() (*server.Vault, error) {
	if v.Address == "" {
		if v.Key != "" || v.TokenFile != "" || v.roleID != "" || v.secretIDFile != "" {
			return nil, errors.New("--vault-address is required when any other --vault-* flag is set")
		}
		return nil, nil
	}
	if v.Key == "" || strings.Contains(v.Key, "/") || !kms.IsValidName(v.Key) {
		return nil, errors.New("--vault-key is missing or invalid; set it to the name of the default master key, such as holdfast")
	}
	c := vault.Config{
		Address: v.Address, Namespace: v.namespace, Mount: v.mount, CAFile: v.CA, Token: secret.Text{}, TokenFile: v.TokenFile,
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
	return &server.Vault{Config: c, Key: v.Key}, nil
}
