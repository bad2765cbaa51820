package main

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/cli/local"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// serveFakeTransit implements the documented Vault Transit API for a single key, using base64 in
// place of encryption. It only serves to test the wiring, because package vault tests the client
// itself.
func serveFakeTransit(w http.ResponseWriter, r *http.Request) {
	type fields struct {
		Plaintext  []byte `json:"plaintext,omitempty"`
		AAD        []byte `json:"associated_data,omitempty"`
		Ciphertext string `json:"ciphertext,omitempty"`
		Type       string `json:"type,omitempty"`
	}
	var in, out fields
	_ = json.NewDecoder(r.Body).Decode(&in)
	switch {
	case r.Header.Get("X-Vault-Token") != "a-token-of-the-vault" || !strings.HasSuffix(r.URL.Path, "/firm"):
		w.WriteHeader(http.StatusForbidden)
		return
	case strings.HasPrefix(r.URL.Path, "/v1/transit/keys/"):
		out.Type = "aes256-gcm96"
	case strings.HasPrefix(r.URL.Path, "/v1/transit/encrypt/"):
		text, _ := json.Marshal(in)
		out.Ciphertext = "vault:v1:" + base64.StdEncoding.EncodeToString(text)
	case strings.HasPrefix(r.URL.Path, "/v1/transit/decrypt/"):
		text, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(in.Ciphertext, "vault:v1:"))
		var sealed fields
		if json.Unmarshal(text, &sealed) != nil || string(sealed.AAD) != string(in.AAD) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		out.Plaintext = sealed.Plaintext
	}
	_ = json.NewEncoder(w).Encode(map[string]fields{"data": out})
}

// TestSSEKMSMigrationToVault checks that objects encrypted with the cluster's own keys stay
// readable after Vault is configured, and that new objects use Vault. Without Vault, reading those
// must report the missing configuration rather than corruption.
func TestSSEKMSMigrationToVault(t *testing.T) {
	f := servertest.New(t, 1, erasure.Scheme{})
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	sse, err := encrypt.NewSSEKMS("", nil)
	if err != nil {
		t.Fatal(err)
	}
	before, after := servertest.Payload(100_000), servertest.Payload(90_000)
	r.Put(t, "before", before, sse)
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}

	remote := httptest.NewServer(http.HandlerFunc(serveFakeTransit))
	defer remote.Close()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a-token-of-the-vault\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := local.VaultFlags{Address: remote.URL, Key: "firm", TokenFile: token}
	if f.Config.Vault, err = flags.Config(); err != nil {
		t.Fatal(err)
	}
	r = f.Start(t)
	r.CheckObject(t, "before", before, nil)
	r.Put(t, "after", after, sse)
	r.CheckObject(t, "after", after, nil)
	info, err := r.StatObject(t.Context(), "bucket", "after", minio.StatObjectOptions{})
	if err != nil || !strings.HasSuffix(info.Metadata.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"), ":key/firm") {
		t.Errorf("%v %v", info.Metadata, err)
	}
	other, err := encrypt.NewSSEKMS("another", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.PutObject(t.Context(), "bucket", "refused", strings.NewReader("x"), 1, minio.PutObjectOptions{ServerSideEncryption: other}); err == nil {
		t.Error("PUT succeeded with a key that Vault denies")
	}
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}

	f.Config.Vault = nil
	r = f.Start(t)
	r.CheckObject(t, "before", before, nil)
	got, err := r.GetObject(t.Context(), "bucket", "after", minio.GetObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.ReadAll(got)
	if e := minio.ToErrorResponse(err); e.StatusCode != http.StatusServiceUnavailable || !strings.Contains(e.Message, "is not configured") {
		t.Errorf("without the Vault: %d %v", e.StatusCode, err)
	}
}
