// Package ports reserves ports for test servers whose address must be known before they listen, or
// must stay the same across a restart.
//
// Listening on port 0 and closing the listener is not sufficient, because the kernel may then
// assign the port to any outgoing connection.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
	"time"
)

// Reserve hands out the odd-numbered ports above firstPort. They lie below the ephemeral range,
// which starts at 32768 on Linux and at 16000 on gVisor. The even port below each of them acts as a
// lock. A process reserves an odd port by listening on that even port.
const (
	firstPort = 10_000
	numPairs  = 3000
)

// Reserve returns a host:port address for TCP and UDP. The address stays reserved until release is
// called or the process exits, whether or not a server is listening on it.
func Reserve(host string) (address string, release func(), err error) {
	start := rand.IntN(numPairs)
	for i := range numPairs {
		lock := firstPort + 2*((start+i)%numPairs)
		if address, release, err = reservePair(host, lock); err == nil {
			return address, release, nil
		}
	}
	return "", nil, fmt.Errorf("ports: no free port among %d candidates on %s: %w", numPairs, host, err)
}

func reservePair(host string, lockPort int) (string, func(), error) {
	held, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(lockPort)))
	if err != nil {
		return "", nil, err
	}
	address := net.JoinHostPort(host, strconv.Itoa(lockPort+1))
	if err := checkUnused(address); err != nil {
		return "", nil, errors.Join(err, held.Close())
	}
	return address, func() { _ = held.Close() }, nil
}

// checkUnused returns an error if another program is using address. It tests the TCP port by
// dialing it. Listening would be unsafe, because a child process forked at that moment would
// inherit the listener and hold the port until it calls exec.
func checkUnused(address string) error {
	if c, err := net.DialTimeout("tcp", address, time.Second); err == nil {
		return errors.Join(errors.New("ports: another program is listening on "+address), c.Close())
	}
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	p, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	return p.Close()
}
