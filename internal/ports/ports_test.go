package ports

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"

	"holdfast/internal/slowtest"
)

// TestReservedPortStaysFree: neither the system nor another test gets it, with and without a server there.
func TestReservedPortStaysFree(t *testing.T) {
	address, release, err := Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	_, text, _ := net.SplitHostPort(address)
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	if low, high := systemPorts(); low <= port && port <= high {
		t.Errorf("the system gives ports from %d to %d to any connection, also %d", low, high, port)
	}
	for range 3 {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		p, err := net.ListenPacket("udp", address)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		p.Close()
		for range 500 {
			other, again, err := Reserve("127.0.0.1")
			if err != nil {
				t.Fatal(err)
			}
			defer again()
			if other == address {
				t.Fatalf("%s was reserved twice", address)
			}
		}
	}
}

// TestReservedPortCanBeUsedAtOnce while other goroutines start programs.
func TestReservedPortCanBeUsedAtOnce(t *testing.T) {
	var starts sync.WaitGroup
	defer starts.Wait()
	done := make(chan struct{})
	defer close(done)
	for range 4 {
		starts.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					_ = exec.Command("true").Run() // it matters that it starts, not what it says
				}
			}
		})
	}
	for range 200 {
		address, release, err := Reserve("127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", address)
		release()
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}

// systemPorts is the range from which Linux takes ports for connections and for port 0.
func systemPorts() (low, high int) {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return 32768, 60999
	}
	_, _ = fmt.Sscan(string(text), &low, &high)
	return low, high
}

// TestReleasedPortIsReservedAgain: a long run of tests needs more ports than there are.
func TestReleasedPortIsReservedAgain(t *testing.T) {
	slowtest.Integration(t)
	for range pairs + 1 {
		_, release, err := Reserve("127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		release()
	}
}

// TestFixedPortIsNotReserved: a program may listen on a port of the range without a lock.
func TestFixedPortIsNotReserved(t *testing.T) {
	address, release, err := Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	p, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if unused(address) == nil {
		t.Error("a port with a server on UDP counts as free")
	}
}
