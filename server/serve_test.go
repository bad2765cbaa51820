package server_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/api/admin"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

func customerKey(t *testing.T) encrypt.ServerSide {
	t.Helper()
	k, err := encrypt.NewSSEC(servertest.Payload(32))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// TestRestartPreservesData also checks that a drive that was wiped between starts is rebuilt.
func TestRestartPreservesData(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 2})
	key, small, large := customerKey(t), servertest.Payload(1000), servertest.Payload(1_000_000)
	first := f.Start(t)
	if err := first.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	first.Put(t, "small", small, key)
	first.Put(t, "large", large, key)
	first.Put(t, "plain", large, nil)
	if err := first.Stop(); err != nil {
		t.Fatalf("stop: %v", err)
	}
	second := f.Start(t)
	if second.Scheme != f.Config.Scheme || second.Drives != 4 {
		t.Errorf("second start: %d drives, scheme %s", second.Drives, second.Scheme)
	}
	second.CheckObject(t, "small", small, key)
	second.CheckObject(t, "large", large, key)
	if err := second.Stop(); err != nil {
		t.Fatalf("stop: %v", err)
	}
	if err := os.RemoveAll(f.Config.Data[2]); err != nil {
		t.Fatal(err)
	}
	third := f.Start(t)
	third.CheckObject(t, "large", large, key)
	third.CheckObject(t, "plain", large, nil)
	third.WaitFullRedundancy(t)
	if _, text := third.Fetch(t, "https://"+third.Address+"/-/metrics"); !strings.Contains(text, "\nholdfast_repair_rebuilt_shards_total 2\n") {
		t.Error("the two shards of the wiped drive were not rebuilt")
	}
}

// Load balancers poll every few seconds, so the server must keep serving for a while after it
// reports that it is stopping.
func TestShutdownReportsNotReadyFirst(t *testing.T) {
	t.Parallel()
	for delay := time.Second; !checkServesDuringShutdownDelay(t, delay); delay *= 4 { // a busy machine needs a longer delay
		if delay > 10*time.Second {
			t.Fatal("the server never reported that it is stopping")
		}
	}
}

// checkServesDuringShutdownDelay stops a server and sends a request as soon as /-/ready reports the
// shutdown. It returns false if the delay expired before the check could finish.
func checkServesDuringShutdownDelay(t *testing.T, delay time.Duration) bool {
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.ShutdownDelay = delay
	r := f.Start(t)
	ended, began := make(chan error, 1), time.Now()
	go func() { ended <- r.Stop() }()
	for stopping := false; !stopping; time.Sleep(10 * time.Millisecond) {
		resp, err := r.HTTP.Get("https://" + r.Address + "/-/ready")
		if err == nil {
			text, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			stopping = resp.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(text), "stopping")
		}
		if !stopping && time.Since(began) > delay {
			<-ended
			return false
		}
	}
	err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{})
	if err != nil && time.Since(began) > delay {
		<-ended
		return false
	}
	if err != nil {
		t.Errorf("a request during the shutdown delay failed: %v", err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	return true
}

func TestHTTPAndHTTPSShareThePort(t *testing.T) {
	t.Parallel()
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	for _, url := range []string{"http://", "https://"} {
		if code, body := r.Fetch(t, url+r.Address+"/-/live"); code != 200 {
			t.Errorf("%s live: %d %s", url, code, body)
		}
		if code, body := r.Fetch(t, url+r.Address+"/-/ready"); code != 200 || body != "{\"ready\":true}\n" {
			t.Errorf("%s ready: %d %s", url, code, body)
		}
		if code, _ := r.Fetch(t, url+r.Address+"/-/metrics"); code != 200 {
			t.Errorf("%s metrics: %d", url, code)
		}
		if code, _ := r.Fetch(t, url+r.Address+"/"); code != 403 {
			t.Errorf("%s without credentials: %d", url, code)
		}
	}
	if code, _ := r.Fetch(t, "https://"+r.Address+"/-/admin/v1/status"); code != 403 {
		t.Errorf("admin without credentials: %d", code)
	}
}

// With the wrong secret, the cluster would start without its accounts and master keys.
func TestWrongClusterSecretIsRejected(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	ours := f.Config
	f.Config.Secret, f.Config.CertsDir = servertest.New(t, 1, erasure.Scheme{}).Config.Secret, filepath.Join(f.Dir, "other-certs")
	f.CheckStartFails(t, "cluster secret mismatch")
	f.Config = ours
	f.Start(t)
}

// Unmounted drives appear as empty directories, which must not be mistaken for a first start.
func TestUnmountedDrivesDoNotCreateNewCluster(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	for _, d := range f.Config.Data {
		if err := errors.Join(os.Rename(d, d+".unmounted"), os.Mkdir(d, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	f.CheckStartFails(t, "mount the drives")
	file := filepath.Join(f.Config.CertsDir, server.ClusterFile)
	if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil {
		t.Fatal(err)
	}
	f.CheckStartFails(t, "mount the drives") // even if the cluster file is unreadable
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	f.Start(t)
}

// After a power failure, all nodes may start before their drives are mounted.
func TestNodeWithEmptyDrivesDoesNotFormNewCluster(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Network = server.Network{Expect: 1, Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0", Advertise: "127.0.0.1"}
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.RemoveAll(f.Config.Data[0]), os.Mkdir(f.Config.Data[0], 0o700)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // forming a single-node cluster takes two seconds
	defer cancel()
	if err := server.Run(ctx, f.Config, func(server.Ready) error { return errors.New("the node formed a new cluster") }); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if err := os.Remove(filepath.Join(f.Config.CertsDir, server.ClusterFile)); err != nil {
		t.Fatal(err)
	}
	f.Start(t)
}

// The server must start without the unmounted drive and leave its directory untouched.
func TestUnmountedDriveIsNotReformatted(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 1, M: 2})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	away := f.Config.Data[1]
	if text, err := os.ReadFile(filepath.Join(f.Config.CertsDir, server.ClusterFile)); err != nil || !regexp.MustCompile(`^[0-9a-f]{32}\n`).Match(text) {
		t.Fatalf("after the first start: %q, %v", text, err)
	}
	file, err := os.OpenFile(filepath.Join(f.Config.CertsDir, server.ClusterFile), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteString(away + "\n"); err != nil { // pretend that it was a mount point
		t.Fatal(err)
	}
	file.Close()
	if err := errors.Join(os.Rename(away, away+".unmounted"), os.Mkdir(away, 0o700)); err != nil {
		t.Fatal(err)
	}
	r := f.Start(t)
	if r.Drives != 2 {
		t.Errorf("it runs with %d drives", r.Drives)
	}
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}
	if names, err := os.ReadDir(away); err != nil || len(names) > 0 {
		t.Errorf("the mount point now contains %v (%v)", names, err)
	}
	if err := errors.Join(os.Remove(away), os.Rename(away+".unmounted", away)); err != nil {
		t.Fatal(err)
	}
	if r := f.Start(t); r.Drives != 3 {
		t.Errorf("mounted again, %d drives are in use", r.Drives)
	}
	if !server.IsMountPoint("/proc") || server.IsMountPoint(away) {
		t.Error("mount points are not distinguished from ordinary directories")
	}
}

// A standalone server starts as long as a majority of its drives is present.
func TestStandaloneStartsWithMajorityOfDrives(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 1, M: 2})
	first := f.Start(t)
	if err := first.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	first.Put(t, "key", servertest.Payload(1000), nil)
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	f.Config.Data = f.Config.Data[:2]
	for _, f.Config.Scheme = range []erasure.Scheme{{}, {K: 1, M: 2}} {
		if err := f.Start(t).Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMismatchedDrivesAreRejected(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 1, M: 2})
	r := f.Start(t)
	f.CheckStartFails(t, "another process")
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}

	other := servertest.New(t, 1, erasure.Scheme{})
	if err := other.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	mixed := *f
	mixed.Config.Data = []string{f.Config.Data[0], f.Config.Data[1], other.Config.Data[0]}
	mixed.CheckStartFails(t, "belongs to cluster")

	scheme := *f
	scheme.Config.Scheme = erasure.Scheme{K: 2, M: 1}
	scheme.CheckStartFails(t, "the cluster has scheme 1+2")
}

