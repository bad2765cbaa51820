package set

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"holdfast/internal/testsupport/ports"
	"holdfast/internal/wait"
)

// logTailBytes is the length of the end of each log that an error includes.
const logTailBytes = 4000

// Deployment runs the nodes of a set as processes.
//
// Its methods do not return errors. The first failure cancels the context that they receive, so
// that all later calls return immediately.
type Deployment struct {
	Set *Set
	Dir string // directory in which the set is unpacked

	binary    string
	cancel    context.CancelCauseFunc
	addresses map[string]string
	running   map[int]*exec.Cmd // by index in Set.Nodes
	cleanups  []func()
}

// Deploy calls steps with a deployment whose nodes have not started yet. It then stops all nodes, and
// returns the first failure together with the logs.
func (s *Set) Deploy(ctx context.Context, binary, dir string, steps func(context.Context, *Deployment)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d := &Deployment{Set: s, Dir: dir, binary: binary, cancel: cancel, addresses: map[string]string{}, running: map[int]*exec.Cmd{}}
	steps(ctx, d)
	d.Stop(syscall.SIGTERM)
	for _, cleanup := range slices.Backward(d.cleanups) {
		cleanup()
	}
	err := context.Cause(ctx)
	if err == nil {
		return nil
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, path := range logs {
		text, _ := os.ReadFile(path)
		err = fmt.Errorf("%w\n--- %s\n%s", err, filepath.Base(path), text[max(0, len(text)-logTailBytes):])
	}
	return err
}

// Fail fails the deployment, unless err is nil.
func (d *Deployment) Fail(err error) {
	if err != nil {
		d.cancel(err)
	}
}

// address returns the loopback address with the given name, and reserves it on the first call.
func (d *Deployment) address(name string) string {
	if d.addresses[name] == "" {
		address, release, err := ports.Reserve("127.0.0.1")
		if d.Fail(err); err == nil {
			d.addresses[name], d.cleanups = address, append(d.cleanups, release)
		}
	}
	return d.addresses[name]
}

// endpoint returns the S3 address of the first running node.
func (d *Deployment) endpoint() string {
	first := len(d.Set.Nodes) - 1
	for n := range d.running {
		first = min(first, n)
	}
	return d.address(d.Set.NodeDir(first))
}

// Client returns a client for the first running node.
func (d *Deployment) Client() *Client {
	c := d.Set.Client(d.endpoint())
	d.cleanups = append(d.cleanups, c.Close)
	return c
}

// CAFile returns the path of the CA certificate.
func (d *Deployment) CAFile() string {
	return filepath.Join(d.Dir, d.Set.NodeDir(0), "certs", "ca.pem")
}

// Start starts the nodes that are not running, and waits until all are ready. If the set has no CA
// yet, the nodes form a new cluster.
func (d *Deployment) Start(ctx context.Context) {
	d.launch(ctx)
	if len(d.Set.Nodes) < len(d.Set.Abandoned) { // a degraded node serves long before it reports ready
		c := d.Client()
		d.retry(ctx, func() error { return responseError(c.Do(ctx, Request{As: Root, Method: "GET", Target: "/"})) })
		return
	}
	for n := range d.Set.Nodes {
		d.awaitReady(ctx, n)
	}
	if d.Set.CA == "" {
		ca, err := os.ReadFile(d.CAFile())
		d.Fail(err)
		d.Set.CA = string(ca)
	}
}

// Restart stops all nodes cleanly, and starts them again.
func (d *Deployment) Restart(ctx context.Context) {
	d.Stop(syscall.SIGTERM)
	d.Start(ctx)
}

// launch is like Start, but does not wait.
func (d *Deployment) launch(ctx context.Context) {
	for n := range d.Set.Nodes {
		if d.running[n] != nil {
			continue
		}
		cmd := d.command(ctx, d.serverArgs(n)...)
		if d.Set.Scenario == MinIO {
			cmd.Args = append(cmd.Args, "--minio-compatible", "--certs-dir", filepath.Dir(d.CAFile()))
			cmd.Env = d.minioEnvironment()
		}
		if d.startProcess(cmd, d.Set.NodeDir(n)) {
			d.running[n] = cmd
		}
	}
}

// startProcess starts cmd with its errors appended to the named log, and reports whether it runs.
func (d *Deployment) startProcess(cmd *exec.Cmd, name string) bool {
	log, err := os.OpenFile(filepath.Join(d.Dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		defer log.Close()
		cmd.Stderr = log
		err = cmd.Start()
	}
	d.Fail(err)
	return err == nil
}

// Stop stops the given nodes, or all nodes if none are given.
func (d *Deployment) Stop(signal syscall.Signal, nodes ...int) {
	var stopping []*exec.Cmd
	for n, cmd := range d.running {
		if len(nodes) == 0 || slices.Contains(nodes, n) {
			d.Fail(cmd.Process.Signal(signal))
			stopping = append(stopping, cmd)
			delete(d.running, n)
		}
	}
	for _, cmd := range stopping {
		if err := cmd.Wait(); err != nil && signal != syscall.SIGKILL {
			d.Fail(fmt.Errorf("a node did not stop cleanly: %w", err))
		}
	}
}

func (d *Deployment) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.binary, args...)
	cmd.Env = []string{"HOLDFAST_ROOT_USER=" + RootUser, "HOLDFAST_ROOT_PASSWORD=" + RootPassword}
	return cmd
}

