package main

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/api/admin"
	"holdfast/erasure"
	"holdfast/identity/access"
	"holdfast/internal/testsupport/oidctest"
	"holdfast/internal/testsupport/servertest"
)

// startExternalServices starts a second S3 store, an event receiver and an identity provider. It
// returns the placeholder values for adminRequests and adminCommands: addresses, request bodies and
// paths of input files.
func startExternalServices(t *testing.T, r *servertest.Server) map[string]string {
	t.Helper()
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(receiver.Close)

	store := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	for _, bucket := range []string{"/photos", "/videos"} {
		if code, text := store.SendRequest(t, servertest.Root, "s3", "PUT", bucket, ""); code != http.StatusOK {
			t.Fatalf("%d %s", code, text)
		}
	}
	ca, err := os.ReadFile(store.CA)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(admin.SourceKeys{AccessKey: servertest.Root.AccessKey, SecretKey: servertest.Root.SecretKey, CA: string(ca)})
	if err != nil {
		t.Fatal(err)
	}

	var source admin.AddedSource
	_, text := store.SendRequest(t, servertest.Root, "s3", "POST", admin.Prefix+"replication/sources/add?source=here&buckets=photos", "")
	if err := json.Unmarshal([]byte(text), &source); err != nil || source.SecretKey == "" {
		t.Fatalf("no credentials of a replication source: %v", err)
	}

	provider := oidctest.New(t)
	r.CallIAM(t, "CreateOpenIDConnectProvider", "Url", provider.Issuer, "ClientIDList.member.1", "app")
	token := provider.Sign(t, time.Now(), nil)

	exportKey, err := access.NewImporter()
	if err != nil {
		t.Fatal(err)
	}

	_, secret, _ := runHoldfast(t, "secret", "new")
	all := map[string]string{
		"receiver": receiver.URL, "hook": `{"url":"` + receiver.URL + `"}`,
		"store": "https://" + store.Address, "storeca": store.CA, "keys": string(keys),
		"issuer": provider.Issuer, "token": token, "secret": secret,
		"exportkey": base64.RawURLEncoding.EncodeToString(exportKey.PublicKey()),
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"policy":     `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`,
		"trust":      `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}`,
		"keysfile":   "AWS_ACCESS_KEY_ID=" + servertest.Root.AccessKey + "\nAWS_SECRET_ACCESS_KEY=" + servertest.Root.SecretKey + "\n",
		"sourcefile": "AWS_ACCESS_KEY_ID=" + source.AccessKey + "\nAWS_SECRET_ACCESS_KEY=" + source.SecretKey + "\n",
		"tokenfile":  token,
		"secretfile": secret,
	} {
		all[name] = filepath.Join(dir, name)
		if err := os.WriteFile(all[name], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return all
}
