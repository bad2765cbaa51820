package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

//go:embed machine
var machineScripts embed.FS

// nodeCount lets the largest installation of the scenario have one pod per node. The addresses in
// machine/control.sh allow nine nodes.
const nodeCount = 6

// volumesPerNode allows for several drives per pod, and for replacements.
const volumesPerNode = 4

// A cluster is a Kubernetes cluster whose state is in one directory.
type cluster struct{ dir string }

func (c cluster) path(elem ...string) string {
	return filepath.Join(append([]string{c.dir}, elem...)...)
}

// checkPrograms returns the directory of the CNI plugins, or an error that lists all missing
// programs with their packages.
func checkPrograms() (cniDir string, err error) {
	packages := map[string]string{
		"kube-apiserver kube-controller-manager kube-scheduler": "conda-forge: kubernetes-server",
		"kubelet kube-proxy":            "conda-forge: kubernetes-node",
		"kubectl":                       "conda-forge: kubernetes-client",
		"helm":                          "conda-forge: kubernetes-helm",
		"etcd":                          "conda-forge: etcd",
		"coredns":                       "conda-forge: coredns",
		"containerd ctr":                "Debian: containerd",
		"runc":                          "Debian: runc",
		"ip":                            "Debian: iproute2",
		"iptables":                      "Debian: iptables",
		"openssl":                       "Debian: openssl",
		"unshare nsenter findmnt mount": "Debian: util-linux, mount",
	}
	for _, programs := range slices.Sorted(maps.Keys(packages)) {
		for program := range strings.FieldsSeq(programs) {
			if _, missing := exec.LookPath(program); missing != nil {
				err = errors.Join(err, fmt.Errorf("%s is not on PATH (%s)", program, packages[programs]))
			}
		}
	}
	for _, dir := range []string{"/usr/lib/cni", "/opt/cni/bin"} {
		if _, missing := os.Stat(filepath.Join(dir, "ptp")); missing == nil {
			return dir, err
		}
	}
	return "", errors.Join(err, errors.New("the CNI plugins are not in /usr/lib/cni or /opt/cni/bin (Debian: containernetworking-plugins)"))
}

// withCluster starts a cluster in dir, which must not exist, and calls use. It then removes the
// cluster, and checks that the host's settings are unchanged. After a failure it keeps the logs.
func withCluster(ctx context.Context, dir string, use func(context.Context, cluster) error) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("only root can start a cluster")
	}
	cniDir, err := checkPrograms()
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("the cluster needs a new directory: %w", err)
	}
	c, settings := cluster{dir}, hostSettings()
	defer func() { err = errors.Join(err, checkHostSettings(settings), c.removeFiles(err != nil)) }()
	if err := errors.Join(os.CopyFS(dir, machineScripts), os.Mkdir(c.path("logs"), 0o700)); err != nil {
		return err
	}
	cgroups, err := createCgroups(fmt.Sprintf("holdfast-kubernetes-%d", os.Getpid()))
	defer func() { err = errors.Join(err, removeCgroups(cgroups)) }()
	if err != nil {
		return err
	}

	progress("starting Kubernetes with %d nodes in %s", nodeCount, dir)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	control := exec.CommandContext(ctx, "bash", append([]string{"machine/isolate.sh", "machine/control.sh"}, cgroups...)...)
	control.Dir, control.Stdout, control.Stderr = dir, os.Stdout, os.Stderr
	control.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "CNI_DIR=" + cniDir, "PAUSE_IMAGE=" + pauseImage, fmt.Sprint("NODES=", nodeCount)}
	control.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Pdeathsig:  syscall.SIGKILL, Setpgid: true,
	}
	if err := control.Start(); err != nil {
		return fmt.Errorf("create the cluster's namespaces: %w", err)
	}
	exited := make(chan struct{})
	go func() {
		cancel(fmt.Errorf("the cluster has stopped: %w", control.Wait()))
		close(exited)
	}()
	defer func() {
		cancel(nil)
		<-exited
	}()
	if err := errors.Join(c.writeEnter(control.Process.Pid), c.waitForNodes(ctx)); err != nil {
		return err
	}
	if err := c.loadImage(ctx, pauseImage, ".", "./scripts/kubernetes/pause"); err != nil {
		return err
	}
	return use(ctx, c)
}

