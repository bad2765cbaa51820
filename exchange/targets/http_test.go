package targets

import (
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/storetest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// TestS3TargetRequiresTLS checks that objects are sent over the network without TLS only if an
// operator allows it or the target predates the check.
func TestS3TargetRequiresTLS(t *testing.T) {
	here := storetest.New(t)
	var log strings.Builder
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: here.Engine, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(all.Close)
	keys := Credentials{User: "someone", Password: "the-secret-key"}
	add := func(name, address string, allow bool) error {
		_, err := all.Add(t.Context(), Target{Name: name, Kind: S3, URL: address, AllowHTTP: allow}, keys)
		return err
	}
	// 0.0.0.0 is not a loopback address but reaches this test's own server, so no other host is
	// contacted even if the check is broken.
	own := httptest.NewServer(http.NotFoundHandler())
	defer own.Close()
	_, port, err := net.SplitHostPort(own.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	exposed, local := "://0.0.0.0:"+port, "://127.0.0.1:"+port
	for _, address := range []string{"http" + exposed, "HTTP" + exposed} {
		if err := add("plain", address, false); !kind.Is(err, kind.InvalidArgument) || !strings.Contains(err.Error(), "--allow-http") {
			t.Errorf("%s: %v", address, err)
		}
		if _, err := all.Connect(t.Context(), "", Remote{SourceBucket: "a", URL: address, Bucket: "b", Credentials: keys}); !kind.Is(err, kind.InvalidArgument) || !strings.Contains(err.Error(), "--allow-http") {
			t.Errorf("mc replicate add %s: %v", address, err)
		}
	}
	for name, address := range map[string]string{"secure": "https" + exposed, "local": "http" + local, "named": "http://localhost:" + port} {
		if err := add(name, address, false); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
	if err := add("asked", "http"+exposed, true); err != nil || strings.Contains(log.String(), "without TLS") {
		t.Errorf("%v, log: %s", err, log.String())
	}

	if err := all.Remove(t.Context(), "asked", true); err != nil {
		t.Fatal(err)
	}
	old, err := json.Marshal(Target{Name: "old", Kind: S3, URL: "http" + exposed})
	if err != nil {
		t.Fatal(err)
	}
	_, err = here.Meta.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDocuments{
		PutDocuments: &metapb.PutDocuments{Changes: []*metapb.DocumentChange{{Collection: collection, Name: "old", Value: old}}}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := add("old", "http"+exposed, false); err != nil { // rotates the key
		t.Errorf("a target of an earlier version: %v", err)
	}
	if !strings.Contains(log.String(), "without TLS") || !strings.Contains(log.String(), "target=old") {
		t.Errorf("missing warning in the log: %s", log.String())
	}
}
