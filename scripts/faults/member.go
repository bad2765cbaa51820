package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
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

	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
)

// degradedField is the field of the readiness response that lists cluster-wide problems.
const degradedField = "degraded"

// A member is a cluster node that runs on its own network host, with or without drives.
type member struct {
	baseline     usageBaseline
	fleet        *fleet
	host         *netns.Host
	dir          string
	binary       string // if empty, the fleet's binary is used
	drives       []string
	metadata     string       // directory of the metadata drive, if any
	disks        []*disk.Disk // one per drive; empty without --disks
	front        *load.Front
	cmd          *exec.Cmd
	done         chan struct{} // closed when the process has exited
	exitExpected bool          // the process was killed or stopped on purpose
	logStart     int64         // offset of the current process's output in the log
}

const (
	s3Port = "9000"
	// startTimeout is how long a node may take to start. It is generous because the machine may be
	// busy with other work.
	startTimeout = 90 * time.Second
	// stopTimeout is how long a node may take to shut down. It is longer than the node's own
	// timeout for finishing in-flight requests.
	stopTimeout = 60 * time.Second
	// reclaimAfter is how long the nodes keep shards that are no longer referenced.
	reclaimAfter = 5 * time.Second
)

func (m *member) address() string { return m.host.IP + ":" + s3Port }

// launch starts the process without waiting for it to become ready.
func (m *member) launch() error {
	log, err := os.OpenFile(m.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	if m.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
		return err
	}
	args := []string{
		"server", "--address", m.address(), "--peer-address", m.host.IP + ":9001", "--gossip-address", m.host.IP + ":9002",
		"--advertise", m.host.IP, "--node-name", m.host.Name, "--cluster-secret-file", m.fleet.secretFile, "--metrics-token-file", m.fleet.tokenFile,
		"--certs-dir", filepath.Join(m.dir, "certs"),
		"--repair-after", m.fleet.repairAfter.String(), "--reclaim-after", reclaimAfter.String(), "--drain-timeout", "15s", "--log-format", "json", "--log-level", "detail",
	}
	if len(m.fleet.seeds) > 0 { // otherwise the node is a standalone server
		args = append(args, "--join", strings.Join(m.fleet.seeds, ","))
	}
	if m.fleet.expect > 0 && len(m.drives) > 0 {
		args = append(args, "--expect", strconv.Itoa(m.fleet.expect))
	}
	for _, d := range m.drives {
		args = append(args, "--data", d)
	}
	if m.metadata != "" {
		args = append(args, "--metadata", m.metadata)
	}
	m.cmd = m.host.Command(cmp.Or(m.binary, m.fleet.binary), args...)
	m.cmd.Env = serverEnv(m.fleet.smallLimits)
	m.cmd.Stdout, m.cmd.Stderr = log, log
	// Use a separate process group so that Ctrl-C does not reach the node. The harness stops the
	// node itself.
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := m.cmd.Start(); err != nil {
		return err
	}
	cmd, done := m.cmd, make(chan struct{})
	m.done, m.exitExpected = done, false
	go func() {
		_ = cmd.Wait() // the exit status is in ProcessState
		close(done)
	}()
	return nil
}

func (m *member) logPath() string { return filepath.Join(m.fleet.dir, m.host.Name+".log") }

// start starts the process and waits until it accepts requests.
func (m *member) start(ctx context.Context) error {
	if err := m.launch(); err != nil {
		return err
	}
	return m.waitReady(ctx)
}

// waitReady waits until the node accepts requests and then marks it as healthy for the load
// generator.
func (m *member) waitReady(ctx context.Context) error {
	err := m.waitUntil(ctx, "ready", startTimeout, func() bool {
		code, body := m.fetch("/-/ready")
		return code == http.StatusOK && !bytes.Contains(body, []byte(degradedField))
	})
	if err == nil {
		m.setCondition(load.Healthy)
	}
	return err
}

// setCondition notifies the load generator of the node's condition.
func (m *member) setCondition(condition load.Condition) {
	m.fleet.fronts.SetCondition(m.host.Name, condition)
}

// waitUntil polls until cond returns true. It fails if the process exits or the timeout expires.
// The state argument describes the condition in error messages.
func (m *member) waitUntil(ctx context.Context, state string, timeout time.Duration, cond func() bool) error {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.done:
			return fmt.Errorf("%s exited (%s) before reaching state \"%s\":\n%s", m.host.Name, m.cmd.ProcessState, state, tailFile(m.logPath(), 1500))
		case <-deadline.C:
			_, body := m.fetch("/-/ready")
			return fmt.Errorf("%s did not reach state \"%s\" within %s: %s", m.host.Name, state, timeout, bytes.TrimSpace(body))
		case <-tick.C:
		}
	}
	return nil
}

