package helm

import (
	"bytes"
	"crypto/hmac"
	"crypto/md5" // for the SSE-C key digest
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// pods runs the pods of the StatefulSet in network namespaces.
type pods struct {
	release *release
	dir     string
	binary  string // path to holdfast
	hosts   string // hosts file that replaces Kubernetes DNS
	ca      string // path to the CA certificate that clients trust
	all     []*pod
}

const peers = "holdfast-peers.storage.svc.cluster.local"

func command(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// skipReason returns the reason why this machine cannot run pods, or "" if it can.
func skipReason(programs ...string) string {
	if os.Getuid() != 0 {
		return "creating network namespaces requires root"
	}
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			return p + " is not installed"
		}
	}
	return ""
}

// newPods creates the network: one namespace with a bridge, and one namespace per pod.
func newPods(t *testing.T, r *release) *pods {
	t.Helper()
	if reason := skipReason("ip", "curl", "unshare", "hostname"); reason != "" {
		if os.Getenv("CI_MUST_RUN") == "1" { // set in CI
			t.Fatal(reason)
		}
		t.Skip(reason)
	}
	c := &pods{release: r, dir: t.TempDir()}
	c.binary = filepath.Join(c.dir, "holdfast")
	command(t, "go", "-C", "../..", "build", "-o", c.binary, "./cmd/holdfast")
	must(t, os.Chmod(c.dir, 0o755))
	must(t, os.Chmod(filepath.Dir(c.dir), 0o755))
	c.hosts = filepath.Join(c.dir, "hosts")
	must(t, os.WriteFile(c.hosts, nil, 0o644))
	command(t, "ip", "netns", "add", c.namespace("net"))
	t.Cleanup(func() { command(t, "ip", "netns", "delete", c.namespace("net")) })
	for _, args := range []string{"link set lo up", "link add br0 type bridge", "address add 10.0.0.1/24 dev br0", "link set br0 up"} {
		command(t, "ip", append([]string{"-n", c.namespace("net")}, strings.Fields(args)...)...)
	}
	for i := range int(*r.statefulSets["holdfast"].Spec.Replicas) {
		p := &pod{cluster: c, name: fmt.Sprintf("holdfast-%d", i)}
		p.dir = filepath.Join(c.dir, p.name)
		must(t, os.MkdirAll(filepath.Join(p.dir, "root"), 0o755))
		command(t, "ip", "netns", "add", c.namespace(p.name))
		t.Cleanup(func() {
			if p.process != nil && p.process.ProcessState == nil {
				_ = p.process.Process.Kill()
				<-p.done
			}
			command(t, "ip", "netns", "delete", c.namespace(p.name))
			if t.Failed() {
				log, _ := os.ReadFile(filepath.Join(p.dir, "log"))
				t.Logf("%s:\n%s", p.name, log)
			}
		})
		port := fmt.Sprintf("p%d", i)
		command(t, "ip", "link", "add", port, "netns", c.namespace("net"), "type", "veth", "peer", "name", "eth0", "netns", c.namespace(p.name))
		command(t, "ip", "-n", c.namespace("net"), "link", "set", port, "master", "br0", "up")
		command(t, "ip", "-n", c.namespace(p.name), "link", "set", "lo", "up")
		c.all = append(c.all, p)
	}
	return c
}

func (c *pods) namespace(name string) string { return fmt.Sprintf("helm-%d-%s", os.Getpid(), name) }

// connect assigns the pod's address and updates the shared hosts file.
func (c *pods) connect(t *testing.T, p *pod) {
	t.Helper()
	command(t, "ip", "-n", c.namespace(p.name), "address", "flush", "dev", "eth0")
	command(t, "ip", "-n", c.namespace(p.name), "address", "add", p.address+"/24", "dev", "eth0")
	command(t, "ip", "-n", c.namespace(p.name), "link", "set", "eth0", "up")
	lines := "127.0.0.1 localhost\n"
	for _, p := range c.all {
		if p.address != "" {
			lines += fmt.Sprintf("%s %s.%s %s %s\n", p.address, p.name, peers, p.name, peers)
		}
	}
	must(t, os.WriteFile(c.hosts, []byte(lines), 0o644)) // Write in place, because the file is bind-mounted.
}

// waitTimeout is the timeout for state changes. It is much longer than a start takes on a busy
// machine.
const waitTimeout = 3 * time.Minute

// ready waits until the readiness probe of each pod succeeds.
func (c *pods) ready(t *testing.T) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for _, p := range c.all {
		probe := p.template().Containers[0].ReadinessProbe.HTTPGet
		for {
			out, err := c.client("--fail-with-body", "http://"+net.JoinHostPort(p.address, "9000")+probe.Path).CombinedOutput()
			if err == nil {
				break
			}
			select {
			case err := <-p.done:
				p.done <- err
				t.Fatalf("%s exited: %v", p.name, err)
			case <-time.After(200 * time.Millisecond):
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s is not ready: %s", p.name, out)
			}
		}
	}
}

// client returns a curl command that runs on the pods' network.
func (c *pods) client(args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", c.namespace("net"), "curl", "--silent", "--show-error", "--max-time", "30"}, args...)...)
}

