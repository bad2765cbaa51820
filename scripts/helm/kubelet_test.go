package helm

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

// pod emulates how a kubelet runs one pod of the StatefulSet, including volume ownership and modes,
// environment, user, host names and a read-only root file system. It runs a process in Linux
// namespaces instead of a container.
type pod struct {
	cluster       *pods
	name, address string
	dir           string // holds the volumes and the root file system
	process       *exec.Cmd
	done          chan error
}

// Mode bits that a kubelet adds to volumes for the fsGroup.
const (
	groupReadMode  fs.FileMode = 0o440
	groupWriteMode             = fs.ModeSetgid | 0o770
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *pod) template() core.PodSpec {
	return p.cluster.release.statefulSets["holdfast"].Spec.Template.Spec
}

// volume prepares the named volume and returns its directory. Only persistent volume claims keep
// their contents across restarts.
func (p *pod) volume(t *testing.T, name string) string {
	t.Helper()
	dir, group := filepath.Join(p.dir, name), int(*p.template().SecurityContext.FSGroup)
	for _, v := range p.template().Volumes {
		if v.Name != name {
			continue
		}
		must(t, os.RemoveAll(dir))
		must(t, os.MkdirAll(dir, 0o755))
		files, mode := map[string][]byte{}, fs.FileMode(0o644)
		switch {
		case v.Secret != nil:
			files, mode = p.cluster.release.secrets[v.Secret.SecretName].Data, fs.FileMode(*v.Secret.DefaultMode)
		case v.ConfigMap != nil:
			for file, text := range p.cluster.release.configs[v.ConfigMap.Name].Data {
				files[file] = []byte(text)
			}
		case v.EmptyDir != nil:
			must(t, os.Chown(dir, 0, group))
			must(t, os.Chmod(dir, fs.ModeSetgid|0o777))
		}
		for file, content := range files {
			path := filepath.Join(dir, file)
			must(t, os.WriteFile(path, content, 0o600))
			must(t, os.Chown(path, 0, group))
			must(t, os.Chmod(path, mode|groupReadMode))
		}
		return dir
	}
	if _, err := os.Stat(dir); err != nil { // A new claim starts as an empty file system.
		must(t, os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700))
		must(t, os.Chown(dir, 0, group))
		must(t, os.Chmod(dir, groupWriteMode))
	}
	return dir
}

// environment returns the container's environment variables. It fakes the zone label that
// Kubernetes copies to the pod.
func (p *pod) environment(t *testing.T) []string {
	t.Helper()
	fields := map[string]string{"metadata.name": p.name, "metadata.labels['topology.kubernetes.io/zone']": "zone-" + p.name[len(p.name)-1:]}
	var all []string
	known := map[string]string{}
	for _, v := range p.template().Containers[0].Env {
		value := os.Expand(strings.NewReplacer("$(", "${", ")", "}").Replace(v.Value), func(name string) string { return known[name] })
		if v.ValueFrom != nil {
			found := false
			if value, found = fields[v.ValueFrom.FieldRef.FieldPath]; !found {
				t.Fatalf("%s uses unsupported field %s", v.Name, v.ValueFrom.FieldRef.FieldPath)
			}
		}
		known[v.Name] = value
		all = append(all, v.Name+"="+value)
	}
	return all
}

// command returns a command that runs inside the pod, like the container's entry point or kubectl
// exec.
func (p *pod) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	root, user := filepath.Join(p.dir, "root"), p.template().SecurityContext
	enter := "exec unshare --root=" + root + " --wd=/ --setgid=" + strconv.FormatInt(*user.RunAsGroup, 10) + " --setuid=" + strconv.FormatInt(*user.RunAsUser, 10) + ` "$@"`
	script := "set -e\nmount --make-rprivate /\nmount --bind " + root + " " + root + "\n"
	for target, source := range map[string]string{"/proc": "/proc", "/dev": "/dev", "/holdfast": p.cluster.binary, "/etc/hosts": p.cluster.hosts} {
		script += p.mount(t, source, target, false)
	}
	for _, m := range p.template().Containers[0].VolumeMounts {
		source := filepath.Join(p.dir, m.Name, m.SubPath)
		script += p.mount(t, source, m.MountPath, m.ReadOnly)
	}
	script += "mount -o remount,bind,ro " + root + "\nhostname " + p.name + "\n" + enter
	cmd := exec.Command("ip", append([]string{"netns", "exec", p.cluster.namespace(p.name), "unshare", "--mount", "--uts", "sh", "-c", script, "sh"}, args...)...)
	cmd.Env = append(p.environment(t), "PATH="+os.Getenv("PATH"))
	return cmd
}

// mount returns the shell commands that mount source at target under the pod's root.
func (p *pod) mount(t *testing.T, source, target string, readOnly bool) string {
	t.Helper()
	inside := filepath.Join(p.dir, "root", target)
	info, err := os.Stat(source)
	must(t, err)
	must(t, os.MkdirAll(filepath.Dir(inside), 0o755))
	if info.IsDir() {
		must(t, os.MkdirAll(inside, 0o755))
	} else if _, err := os.Stat(inside); err != nil {
		must(t, os.WriteFile(inside, nil, 0o644))
	}
	line := fmt.Sprintf("mount --bind %s %s\n", source, inside)
	if readOnly {
		line += fmt.Sprintf("mount -o remount,bind,ro %s\n", inside)
	}
	return line
}

// start starts the pod with the given IP address.
func (p *pod) start(t *testing.T, address string) {
	t.Helper()
	p.address = address
	p.cluster.connect(t, p)
	for _, m := range p.template().Containers[0].VolumeMounts {
		p.volume(t, m.Name)
	}
	log, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(t, err)
	defer log.Close()
	p.process = p.command(t, p.template().Containers[0].Command...)
	p.process.Stdout, p.process.Stderr = log, log
	must(t, p.process.Start())
	p.done = make(chan error, 1)
	go func() { p.done <- p.process.Wait() }()
}

// stop terminates the pod as Kubernetes does on deletion. The server must exit cleanly within the
// grace period.
func (p *pod) stop(t *testing.T) {
	t.Helper()
	must(t, p.process.Process.Signal(syscall.SIGTERM))
	select {
	case err := <-p.done:
		if err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
	case <-time.After(time.Duration(*p.template().TerminationGracePeriodSeconds) * time.Second):
		t.Errorf("%s is still running after its grace period", p.name)
		_ = p.process.Process.Kill()
		<-p.done
	}
}