// fetchTimeout is the timeout for one health or metrics request to a node.
const fetchTimeout = 30 * time.Second

// fetch sends a GET request for a non-S3 path and returns the status code and body. The code is 0
// if the request failed.
func (m *member) fetch(path string) (int, []byte) {
	c := m.front.HTTPClient()
	c.Timeout = fetchTimeout
	req, err := http.NewRequest(http.MethodGet, "https://"+m.address()+path, http.NoBody)
	if err != nil {
		return 0, nil
	}
	req.Header.Set("Authorization", "Bearer "+m.fleet.token)
	resp, err := c.Do(req)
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

// sumMetric returns the sum of a metric over all of its labels, or -1 if body does not contain it.
func sumMetric(body []byte, name string) float64 {
	sum, found := 0.0, false
	for sc := bufio.NewScanner(bytes.NewReader(body)); sc.Scan(); {
		rest, ok := strings.CutPrefix(sc.Text(), name)
		if !ok || rest == "" || (rest[0] != ' ' && rest[0] != '{') {
			continue
		}
		if v, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64); err == nil {
			sum, found = sum+v, true
		}
	}
	if !found {
		return -1
	}
	return sum
}

// isRunning reports whether the process has been started and has not exited.
func (m *member) isRunning() bool {
	if m.done == nil {
		return false
	}
	select {
	case <-m.done:
		return false
	default:
		return true
	}
}

// checkCrash returns an error with the crash output if the process has exited unexpectedly. Each
// crash is reported only once.
func (m *member) checkCrash() error {
	if m.done == nil || m.exitExpected || m.isRunning() {
		return nil
	}
	m.exitExpected = true
	return fmt.Errorf("%s exited unexpectedly (%s):\n%s", m.host.Name, m.cmd.ProcessState, crashOutput(m.logPath()))
}

// crashOutput returns the last panic or fatal error in a log file, or the end of the file if there
// is none.
func crashOutput(path string) string {
	const most = 3000
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	at := max(bytes.LastIndex(text, []byte("\npanic: ")), bytes.LastIndex(text, []byte("\nfatal error: ")))
	if at < 0 {
		return tailFile(path, most)
	}
	return string(text[at+1 : min(len(text), at+most)])
}

// kill sends SIGKILL and waits for the process to exit.
func (m *member) kill() {
	m.exitExpected = true
	m.setCondition(load.Unresponsive)
	m.signal(syscall.SIGKILL)
	if m.done != nil {
		<-m.done
	}
}

// pause suspends the process with SIGSTOP. Its sockets stay open.
func (m *member) pause() {
	m.setCondition(load.Unresponsive)
	m.signal(syscall.SIGSTOP)
}

func (m *member) resume() { m.signal(syscall.SIGCONT) }

func (m *member) signal(s syscall.Signal) {
	if m.isRunning() {
		_ = m.cmd.Process.Signal(s) // the process may be exiting
	}
}

// stop shuts the process down gracefully and returns an error unless it exits cleanly.
func (m *member) stop() error {
	if !m.isRunning() {
		return m.checkCrash()
	}
	m.exitExpected = true
	m.setCondition(load.Stopping)
	m.signal(syscall.SIGTERM)
	limit := time.NewTimer(stopTimeout)
	defer limit.Stop()
	select {
	case <-m.done:
	case <-limit.C:
		m.kill()
		return fmt.Errorf("%s did not stop within %s", m.host.Name, stopTimeout)
	}
	m.setCondition(load.Absent)
	if code := m.cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("%s did not stop cleanly: %s:\n%s", m.host.Name, m.cmd.ProcessState, tailFile(m.logPath(), 1500))
	}
	return nil
}

// wipe deletes the node's drives and certificates.
func (m *member) wipe() error {
	var errs []error
	for _, d := range m.drives {
		errs = append(errs, removeAllWithRetry(d))
	}
	return errors.Join(append(errs, os.RemoveAll(filepath.Join(m.dir, "certs")))...)
}

// cpuTime returns the user and system CPU time that the process has used.
func (m *member) cpuTime() time.Duration {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	const ticksPerSecond = 100 // USER_HZ, the same on every Linux that Go runs on
	return time.Duration(user+system) * time.Second / ticksPerSecond
}
