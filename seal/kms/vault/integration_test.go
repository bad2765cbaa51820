package vault_test

import (
	"bufio"
	"crypto/rand"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/secret"
	"holdfast/internal/testsupport/ports"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
)

// startVault runs program as an in-memory Vault server, and returns its URL and root token.
func startVault(t *testing.T, program string) (url, token string) {
	t.Helper()
	address, release, err := ports.Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	url, token = "http://"+address, rand.Text()
	config := filepath.Join(t.TempDir(), "vault.hcl")
	writeFile(t, config, "disable_clustering = true") // otherwise Vault also listens on the next port
	cmd := exec.CommandContext(t.Context(), program, "server", "-dev", "-dev-no-store-token", "-config="+config,
		"-dev-listen-address="+address, "-dev-root-token-id="+token, "-log-level=error")
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), token) { // printed once the server is unsealed
			return url, token
		}
	}
	t.Fatal("Vault exited before it was ready")
	return "", ""
}

// TestRealVault runs the conformance checks against a real server. HOLDFAST_TEST_VAULT is either the
// program to start, or the URL of a server whose root token is HOLDFAST_TEST_VAULT_TOKEN.
func TestRealVault(t *testing.T) {
	address, token := os.Getenv("HOLDFAST_TEST_VAULT"), os.Getenv("HOLDFAST_TEST_VAULT_TOKEN")
	if address == "" {
		t.Skip("HOLDFAST_TEST_VAULT is not set: run make vault")
	}
	if !strings.Contains(address, "://") {
		address, token = startVault(t, address)
	}
	c := newTestClient(t, vault.Config{Address: address, Token: secret.NewText(token), Rand: rand.Reader, Now: time.Now, CAFile: os.Getenv("HOLDFAST_TEST_VAULT_CA")})
	do := func(method, path, body string) string {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), method, address+"/v1/"+path, strings.NewReader(body))
		req.Header.Set("X-Vault-Token", token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return string(b)
	}
	run := "-" + strings.ToLower(rand.Text()[:8]) // keys from earlier runs have already been rotated
	derived, plain, rsa := "hf-derived"+run, "hf-plain"+run, "hf-rsa"+run
	do("POST", "sys/mounts/transit", `{"type":"transit"}`)
	do("POST", "transit/keys/"+derived, `{"derived":true}`)
	do("POST", "transit/keys/"+plain, `{}`)
	do("POST", "transit/keys/"+rsa, `{"type":"rsa-2048"}`)
	checkConformance(t, c, derived, plain)
	one, _ := testContexts()
	_, err := c.GenerateDataKey(t.Context(), rsa, one)
	wantCode(t, err, kms.InvalidUsage)
	d, err := c.GenerateDataKey(t.Context(), derived, one)
	if err != nil {
		t.Fatal(err)
	}
	do("POST", "transit/keys/"+derived+"/rotate", "")
	if got, err := c.Decrypt(t.Context(), derived, d.Blob, one); err != nil || !keysEqual(t, got, d.Key) {
		t.Errorf("after a rotation: %v", err)
	}
	do("POST", "transit/keys/"+derived+"/config", `{"min_decryption_version":2}`)
	_, err = c.Decrypt(t.Context(), derived, d.Blob, one)
	wantCode(t, err, kms.InvalidState)
	do("POST", "transit/keys/"+derived+"/config", `{"min_decryption_version":1}`)
	bad := newTestClient(t, vault.Config{Address: address, Token: secret.NewText("canary"), Rand: rand.Reader, Now: time.Now, CAFile: os.Getenv("HOLDFAST_TEST_VAULT_CA")})
	_, err = bad.Decrypt(t.Context(), derived, d.Blob, one)
	wantCode(t, err, kms.AccessDenied)

	// Use an AppRole limited to the policy in the package comment.
	do("POST", "sys/auth/approle", `{"type":"approle"}`)
	policy := strings.ReplaceAll(`path \"transit/keys/NAME\" { capabilities = [\"read\"] } path \"transit/datakey/plaintext/NAME\" { capabilities = [\"update\"] } path \"transit/decrypt/NAME\" { capabilities = [\"update\"] }`, "NAME", derived)
	do("PUT", "sys/policies/acl/hf", `{"policy":"`+policy+`"}`)
	do("POST", "auth/approle/role/hf", `{"token_policies":"hf"}`)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "id"), extractJSONString(do("POST", "auth/approle/role/hf/secret-id", ""), `"secret_id":"`))
	role := newTestClient(t, vault.Config{Address: address, RoleID: extractJSONString(do("GET", "auth/approle/role/hf/role-id", ""), `"role_id":"`),
		SecretIDFile: filepath.Join(dir, "id"), Rand: rand.Reader, Now: time.Now, CAFile: os.Getenv("HOLDFAST_TEST_VAULT_CA")})
	if got, err := role.Decrypt(t.Context(), derived, d.Blob, one); err != nil || !keysEqual(t, got, d.Key) {
		t.Errorf("AppRole: %v", err)
	}
	if _, err := role.GenerateDataKey(t.Context(), derived, one); err != nil {
		t.Errorf("AppRole: %v", err)
	}
	_, err = role.GenerateDataKey(t.Context(), plain, one)
	wantCode(t, err, kms.AccessDenied)
}

func extractJSONString(text, name string) string {
	_, rest, _ := strings.Cut(text, name)
	value, _, _ := strings.Cut(rest, `"`)
	return value
}
