//go:build integration

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/cli/miniomode"
)

func TestClusterFormsFromMinIODriveURLs(t *testing.T) {
	clearCredentials(t)
	t.Setenv("MINIO_ACCESS_KEY", "minioadmin")
	t.Setenv("MINIO_SECRET_KEY", "minioadmin")
	t.Setenv("MINIO_DEFAULT_BUCKETS", "site:download")
	t.Setenv("MINIO_STORAGE_CLASS_STANDARD", "EC:1")
	_, secret, _ := runHoldfast(t, "secret", "new")
	t.Setenv("HOLDFAST_CLUSTER_SECRET", strings.TrimSpace(secret))
	dir, network := t.TempDir(), fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	address := func(n int) string { return fmt.Sprintf("%s%d:2987", network, n+1) }
	var urls []string
	for n := range 3 {
		urls = append(urls, fmt.Sprintf("http://%s%s/%d/data", address(n), dir, n))
	}
	if err := os.MkdirAll(filepath.Join(dir, "1", "data", "traces"), 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var servers sync.WaitGroup
	defer servers.Wait()
	defer cancel()
	for n := range urls {
		servers.Go(func() {
			var errs bytes.Buffer
			argv := append([]string{"minio", "server", "--log-level", "error", "--address", address(n)}, urls...)
			if code := run(ctx, miniomode.ProgramArgs(argv), io.Discard, &errs); code != 0 {
				t.Errorf("node %d: %s", n, &errs)
			}
		})
	}
	status := func(path string) int {
		resp, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + address(1) + path)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		return resp.StatusCode
	}
	for deadline := time.Now().Add(2 * time.Minute); status("/minio/health/cluster") != http.StatusOK; time.Sleep(100 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatal("the cluster did not become ready")
		}
	}
	for path, want := range map[string]int{"/site": http.StatusOK, "/traces": http.StatusForbidden, "/missing": http.StatusNotFound} {
		if got := status(path); got != want {
			t.Errorf("anonymous GET %s: status %d, want %d", path, got, want)
		}
	}
	var out bytes.Buffer
	run(ctx, []string{"admin", "status", "--endpoint", "http://" + address(1)}, &out, &out)
	checkMentions(t, out.String(), "2+1", "root password is easy to guess")
}
