package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/exchange/bootstrap"
	"holdfast/internal/testsupport/servertest"
)

// A missing secret file must not keep a node from starting, because the cluster may need the node
// for its quorum.
func TestMissingBootstrapSecretDoesNotBlockStartup(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{K: 1})
	f.Config.Bootstrap = bootstrap.Source{Path: filepath.Join(f.Dir, "bootstrap.yaml")}
	text := "buckets: {photos: {}}\nusers: {app: {access_keys: [{access_key: k, secret_key_file: /missing.secret}]}}\n"
	if err := os.WriteFile(f.Config.Bootstrap.Path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := f.Start(t)
	servertest.Eventually(t, "the status names the user", func() bool {
		_, text := s.SendRequest(t, servertest.Root, "s3", "GET", "/-/admin/v1/status", "")
		return strings.Contains(text, `"code":"bootstrap-failed"`) &&
			strings.Contains(text, "cannot apply user app from --bootstrap: access key k: secret_key_file: open /missing.secret")
	})
	if there, err := s.BucketExists(t.Context(), "photos"); !there || err != nil {
		t.Errorf("BucketExists = %t, %v", there, err)
	}
}