func TestShutdownDrainsInFlightRequests(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	url, err := r.PresignedPutObject(t.Context(), "bucket", "slow", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	body, feed := io.Pipe()
	put := make(chan error, 1)
	go func() { put <- putWithExpectContinue(r, url.String(), body, 100_000) }()
	data := servertest.Payload(100_000)
	if _, err := feed.Write(data[:50_000]); err != nil { // blocks until the server sends 100 Continue
		t.Fatal(err)
	}
	stopped := make(chan error, 1)
	go func() { stopped <- r.Stop() }()
	waitForPortClosed(t, r.Address) // draining has started
	if _, err := feed.Write(data[50_000:]); err != nil {
		t.Fatal(err)
	}
	feed.Close()
	if err := <-put; err != nil {
		t.Errorf("the in-flight request failed: %v", err)
	}
	if err := <-stopped; err != nil {
		t.Errorf("stop: %v", err)
	}
	f.Start(t).CheckObject(t, "slow", data, nil)
}

// putWithExpectContinue uploads body, but starts sending it only after the server responds with 100
// Continue.
func putWithExpectContinue(r *servertest.Server, url string, body io.Reader, length int64) error {
	transport := r.HTTP.Transport.(*http.Transport).Clone()
	transport.ExpectContinueTimeout = servertest.Timeout
	defer transport.CloseIdleConnections()
	req, err := http.NewRequest(http.MethodPut, url, body)
	if err != nil {
		return err
	}
	req.ContentLength = length
	req.Header.Set("Expect", "100-continue")
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		message, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
		return errors.Join(errors.New(resp.Status+": "+string(message)), err)
	}
	return nil
}

// waitForPortClosed waits until the server stops accepting connections.
func waitForPortClosed(t *testing.T, address string) {
	t.Helper()
	for end := time.Now().Add(servertest.Timeout); ; time.Sleep(10 * time.Millisecond) {
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + address + "/-/live")
		if err != nil {
			return
		}
		resp.Body.Close()
		if time.Now().After(end) {
			t.Fatal("the server is still accepting connections")
		}
	}
}

// A front node starts without drives, so an added drive would go missing at every restart.
func TestFrontNodeRejectsAddDrive(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Network = server.Network{Expect: 1, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
	f.Start(t)
	front := &servertest.Fixture{Dir: t.TempDir(), Config: f.Config}
	front.Config.Data, front.Config.CertsDir = nil, filepath.Join(front.Dir, "certs")
	front.Config.Network = server.Network{Join: []string{f.Config.Network.Peer}, Peer: front.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1"}
	path := filepath.Join(front.Dir, "added")
	status, text := front.Start(t).SendRequest(t, servertest.Root, "s3", "POST", admin.Prefix+"drives/add?path="+url.QueryEscape(path), "")
	if status != http.StatusNotImplemented || !strings.Contains(text, "front") {
		t.Errorf("%d %s", status, text)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
}