// request sends an HTTPS request to a pod, using the service's host name and the chart's root
// credentials.
func (c *pods) request(t *testing.T, p *pod, method, path string, body []byte, headers map[string]string) []byte {
	t.Helper()
	const host = "holdfast.storage.svc:9000"
	args := []string{
		"--fail-with-body", "--request", method, "--cacert", c.ca, "--resolve", host + ":" + p.address,
		"--header", "Authorization: " + c.sign(method, host, path, headers),
	}
	for name, value := range headers {
		args = append(args, "--header", name+": "+value)
	}
	cmd := c.client(append(args, "--data-binary", "@-", "https://"+host+path)...)
	cmd.Stdin = bytes.NewReader(body)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s at %s: %v %s %s", method, path, p.name, err, errs.Bytes(), out)
	}
	return out
}

// sign adds the date to headers and returns a Signature Version 4 Authorization header. The signer
// built into curl sorts some header names incorrectly.
func (c *pods) sign(method, host, path string, headers map[string]string) string {
	root := regexp.MustCompile(`_USER=(.*)\n.*_PASSWORD=(.*)\n`).FindSubmatch(c.release.secrets["holdfast"].Data["credentials"])
	now := time.Now().UTC().Format("20060102T150405Z")
	headers["x-amz-date"], headers["x-amz-content-sha256"] = now, "UNSIGNED-PAYLOAD"
	names, lines := slices.Sorted(maps.Keys(headers)), "host:"+host+"\n"
	for _, name := range names {
		lines += name + ":" + headers[name] + "\n"
	}
	signed := strings.Join(append([]string{"host"}, names...), ";")
	request := sha256.Sum256([]byte(strings.Join([]string{method, path, "", lines, signed, "UNSIGNED-PAYLOAD"}, "\n")))
	scope := []string{now[:8], "us-east-1", "s3", "aws4_request"}
	key := append([]byte("AWS4"), root[2]...)
	for _, part := range append(scope, strings.Join([]string{"AWS4-HMAC-SHA256", now, strings.Join(scope, "/"), hex.EncodeToString(request[:])}, "\n")) {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(part))
		key = h.Sum(nil)
	}
	return fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", root[1], strings.Join(scope, "/"), signed, key)
}

// TestPodsServeAcrossRestarts runs the rendered pods. It checks that they form a cluster, store an
// SSE-C object, and keep serving it after a pod restarts with a new address or an empty volume.
func TestPodsServeAcrossRestarts(t *testing.T) {
	c := newPods(t, render(t, values(t, "", "shutdownDelay=0")))
	for i, p := range c.all {
		p.start(t, fmt.Sprintf("10.0.0.%d", 10+i))
	}
	c.ready(t)
	// Like kubectl exec. The CA is valid for all current and future pods.
	ca, err := c.all[0].command(t, "/holdfast", "admin", "ca").Output()
	must(t, err)
	c.ca = filepath.Join(c.dir, "ca.pem")
	must(t, os.WriteFile(c.ca, ca, 0o644))
	key, object := make([]byte, 32), make([]byte, 3<<20)
	_, _ = rand.Read(key)
	_, _ = rand.Read(object)
	sum := md5.Sum(key)
	const prefix = "x-amz-server-side-encryption-customer-"
	sseHeaders := map[string]string{
		prefix + "algorithm": "AES256", prefix + "key": base64.StdEncoding.EncodeToString(key), prefix + "key-md5": base64.StdEncoding.EncodeToString(sum[:]),
	}
	c.request(t, c.all[0], "PUT", "/vault", nil, map[string]string{})
	c.request(t, c.all[1], "PUT", "/vault/object", object, sseHeaders)
	last := c.all[len(c.all)-1]
	for _, wiped := range []bool{false, true} {
		last.stop(t)
		address := "10.0.0.100"
		if wiped {
			must(t, os.RemoveAll(filepath.Join(last.dir, "drive1")))
			address = "10.0.0.101"
		}
		last.start(t, address)
		c.ready(t)
		for _, p := range c.all {
			if !bytes.Equal(c.request(t, p, "GET", "/vault/object", nil, sseHeaders), object) {
				t.Errorf("%s returned different content", p.name)
			}
		}
	}
	last.removePreviousNode(t)
}

// removePreviousNode removes the pod's previous node identity after the loss of its volume, as
// described in docs/start/kubernetes.md.
func (p *pod) removePreviousNode(t *testing.T) {
	t.Helper()
	var former [][]byte
	for deadline := time.Now().Add(waitTimeout); former == nil; time.Sleep(200 * time.Millisecond) {
		// exits with 1 while a node is unreachable
		status, _ := p.command(t, "/holdfast", "admin", "status", "--all").Output()
		former = regexp.MustCompile(p.name + ` +(\w+) +zone-3 +active +UNREACHABLE`).FindSubmatch(status)
		if former == nil && time.Now().After(deadline) {
			t.Fatalf("the former %s is not unreachable:\n%s", p.name, status)
		}
	}
	if out, err := p.command(t, "/holdfast", "admin", "node", "remove", string(former[1]), "--force").CombinedOutput(); err != nil {
		t.Fatalf("remove the former %s: %v\n%s", p.name, err, out)
	}
}