// admin runs "holdfast admin" against the first running node.
func (d *Deployment) admin(ctx context.Context, args ...string) error {
	args = slices.Concat([]string{"admin"}, args, []string{"--endpoint", "https://" + d.endpoint(), "--ca", d.CAFile()})
	if out, err := d.command(ctx, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%q: %w: %s", args, err, out)
	}
	return nil
}

func (d *Deployment) serverArgs(n int) []string {
	s, name := d.Set, d.Set.NodeDir(n)
	args := []string{
		"server", "--cluster-secret-file", filepath.Join(d.Dir, SecretName), "--address", d.address(name), "--log-level", "warn", "--scrub-interval", "0",
		"--node-name", name,
	}
	if s.AuditLines != nil {
		args = append(args, "--audit-log", filepath.Join(d.Dir, s.AuditDir(n)))
	}
	for _, drive := range s.Nodes[n] {
		flag := "--data"
		if slices.Contains(s.MetadataDrives, drive) {
			flag = "--metadata"
		}
		args = append(args, flag, filepath.Join(d.Dir, drive))
	}
	if len(s.Nodes)+len(s.Abandoned) == 1 {
		return args
	}
	args = append(args, "--peer-address", d.address(name+" peer"), "--gossip-address", d.address(name+" gossip"))
	for other := range s.Nodes {
		args = append(args, "--join", d.address(s.NodeDir(other)+" peer"))
	}
	if s.CA == "" {
		args = append(args, "--expect", strconv.Itoa(len(s.Nodes)), "--scheme", "1+2")
	}
	return args
}

func (d *Deployment) awaitReady(ctx context.Context, n int) {
	c := d.Set.Client(d.address(d.Set.NodeDir(n)))
	defer c.Close()
	d.retry(ctx, func() error {
		q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address+"/-/ready", nil)
		if err == nil {
			err = responseError(c.roundTrip(q))
		}
		if err != nil {
			return fmt.Errorf("%s is not ready: %w", d.Set.NodeDir(n), err)
		}
		return nil
	})
}

// retry repeats fn until it succeeds, and fails the deployment after awaitTimeout.
func (d *Deployment) retry(ctx context.Context, fn func() error) {
	for deadline := time.Now().Add(awaitTimeout); ctx.Err() == nil; {
		if err := fn(); err == nil || time.Now().After(deadline) || wait.Sleep(ctx, awaitInterval) != nil {
			d.Fail(err)
			return
		}
	}
}