// envEntered is set for commands that run in the cluster's namespaces.
const envEntered = "KUBERNETES_TEST_ENTERED"

// writeEnter writes the script that runs a command on the control plane's machine, from where
// Services and their names are reachable.
func (c cluster) writeEnter(pid int) error {
	script := fmt.Sprintf(`#!/bin/sh
dir=%s pid=%d
export PATH=%s:"$PATH" KUBECONFIG="${KUBECONFIG:-$dir/kubeconfig}" NO_PROXY='*' no_proxy='*'
[ -z "$%[4]s" ] || exec "$@"
[ /proc/$pid/cwd -ef "$dir" ] || { echo "the cluster in $dir is not running" >&2; exit 1; }
export %[4]s=1 KUBECACHEDIR=/run/kubectl
exec nsenter --target $pid --net --mount --pid --wdns="$PWD" "$@"
`, shellQuote(c.dir), pid, shellQuote(os.Getenv("PATH")), envEntered)
	return os.WriteFile(c.path("enter"), []byte(script), 0o700)
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

func (c cluster) kubectl(ctx context.Context, args ...string) (string, error) {
	return output(exec.CommandContext(ctx, c.path("enter"), append([]string{"kubectl", "--kubeconfig", c.path("kubeconfig")}, args...)...))
}

func (c cluster) waitForNodes(ctx context.Context) error {
	return poll(ctx, 4*time.Minute, "the nodes to be ready", func() error {
		if _, err := os.Stat(c.path(fmt.Sprint("node", nodeCount))); err != nil {
			return err
		}
		out, err := c.kubectl(ctx, "get", "nodes", "--no-headers")
		if err == nil && strings.Count(out, " Ready ") != nodeCount {
			return errors.New(out)
		}
		return err
	})
}

// addVolumes creates a storage class with static local volumes on each node.
func (c cluster) addVolumes(ctx context.Context, class string) error {
	manifest := fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %q},
  provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}`, class)
	for i := range nodeCount * volumesPerNode {
		node := fmt.Sprint("node", i%nodeCount+1)
		name := fmt.Sprintf("%s-%s-%d", class, node, i/nodeCount+1)
		if err := os.MkdirAll(c.path("volumes", name), 0o755); err != nil {
			return err
		}
		manifest += fmt.Sprintf(`
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %q}, spec: {storageClassName: %q, local: {path: %q},
  capacity: {storage: 1Ti}, accessModes: [ReadWriteOnce], nodeAffinity: {required: {nodeSelectorTerms: [
    {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}}`, name, class, c.path("volumes", name), node)
	}
	file := c.path("volumes", class+".yaml")
	if err := os.WriteFile(file, []byte("---\n"+manifest), 0o600); err != nil {
		return err
	}
	_, err := c.kubectl(ctx, "apply", "--filename", file)
	return err
}

// removeFiles removes the cluster's directory, or everything in it except the logs.
func (c cluster) removeFiles(keepLogs bool) error {
	if !keepLogs {
		return os.RemoveAll(c.dir)
	}
	progress("the logs are in %s", c.path("logs"))
	entries, err := os.ReadDir(c.dir)
	for _, entry := range entries {
		if entry.Name() == "logs" {
			continue
		}
		if strings.HasPrefix(entry.Name(), "node") {
			if failed := os.Rename(c.path(entry.Name(), "log"), c.path("logs", entry.Name())); !errors.Is(failed, fs.ErrNotExist) {
				err = errors.Join(err, failed)
			}
		}
		err = errors.Join(err, os.RemoveAll(c.path(entry.Name())))
	}
	return err
}
