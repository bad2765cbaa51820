// Package solo runs a single `holdfast dev` server for benchmarks.
package solo

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// User and Password are the root credentials.
	User, Password = "bench", "bench-secret-of-the-harness"
	readyTimeout   = 10 * time.Minute
	stopTimeout    = 5 * time.Minute
	readyPoll      = 20 * time.Millisecond
	// tick is the time unit of /proc/PID/stat on every Linux platform that Go supports.
	tick = 10 * time.Millisecond
)

// Server is a holdfast process.
type Server struct {
	Binary, Dir string
	Env         []string     // additional environment variables
	Client      *minio.Core  // authenticated as root; replaced by each Start
	HTTP        *http.Client // for unsigned requests
	cmd         *exec.Cmd
}

// Start starts the server and returns the time it took to become ready. Dir must exist.
func (s *Server) Start(ctx context.Context) (time.Duration, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		return 0, err
	}
	log, err := os.OpenFile(filepath.Join(s.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	s.cmd = exec.Command(s.Binary, "dev", "--dir", filepath.Join(s.Dir, "data"), "--address", address)
	s.cmd.Env = append(os.Environ(), "HOLDFAST_ROOT_USER="+User, "HOLDFAST_ROOT_PASSWORD="+Password)
	s.cmd.Env = append(s.cmd.Env, s.Env...)
	s.cmd.Stderr = log // Stdout is discarded, because the banner contains an SSE-C key.
	begin := time.Now()
	if err := s.cmd.Start(); err != nil {
		return 0, err
	}
	for time.Since(begin) < readyTimeout && ctx.Err() == nil {
		if s.isReady(ctx, address) {
			return time.Since(begin), nil
		}
		time.Sleep(readyPoll)
	}
	s.Stop()
	return 0, errors.New("the server did not become ready")
}

func (s *Server) isReady(ctx context.Context, address string) bool {
	ca, err := os.ReadFile(s.CAFile())
	if err != nil {
		return false
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13}, MaxIdleConnsPerHost: 256}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/-/ready", nil)
	if err != nil {
		return false
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return false
	}
	if res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		return false
	}
	s.HTTP = &http.Client{Transport: transport}
	s.Client, err = minio.NewCore(address, &minio.Options{Creds: credentials.NewStaticV4(User, Password, ""), Secure: true, Transport: transport, Region: "us-east-1"})
	return err == nil
}

// Stop shuts the server down with SIGTERM, and kills it if it has not exited after stopTimeout.
func (s *Server) Stop() {
	if s.cmd == nil || s.cmd.Process == nil {
		return
	}
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	kill := time.AfterFunc(stopTimeout, func() { _ = s.cmd.Process.Kill() })
	defer kill.Stop()
	_ = s.cmd.Wait() // Shutdown errors are in the server's log.
	s.cmd = nil
}

// Kill sends SIGKILL to the server to simulate a crash.
func (s *Server) Kill() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait() // always reports the kill signal
	s.cmd = nil
}

// Memory returns the server's anonymous resident memory in bytes, which excludes mapped files.
func (s *Server) Memory() int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), "\nRssAnon:")
	var kib int64
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return 0
	}
	return kib << 10
}

// Admin runs `holdfast admin` with args and returns its standard output.
func (s *Server) Admin(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, s.Binary, append([]string{"admin"}, args...)...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ROOT_USER="+User, "HOLDFAST_ROOT_PASSWORD="+Password, "HOLDFAST_ENDPOINT="+s.Client.EndpointURL().String(), "HOLDFAST_CA="+s.CAFile())
	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("holdfast admin %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(failed.Stderr))
	}
	return out, err
}

// CPU returns the user and system time that the server has used since it started.
func (s *Server) CPU() time.Duration {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(fields) < 13 {
		return 0
	}
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * tick
}

// CAFile returns the path of the CA certificate that clients must trust.
func (s *Server) CAFile() string { return filepath.Join(s.Dir, "data", "certs", "ca.pem") }
