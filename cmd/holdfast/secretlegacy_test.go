package main

import (
	"encoding/hex"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cluster/keyring"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node/drive"
	"holdfast/server"
)

// formatLegacyDrives formats drives as release 0.1.0 did, with a mark derived from the cluster
// secret and no root key file.
func formatLegacyDrives(t *testing.T, f *servertest.Fixture) {
	t.Helper()
	mark, err := f.Config.Secret.Derive("drives", 8)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range f.Config.Data {
		d, err := drive.Open(t.Context(), drive.Config{Path: path, Cluster: id.Cluster{1}, Create: true, Mark: hex.EncodeToString(mark)})
		if err == nil {
			err = d.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestSecretRotationOnLegacyDrives rotates the secret of a standalone server and of a cluster node,
// both formatted by release 0.1.0. Everything encrypted under the old secret must remain readable.
func TestSecretRotationOnLegacyDrives(t *testing.T) {
	slowtest.Integration(t)
	for name, network := range map[string]server.Network{
		"alone": {}, "node": {Expect: 1, Peer: servertest.ReserveAddress(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := servertest.New(t, 1, erasure.Scheme{})
			f.Config.Address = f.Listen(t) // keep the presigned URL valid across restarts
			formatLegacyDrives(t, f)
			r := f.Start(t)
			if f.Config.Network = network; network.Enabled() { // restore the drive to its 0.1.0 state
				if err := errors.Join(r.Stop(), os.Remove(filepath.Join(f.Config.Data[0], keyring.FileName))); err != nil {
					t.Fatal(err)
				}
				r = f.Start(t)
			}
			resources := createClientResources(t, r)
			ca, err := os.ReadFile(r.CA)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(f.Dir, "new.secret")
			for _, want := range []string{"Created a new secret", "The cluster now accepts"} { // rotate is idempotent
				setAdminEnv(t, r)
				if code, out, errs := runAdmin(t, "secret", "rotate", file); code != 0 || !strings.HasPrefix(out, want) {
					t.Fatalf("%d %s%s", code, out, errs)
				}
			}
			if code, _, errs := runAdmin(t, "secret", "rotate", filepath.Join(f.Dir, "third.secret")); code != 1 || !strings.Contains(errs, "(Conflict)") {
				t.Errorf("a third secret: %d %s", code, errs)
			}
			oldSecret := f.Config.Secret
			if f.Config.Secret, err = secret.Load(file); err != nil {
				t.Fatal(err)
			}
			if err := r.Stop(); err != nil {
				t.Fatal(err)
			}
			r = f.Start(t)
			checkClientResources(t, r, resources)
			setAdminEnv(t, r)
			if code, _, errs := runAdmin(t, "secret", "cancel"); code != 1 || !strings.Contains(errs, "with the old secret") {
				t.Errorf("cancel, with the new secret in use: %d %s", code, errs)
			}
			if code, _, errs := runAdmin(t, "secret", "finish", "--end-sessions"); code != 0 {
				t.Fatal(errs)
			}
			if code, text := r.SendRequest(t, resources.session, "s3", "GET", "/bucket/sealed", "", "X-Amz-Security-Token", resources.session.SessionToken); code == http.StatusOK || !strings.Contains(text, "InvalidToken") {
				t.Errorf("revoked session: got status %d, want InvalidToken", code)
			}
			resources.session = resources.user
			if code, _, errs := runAdmin(t, "secret", "finish"); code != 1 || !strings.Contains(errs, "(SecretNotChanging)") {
				t.Errorf("finish again: %d %s", code, errs)
			}
			if err := r.Stop(); err != nil {
				t.Fatal(err)
			}
			next := f.Config.Secret
			if name == "alone" {
				f.Config.Secret = oldSecret
				f.CheckStartFails(t, "set the correct secret with --cluster-secret-file")
				f.Config.Secret = next
			}
			r = f.Start(t)
			checkClientResources(t, r, resources)
			if again, err := os.ReadFile(r.CA); err != nil || string(again) != string(ca) {
				t.Errorf("the CA certificate changed: %v", err)
			}
		})
	}
}
