package ports

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// Neither the kernel nor another test may take a reserved port, whether or not a server is
// listening.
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
	if low, high := ephemeralPortRange(); low <= port && port <= high {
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

func TestReservedPortUsableDuringForks(t *testing.T) {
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
					_ = exec.Command("true").Run() // Only the fork matters, not the result.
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

// ephemeralPortRange returns the range that Linux uses for outgoing connections and for port 0.
func ephemeralPortRange() (low, high int) {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return 32768, 60999
	}
	_, _ = fmt.Sscan(string(text), &low, &high)
	return low, high
}

// A long test run makes more reservations than there are ports.
func TestReleasedPortIsReservedAgain(t *testing.T) {
	slowtest.Integration(t)
	for range numPairs + 1 {
		_, release, err := Reserve("127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		release()
	}
}

// Another program may use a port in the range without holding its lock.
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
	if checkUnused(address) == nil {
		t.Error("a port with a server on UDP counts as free")
	}
}
