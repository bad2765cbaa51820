package main

import (
	"context"
	"errors"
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
	"holdfast/scripts/stored/set"
)

// readyTimeout is the maximum time to wait for a server to become ready.
const readyTimeout = time.Minute

func createSecretFile(ctx context.Context, binary, path string) error {
	out, err := exec.CommandContext(ctx, binary, "secret", "new", "--file", path).CombinedOutput()
	if err != nil {
		return fmt.Errorf("secret new: %w: %s", err, out)
	}
	return nil
}

// withServers starts a process for each node of the data set and calls fn with a client for the
// first node. It then stops the nodes with stopSignal. If the set has no CA yet, the nodes form a
// new cluster.
func withServers(ctx context.Context, binary, dir string, s *set.Set, stopSignal syscall.Signal, fn func(*set.Client) error) (err error) {
	var addresses []string
	for range 3 * len(s.Nodes) {
		address, release, err := ports.Reserve("127.0.0.1")
		if err != nil {
			return err
		}
		defer release()
		addresses = append(addresses, address)
	}
	var running []*exec.Cmd
	fresh := s.CA == ""
	defer func() {
		for _, cmd := range running {
			err = errors.Join(err, cmd.Process.Signal(stopSignal))
		}
		for _, cmd := range running {
			if failed := cmd.Wait(); stopSignal != syscall.SIGKILL {
				err = errors.Join(err, failed)
			}
		}
	}()
	for n := range s.Nodes {
		cmd := exec.Command(binary, serverArgs(dir, s, n, addresses, fresh)...)
		cmd.Env = []string{"HOLDFAST_ROOT_USER=" + set.RootUser, "HOLDFAST_ROOT_PASSWORD=" + set.RootPassword}
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			return err
		}
		running = append(running, cmd)
	}
	for n := range s.Nodes {
		if err := waitReady(ctx, addresses[3*n]); err != nil {
			return err
		}
	}
	if fresh {
		ca, err := os.ReadFile(filepath.Join(dir, s.NodeDir(0), "certs", "ca.pem"))
		if err != nil {
			return err
		}
		s.CA = string(ca)
	}
	c := s.Client(addresses[0])
	defer c.Close()
	return fn(c)
}

// serverArgs returns the command-line arguments for node n. addresses holds three entries per node.
// If newCluster is set, the nodes form a new cluster.
func serverArgs(dir string, s *set.Set, n int, addresses []string, newCluster bool) []string {
	args := []string{
		"server", "--cluster-secret-file", filepath.Join(dir, set.SecretName), "--address", addresses[3*n], "--log-level", "warn", "--scrub-interval", "0",
		"--node-name", s.NodeDir(n),
	}
	if s.AuditLines != nil {
		args = append(args, "--audit-log", filepath.Join(dir, s.AuditDir(n)))
	}
	for _, d := range s.Nodes[n] {
		flag := "--data"
		if slices.Contains(s.MetadataDrives, d) {
			flag = "--metadata"
		}
		args = append(args, flag, filepath.Join(dir, d))
	}
	if len(s.Nodes) == 1 {
		return args
	}
	args = append(args, "--peer-address", addresses[3*n+1], "--gossip-address", addresses[3*n+2])
	for other := range s.Nodes {
		args = append(args, "--join", addresses[3*other+1])
	}
	if newCluster {
		args = append(args, "--expect", strconv.Itoa(len(s.Nodes)))
	}
	return args
}

func waitReady(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/-/ready", nil)
		if err != nil {
			return err
		}
		if resp, err := http.DefaultClient.Do(q); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w", address, ctx.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
}
