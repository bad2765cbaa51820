package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// The virtual network is isolated, so its addresses cannot conflict with those of other networks.
const (
	subnet  = "10.77.0."
	gateway = subnet + "254/24" // address of this process on the bridge
	bridge  = "br0"
	maxHost = 200
)

// Net is a virtual network of hosts.
type Net struct {
	mu    sync.Mutex
	hosts int
}

// Host is a simulated machine on the network.
type Host struct {
	Name, IP string
}

// New creates a network without hosts. It must be called in the child process started by Enter.
func New(ctx context.Context) (*Net, error) {
	if os.Getenv(envInside) == "" {
		return nil, errors.New("netns: Enter must be called before New")
	}
	for _, program := range requiredPrograms() {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("netns: required program not found (on Debian, install iproute2 and iptables): %w", err)
		}
	}
	return &Net{}, runCommands(ctx,
		"ip link set lo up",
		"ip link add "+bridge+" type bridge",
		"ip link set "+bridge+" up",
		"ip addr add "+gateway+" dev "+bridge)
}

// Add creates a host and attaches it to the network.
func (n *Net) Add(ctx context.Context, name string) (*Host, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == maxHost {
		return nil, errors.New("netns: too many hosts")
	}
	n.hosts++
	h, port := &Host{Name: name, IP: fmt.Sprint(subnet, n.hosts)}, fmt.Sprint("v", n.hosts)
	return h, runCommands(ctx,
		"ip netns add "+name,
		fmt.Sprintf("ip link add %s type veth peer name eth0 netns %s", port, name),
		fmt.Sprintf("ip link set %s master %s up", port, bridge),
		fmt.Sprintf("ip -n %s link set lo up", name),
		fmt.Sprintf("ip -n %s addr add %s/24 dev eth0", name, h.IP),
		fmt.Sprintf("ip -n %s link set eth0 up", name))
}

// DropTraffic silently drops all packets sent from one host to another.
func (n *Net) DropTraffic(ctx context.Context, from, to *Host) error {
	return runCommands(ctx, fmt.Sprintf("ip netns exec %s iptables -w -A INPUT -s %s -j DROP", to.Name, from.IP))
}

// DropMatching silently drops the packets from one host to another that match an iptables
// expression. It turns off segmentation offload on the sender, so that the expression applies to
// the packets that a physical link would carry.
func (n *Net) DropMatching(ctx context.Context, from, to *Host, match string) error {
	return runCommands(ctx,
		fmt.Sprintf("ip -n %s link set eth0 gso_max_segs 1", from.Name),
		fmt.Sprintf("ip netns exec %s iptables -w -A INPUT -s %s %s -j DROP", to.Name, from.IP, match))
}

// ResetConnections makes h reply with a TCP reset to every incoming packet that has the given
// source or destination port. The effect lasts until Heal is called.
func (n *Net) ResetConnections(ctx context.Context, h *Host, port string) error {
	reject := "ip netns exec " + h.Name + " iptables -w -A INPUT ! -i lo -p tcp --%s " + port + " -j REJECT --reject-with tcp-reset"
	return runCommands(ctx, fmt.Sprintf(reject, "dport"), fmt.Sprintf(reject, "sport"))
}

// Heal removes all rules that drop or reject packets sent to h.
func (n *Net) Heal(ctx context.Context, h *Host) error {
	return runCommands(ctx, fmt.Sprintf("ip netns exec %s iptables -w -F INPUT", h.Name))
}

// Command returns a command that runs the named program on the host. The resulting process is the
// program itself, not a wrapper.
func (h *Host) Command(name string, args ...string) *exec.Cmd {
	if strings.HasPrefix(h.IP, "127.") { // a loopback address needs no separate namespace
		return exec.Command(name, args...)
	}
	return exec.Command("ip", append([]string{"netns", "exec", h.Name, name}, args...)...)
}

// Redirect redirects the host's incoming connections from fromPort to toPort, and resets the
// existing connections to fromPort.
func (n *Net) Redirect(ctx context.Context, h *Host, fromPort, toPort string) error {
	tables := "ip netns exec " + h.Name + " iptables -w"
	return runCommands(ctx,
		fmt.Sprintf("%s -t nat -A PREROUTING -p tcp --dport %s -j REDIRECT --to-ports %s", tables, fromPort, toPort),
		fmt.Sprintf("%s -A INPUT ! -i lo -p tcp --dport %s -j REJECT --reject-with tcp-reset", tables, fromPort))
}

// ClearRules removes all of the host's redirections and packet filters.
func (n *Net) ClearRules(ctx context.Context, h *Host) error {
	return errors.Join(runCommands(ctx, fmt.Sprintf("ip netns exec %s iptables -w -t nat -F PREROUTING", h.Name)), n.Heal(ctx, h))
}

// Dial opens a connection to address from within the host's network namespace.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	// Disable parallel dialing, so that the dial stays on this thread.
	return runInHost(h, func() (net.Conn, error) { return (&net.Dialer{FallbackDelay: -1}).DialContext(ctx, network, address) })
}

// Listen opens a listener in the host's network namespace.
func (h *Host) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	return runInHost(h, func() (net.Listener, error) { return (&net.ListenConfig{}).Listen(ctx, network, address) })
}

// runInHost calls fn on a thread in the host's network namespace.
func runInHost[T any](h *Host, fn func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		// Never unlock the thread, so that it exits with this goroutine instead of being reused in
		// the wrong namespace.
		runtime.LockOSThread()
		r := result{}
		space, err := os.Open(filepath.Join("/run/netns", h.Name))
		if err != nil {
			r.err = err
			done <- r
			return
		}
		defer space.Close()
		if err := unix.Setns(int(space.Fd()), unix.CLONE_NEWNET); err != nil {
			r.err = fmt.Errorf("netns: enter %s: %w", h.Name, err)
		} else {
			r.value, r.err = fn()
		}
		done <- r
	}()
	r := <-done
	return r.value, r.err
}

func runCommands(ctx context.Context, commands ...string) error {
	for _, c := range commands {
		words := strings.Fields(c)
		if out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("netns: %s: %w: %s", c, err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}
