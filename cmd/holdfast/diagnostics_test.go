//go:build integration

package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/cli/diagnosticcmd"
	"holdfast/cli/display"
	"holdfast/cli/local"
	"holdfast/cluster/diagnostics"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
	"holdfast/server"
)

// startThreeNodes starts a cluster with a bucket, and directs admin commands to its first node.
func startThreeNodes(t *testing.T, configure func(n int, f *servertest.Fixture)) (fixtures []*servertest.Fixture, nodes []*servertest.Server) {
	var peers []string
	for n := range 3 {
		f := servertest.New(t, 1, erasure.Scheme{K: 1, M: 2})
		f.Config.Network = server.Network{Name: fmt.Sprint("node", n), Expect: 3, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
		configure(n, f)
		fixtures, peers = append(fixtures, f), append(peers, f.Config.Network.Peer)
	}
	var processes []*servertest.Process
	for _, f := range fixtures {
		f.Config.Secret, f.Config.Network.Join = fixtures[0].Config.Secret, peers
		processes = append(processes, f.StartAsync(t))
	}
	for _, p := range processes {
		nodes = append(nodes, p.WaitReady(t))
	}
	setAdminEnv(t, nodes[0])
	servertest.Eventually(t, "the bucket", func() bool { return nodes[0].MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}) == nil })
	return fixtures, nodes
}

func TestSpeedtestFindsSlowDriveAndLeavesNothing(t *testing.T) {
	var shardWrites atomic.Int64
	_, nodes := startThreeNodes(t, func(n int, f *servertest.Fixture) {
		f.Config.Drive.FS = vfs.NewFaulty(vfs.OS{}, func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpWrite && strings.Contains(c.Path, "/blobs/") {
				shardWrites.Add(1)
			}
			if n != 1 || c.Op != vfs.OpSync || filepath.Base(c.Path) != "speedtest.tmp" {
				return vfs.Fault{}
			}
			delay, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
			t.Cleanup(cancel)
			return vfs.Fault{Hang: delay.Done()}
		})
	})
	// On a slow machine, each of the six concurrent PUTs of both runs can time out or abandon a
	// drive, and so leave a shard for the orphan sweep.
	maxOrphans := 12
	if slowtest.EnforceLimits() {
		maxOrphans = 0
	}
	waitUntilEmpty := func() {
		servertest.Eventually(t, "drives without shards", func() bool {
			return !slices.ContainsFunc(nodes, func(n *servertest.Server) bool {
				_, metrics := n.Fetch(t, "https://"+n.Address+"/-/metrics")
				_, line, _ := strings.Cut(metrics, "\nholdfast_drive_shards{")
				line, _, _ = strings.Cut(line, "\n")
				shards, err := strconv.Atoi(line[strings.LastIndex(line, " ")+1:])
				return err != nil || shards > maxOrphans
			})
		})
	}
	args := []string{"admin", "speedtest", "--size", "512KiB", "--concurrency", "2"}

	ctx, interrupt := context.WithCancel(t.Context())
	interrupted := make(chan string)
	go func() {
		var errs bytes.Buffer
		run(ctx, slices.Concat(args, []string{"--duration", "1s"}), io.Discard, &errs)
		interrupted <- errs.String()
	}()
	servertest.Eventually(t, "the first PUTs", func() bool { return shardWrites.Load() > 10 })
	interrupt()
	if errs := <-interrupted; !strings.Contains(errs, "interrupted") {
		t.Errorf("the interrupted command printed %q", errs)
	}
	waitUntilEmpty()

	var out string
	servertest.Eventually(t, "the end of the first test", func() bool {
		code, stdout, errs := runAdmin(t, slices.Concat(args[1:], []string{"--duration", "200ms", "--json"})...)
		if out = stdout; code != 0 && !strings.Contains(errs, "another speed test") {
			t.Fatal(errs)
		}
		return code == 0
	})
	var report struct {
		diagnostics.Report
		Bottlenecks []diagnostics.Bottleneck
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}
	if len(report.CPUs) != 3 || len(report.Drives) != 3 || len(report.Links) != 6 || report.Objects.Put == 0 || report.Objects.Get == 0 || strings.Contains(out, `"error"`) {
		t.Errorf("incomplete report: %s", out)
	}
	report.CPUs = nil // on a busy machine, any node can be short of CPU
	if !slices.ContainsFunc(report.Report.Bottlenecks(), func(b diagnostics.Bottleneck) bool { return strings.HasPrefix(b.Subject, "node1:/") }) {
		t.Errorf("the slow drive was not named: %s", out)
	}
	waitUntilEmpty()
	if buckets, err := nodes[0].ListBuckets(t.Context()); err != nil || len(buckets) != 1 {
		t.Errorf("ListBuckets returned %v, %v", buckets, err)
	}
}

