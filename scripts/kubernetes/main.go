// Command kubernetes tests the Helm chart on a real Kubernetes cluster, which it starts on this
// machine. Run it as root, from the root of the repository:
//
//	go run ./scripts/kubernetes                           start a cluster, run all steps, remove it
//	go run ./scripts/kubernetes --only evict,scale        run some steps
//	go run ./scripts/kubernetes --dir DIR up              keep a cluster running until interrupted
//	DIR/enter kubectl get nodes                           run a command in that cluster's network
//	go run ./scripts/kubernetes --dir DIR load IMAGE      load the working tree under this name
//	go run ./scripts/kubernetes --dir DIR volumes CLASS   add a storage class with local volumes
//	go run ./scripts/kubernetes --dir DIR test            run the steps in that cluster; they drain nodes
//
// The cluster consists of etcd, the API server, the controller manager, the scheduler, CoreDNS and
// six nodes. Each node has a kubelet, containerd and kube-proxy. Network policies are not enforced,
// there are no load balancers, and privileged pods are rejected. Images are built locally.
//
// Everything runs in new network, mount, PID and cgroup namespaces, without a route to the outside.
// The host's kernel settings are read-only there. The host must use cgroup v1.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

func main() {
	dir := flag.String("dir", filepath.Join(os.TempDir(), fmt.Sprint("holdfast-kubernetes-", os.Getpid())), "the cluster's `directory`")
	only := flag.String("only", strings.Join(stepNames(), ","), "the `steps` to run")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, *dir, *only, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir, only string, args []string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	selected, err := selectSteps(only)
	if err != nil {
		return err
	}
	if len(args) > 0 && args[0] != "up" {
		if _, err := output(exec.CommandContext(ctx, cluster{dir}.path("enter"), "true")); err != nil {
			return fmt.Errorf(`--dir must name a cluster that was started with "up": %w`, err)
		}
	}
	test := func(ctx context.Context, c cluster) error {
		self, err := os.Executable()
		if err := errors.Join(err, c.loadImages(ctx)); err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, c.path("enter"), self, "--dir", dir, "--only", only, "test")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return errors.Join(fmt.Errorf("run the steps: %w", err), context.Cause(ctx))
		}
		return nil
	}
	switch command := strings.Join(args, " "); {
	case command == "":
		return withCluster(ctx, dir, test)
	case command == "test" && os.Getenv(envEntered) == "":
		return test(ctx, cluster{dir})
	case command == "test":
		return runSteps(ctx, cluster{dir}, selected)
	case command == "up":
		return withCluster(ctx, dir, keepRunning)
	case len(args) == 2 && args[0] == "load":
		return cluster{dir}.loadImage(ctx, args[1], ".", serverPackage)
	case len(args) == 2 && args[0] == "volumes":
		return cluster{dir}.addVolumes(ctx, args[1])
	default:
		return fmt.Errorf("invalid command %q; see go doc ./scripts/kubernetes", command)
	}
}

func keepRunning(ctx context.Context, c cluster) error {
	if err := c.loadImages(ctx); err != nil {
		return err
	}
	progress("ready: try %s kubectl get nodes, and stop the cluster with Ctrl-C or kill %d", c.path("enter"), os.Getpid())
	<-ctx.Done()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func progress(format string, args ...any) {
	fmt.Println(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// output runs cmd and returns its standard output. An error includes both outputs.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// poll calls check every second until it returns nil.
func poll(ctx context.Context, timeout time.Duration, subject string, check func() error) error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(time.Second) {
		switch err := check(); {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("waiting for %s: %w", subject, context.Cause(ctx))
		case time.Now().After(deadline):
			return fmt.Errorf("waited %v for %s: %w", timeout, subject, err)
		}
	}
}
