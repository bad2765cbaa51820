//go:build integration

package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"holdfast/cluster/keyring"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
)

// startCommand runs holdfast until the returned function is called or the test ends.
func startCommand(t *testing.T, args ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		var errs bytes.Buffer
		if code := run(ctx, args, io.Discard, &errs); code != 0 {
			t.Errorf("%s: exit %d, %s", args[0], code, &errs)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// The directory of "holdfast dev" becomes the first node of a cluster, as the manual describes.
func TestDevDataBecomesAClusterNode(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{secret.EnvUser, secret.EnvPassword} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	address, firstPeer := servertest.ReserveAddress(t), servertest.ReserveAddress(t)
	adminOutput := func(args ...string) string {
		_, out, _ := runAdmin(t, append(args, "--endpoint", address, "--ca", "dev/certs/ca.pem", "--credentials-file", "dev/credentials")...)
		return out
	}
	stop := startCommand(t, "dev", "--dir", "dev", "--drives", "3", "--address", address)
	servertest.Eventually(t, "a user", func() bool { return strings.Contains(adminOutput("user", "create", "ann"), "ann") })
	stop()

	startNode := func(name, address, peer string, args ...string) {
		startCommand(t, append([]string{"server", "--node-name", name, "--address", address, "--peer-address", peer, "--gossip-address", servertest.ReserveAddress(t),
			"--join", firstPeer, "--cluster-secret-file", "dev/cluster.secret", "--credentials-file", "dev/credentials"}, args...)...)
	}
	startNode("first", address, firstPeer, "--data", "dev/drive{1...3}", "--certs-dir", "dev/certs")
	startNode("second", servertest.ReserveAddress(t), servertest.ReserveAddress(t), "--data", "second/drive", "--certs-dir", "second/certs")
	servertest.Eventually(t, "a cluster of two nodes", func() bool { return strings.Contains(adminOutput("status"), "2 nodes, 4 drives, scheme 1+2") })
	if out := adminOutput("user", "list"); !strings.Contains(out, "ann") {
		t.Errorf("the user is missing:\n%s", out)
	}
}

func TestClusterNodeAsksForTheGeneratedSecret(t *testing.T) {
	dir := t.TempDir()
	generated := filepath.Join(dir, keyring.SecretFileName)
	if err := os.WriteFile(generated, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, errs := runHoldfast(t, "server", "--data", dir, "--expect", "1", "--advertise", "127.0.0.1")
	if code != 1 || !strings.Contains(errs, "copy "+generated) || strings.Contains(errs, "secret new") {
		t.Errorf("exit %d, %s", code, errs)
	}
}
