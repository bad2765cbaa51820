package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/internal/testsupport/ports"
	"holdfast/scripts/faults/load"
)

// server manages a "holdfast dev" process in its own directory.
type server struct {
	dir, binary, address string
	data                 string
	cmd                  *exec.Cmd
	done                 chan struct{}
	http                 *http.Client
	fronts               *load.Fronts          // nil until connect is called
	args                 []string              // additional command-line arguments
	smallLimits          bool                  // see envSmallLimits
	run                  func(*exec.Cmd) error // starts the process; defaults to exec.Cmd.Start
}

// setCondition notifies the load generator of the server's condition.
func (s *server) setCondition(condition load.Condition) {
	if s.fronts != nil {
		s.fronts.SetCondition(s.address, condition)
	}
}

const (
	accessKey = "faults"
	secretKey = "faults-secret-of-the-harness"
	// readyTimeout is how long the server may take to become ready. It is generous because the
	// machine may be busy with other work.
	readyTimeout = 90 * time.Second
)

func newServer(ctx context.Context, dir, binary string) (*server, error) {
	if binary == "" {
		binary = filepath.Join(dir, "holdfast")
		if err := buildServer(ctx, binary); err != nil {
			return nil, err
		}
	}
	// The port stays reserved until this process exits, so that the server can reuse it after a
	// restart.
	address, _, err := ports.Reserve("127.0.0.1")
	if err != nil {
		return nil, err
	}
	return &server{dir: dir, binary: binary, address: address, data: filepath.Join(dir, "data")}, nil
}

// serverEnv returns the environment of a server process.
func serverEnv(smallLimits bool) []string {
	env := append(os.Environ(), "HOLDFAST_ROOT_USER="+accessKey, "HOLDFAST_ROOT_PASSWORD="+secretKey)
	if smallLimits {
		env = append(env, envSmallLimits+"=1")
	}
	return env
}

// start runs the server and waits until it is ready.
func (s *server) start(ctx context.Context) error {
	log, err := os.OpenFile(filepath.Join(s.dir, "holdfast.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	args := append([]string{"dev", "--dir", s.data, "--address", s.address, "--log-level", "info", "--reclaim-after", "2s"}, s.args...)
	s.cmd = exec.Command(s.binary, args...)
	s.cmd.Env = serverEnv(s.smallLimits)
	s.cmd.Stderr = log // discard standard output, whose banner contains an SSE-C key
	run := s.run
	if run == nil {
		run = (*exec.Cmd).Start
	}
	if err := run(s.cmd); err != nil {
		return err
	}
	s.done = make(chan struct{})
	go func() {
		_ = s.cmd.Wait() // the exit status is in ProcessState
		close(s.done)
	}()
	if err := s.waitUntil(ctx, "ready", readyTimeout, func() bool { return s.statusCode("/-/ready") == http.StatusOK }); err != nil {
		return err
	}
	s.setCondition(load.Healthy)
	return nil
}

// waitUntil polls until cond returns true. It fails if the server exits or the timeout expires. The
// state argument describes the condition in error messages.
func (s *server) waitUntil(ctx context.Context, state string, timeout time.Duration, cond func() bool) error {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.done:
			return fmt.Errorf("the server exited (%s) before reaching state \"%s\"", s.cmd.ProcessState, state)
		case <-deadline.C:
			return fmt.Errorf("the server did not reach state \"%s\" within %s", state, timeout)
		case <-tick.C:
		}
	}
	return nil
}

func (s *server) rootCAs() (*x509.CertPool, error) {
	pem, err := os.ReadFile(filepath.Join(s.data, "certs", "ca.pem"))
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, errors.New("no certificate found in ca.pem")
	}
	return pool, nil
}

// client returns an HTTP client that trusts the server's CA. It fails until the server has written
// the CA certificate.
func (s *server) client() (*http.Client, error) {
	if s.http != nil {
		return s.http, nil
	}
	pool, err := s.rootCAs()
	if err != nil {
		return nil, err
	}
	s.http = &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: pool}, MaxIdleConnsPerHost: 64, DisableCompression: true}}
	return s.http, nil
}

func (s *server) fetch(path string) (int, []byte) {
	c, err := s.client()
	if err != nil {
		return 0, nil
	}
	resp, err := c.Get("https://" + s.address + path)
	if err != nil {
		return 0, nil
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 16<<20))
	if err != nil {
		return 0, nil
	}
	return resp.StatusCode, body
}

func (s *server) statusCode(path string) int {
	code, _ := s.fetch(path)
	return code
}

// metric returns the sum of a metric over all of its labels, or -1 if the server does not export
// it.
func (s *server) metric(name string) float64 {
	_, body := s.fetch("/-/metrics")
	sum, found := 0.0, false
	for sc := bufio.NewScanner(bytes.NewReader(body)); sc.Scan(); {
		rest, ok := strings.CutPrefix(sc.Text(), name)
		if !ok || (rest[0] != ' ' && rest[0] != '{') {
			continue
		}
		v, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
		if err == nil {
			sum, found = sum+v, true
		}
	}
	if !found {
		return -1
	}
	return sum
}

// waitFullRedundancy waits until the server reports full redundancy.
func (s *server) waitFullRedundancy(ctx context.Context) error {
	return s.waitUntil(ctx, "at full redundancy", 3*time.Minute, func() bool { return s.metric("holdfast_full_redundancy") == 1 })
}

// kill sends SIGKILL and waits for the server to exit.
func (s *server) kill() { s.signalAndWait(syscall.SIGKILL) }

// stop shuts the server down gracefully and returns an error unless it exits cleanly.
func (s *server) stop() error {
	s.signalAndWait(syscall.SIGTERM)
	if s.cmd.ProcessState.ExitCode() != 0 {
		return fmt.Errorf("the server did not stop cleanly: %s", s.cmd.ProcessState)
	}
	return nil
}

func (s *server) signalAndWait(sig syscall.Signal) {
	if s.cmd == nil || s.cmd.Process == nil {
		return
	}
	s.setCondition(load.Unresponsive)
	_ = s.cmd.Process.Signal(sig) // the process may have exited already
	<-s.done
	if s.http != nil {
		s.http.CloseIdleConnections()
	}
}

func (s *server) drivePath(n int) string { return filepath.Join(s.data, fmt.Sprintf("drive%d", n)) }

func tailFile(path string, maxBytes int) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(b[max(0, len(b)-maxBytes):])
}