// delayedConn delays every write while the flag is set.
type delayedConn struct {
	net.Conn
	delayed *atomic.Bool
}

func (c delayedConn) Write(p []byte) (int, error) {
	if c.delayed.Load() {
		time.Sleep(150 * time.Millisecond) // the latency of a slow link
	}
	return c.Conn.Write(p)
}

// readBundle returns the members of a bundle, with the profiles decompressed.
func readBundle(t *testing.T, path string) map[string]string {
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	members := map[string]string{}
	for _, f := range archive.File {
		r, err := f.Open()
		if err == nil && strings.HasSuffix(f.Name, ".pprof") {
			r, err = gzip.NewReader(r)
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		members[strings.TrimPrefix(f.Name, "holdfast-bundle/")] = string(content)
	}
	return members
}

// useSecrets sends requests with every kind of secret, including requests that fail, and returns the
// secrets by name.
func useSecrets(t *testing.T, r *servertest.Server) map[string]string {
	customerKey, content := "canary-of-the-customer-key-32-by", "canary-of-the-content"
	sseC, _ := encrypt.NewSSEC([]byte(customerKey))
	sseKMS, _ := encrypt.NewSSEKMS("", nil)
	for i, sse := range []encrypt.ServerSide{nil, sseC, sseKMS} {
		for _, repeat := range []int{1, 10_000} { // inline and in shards
			r.Put(t, fmt.Sprint("k", i), bytes.Repeat([]byte(content), repeat), sse)
		}
	}
	r.CheckObject(t, "k1", bytes.Repeat([]byte(content), 10_000), sseC)
	r.SendRequest(t, servertest.Root, "s3", "GET", "/bucket/k0", "", "X-Amz-Server-Side-Encryption-Customer-Key", base64.StdEncoding.EncodeToString([]byte(customerKey)))
	user := r.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"}`))
	r.SendRequest(t, user, "s3", "GET", "/bucket/k0", "")
	r.SendRequest(t, sigv4.Credentials{AccessKey: user.AccessKey, SecretKey: "wrong"}, "s3", "GET", "/bucket/k0", "")

	presigned, err := r.PresignedGetObject(t.Context(), "bucket", "k0", time.Hour, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Fetch(t, presigned.String())
	// A URL that was encoded twice ends up in a name, and a failed admin call logs that name.
	r.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/drives/drain?drive="+url.QueryEscape(presigned.RequestURI()), "")

	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer receiver.Close()
	credentials := filepath.Join(t.TempDir(), "target.env")
	if err := os.WriteFile(credentials, []byte("TOKEN=canary-of-the-target\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := runAdmin(t, "target", "add", "hook", "--kind", "webhook", "--url", receiver.URL+"/canary-of-the-path?t=canary-of-the-query", "--target-credentials", credentials); code != 0 {
		t.Fatal(errs)
	}
	runAdmin(t, "target", "test", "hook")
	receiver.Close()
	runAdmin(t, "target", "test", "hook")
	return map[string]string{
		"SSE-C key": customerKey, "object content": content, "user secret": user.SecretKey, "presigned signature": presigned.Query().Get("X-Amz-Signature"),
		"target token": "canary-of-the-target", "target path": "canary-of-the-path", "target query": "canary-of-the-query",
	}
}

func TestBundleCoversAllNodesAndHoldsNoSecrets(t *testing.T) {
	t.Setenv("CANARY", "canary-of-the-environment")
	transit := httptest.NewServer(http.HandlerFunc(serveFakeTransit))
	defer transit.Close()
	flags := local.VaultFlags{Address: transit.URL, Key: "firm", TokenFile: filepath.Join(t.TempDir(), "token")}
	if err := os.WriteFile(flags.TokenFile, []byte("a-token-of-the-vault"), 0o600); err != nil {
		t.Fatal(err)
	}
	fixtures, nodes := startThreeNodes(t, func(_ int, f *servertest.Fixture) {
		var err error
		if f.Config.Vault, err = flags.Config(); err != nil {
			t.Fatal(err)
		}
		f.Config.MetricsToken = "canary-of-the-metrics"
	})
	canaries := useSecrets(t, nodes[0])
	clusterSecret, _ := base64.StdEncoding.DecodeString(fixtures[0].Config.Secret.Reveal())
	canaries["cluster secret"], canaries["root password"], canaries["Vault token"] = string(clusterSecret), servertest.Root.SecretKey, "a-token-of-the-vault"
	canaries["metrics token"], canaries["environment"] = "canary-of-the-metrics", "canary-of-the-environment"
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(t.TempDir(), "b.zip")
	code, out, errs := runAdmin(t, "bundle", "--file", path, "--cpu-profile", "200ms")
	if code != 0 || !strings.Contains(out, "Missing: node node2: ") || !strings.Contains(out, "with 2 of 3 nodes") {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	members := readBundle(t, path)
	for name, want := range map[string]string{
		"manifest.json": `"error"`, "status.json": "node2", "01-node0/log.txt": "X-Amz-Signature=REDACTED", "02-node1/log.txt": "msg=ready",
		"02-node1/settings.json": `"Name": "node1"`, "02-node1/metrics.txt": "holdfast_build_info", "02-node1/version.json": `"go"`, "02-node1/goroutines.txt": "holdfast/meta/replica",
	} {
		if !strings.Contains(members[name], want) {
			t.Errorf("%s does not contain %s", name, want)
		}
	}
	// The nodes share a process, which can run only one profile at a time.
	if !strings.Contains(members["01-node0/cpu.pprof"]+members["02-node1/cpu.pprof"], "nanoseconds") {
		t.Error("the bundle has no CPU profile")
	}
	for name, content := range members {
		if strings.Contains(content, " [running]:") {
			t.Errorf("%s has stack traces with function arguments", name)
		}
		for what, value := range canaries {
			raw := []byte(value)
			for _, form := range []string{value, base64.RawStdEncoding.EncodeToString(raw), hex.EncodeToString(raw), strings.Trim(fmt.Sprint(raw), "[]")} {
				if strings.Contains(content, form) {
					t.Errorf("%s contains the %s", name, what)
				}
			}
		}
	}
}

func TestSpeedtestFindsSlowNetwork(t *testing.T) {
	var delayed atomic.Bool
	_, nodes := startThreeNodes(t, func(n int, f *servertest.Fixture) {
		if n == 2 {
			f.Config.Sockets.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
				return delayedConn{conn, &delayed}, err
			}
		}
	})
	delayed.Store(true)
	defer delayed.Store(false)
	_, text := nodes[0].SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/speedtest?run=a&step=network&milliseconds=100&size=65536&concurrency=1", "")
	var report diagnostics.Report
	var out strings.Builder
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		t.Fatal(err)
	}
	diagnosticcmd.PrintSpeedtest(display.NewScreen(&out), &report)
	if !strings.Contains(out.String(), "Bottleneck  the network of node node2: ") {
		t.Errorf("the slow node was not named:\n%s", &out)
	}
}
