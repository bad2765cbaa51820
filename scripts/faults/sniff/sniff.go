// Package sniff searches for byte patterns in files and in the traffic between hosts in this
// process's network namespace.
package sniff

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"
)

// Report summarizes the captured traffic.
type Report struct {
	Packets, Bytes int64
	// Dropped is the number of packets that were not inspected. If it is not zero, the capture is
	// inconclusive.
	Dropped int64
	// For each pattern, Found holds the number of packets that contained it, and First holds the
	// source and destination of the first such packet.
	Found map[string]int
	First map[string]string
}

// Sniffer captures packets and searches them for patterns.
type Sniffer struct {
	fd       int
	hosts    map[netip.Addr]bool
	patterns map[string][]byte
	done     chan struct{}

	mu     sync.Mutex
	report Report
}

const (
	// snapLen is the maximum number of bytes captured per packet. It is large because virtual
	// interfaces forward packets without segmenting them.
	snapLen = 128 << 10
	// bufferBytes is the size of the socket buffer, which holds the packets that arrive while this
	// process is waiting for the CPU.
	bufferBytes = 128 << 20
)

// Start starts capturing all IPv4 packets between the given hosts. The patterns are keyed by name.
// A pattern that is split across packets is not detected, so each pattern should occur many times
// in the traffic.
func Start(hosts []netip.Addr, patterns map[string][]byte) (*Sniffer, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(htons(unix.ETH_P_ALL)))
	if err != nil {
		return nil, fmt.Errorf("sniff: open packet socket: %w", err)
	}
	s := &Sniffer{fd: fd, hosts: map[netip.Addr]bool{}, patterns: patterns, done: make(chan struct{}), report: Report{Found: map[string]int{}, First: map[string]string{}}}
	for _, a := range hosts {
		s.hosts[a] = true
	}
	// SO_RCVBUFFORCE requires privileges. Without them, use the largest buffer size allowed.
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, bufferBytes) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, bufferBytes)
	}
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 100_000}); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("sniff: set read timeout: %w", err)
	}
	return s, nil
}

// Run processes captured packets until ctx is done, and then the packets that are still buffered.
func (s *Sniffer) Run(ctx context.Context) error {
	defer close(s.done)
	packet := make([]byte, snapLen)
	for backlog := 2 * bufferBytes; backlog > 0; { // the kernel doubles the size of the buffer
		flags := 0
		if ctx.Err() != nil {
			flags = unix.MSG_DONTWAIT
		}
		n, from, err := unix.Recvfrom(s.fd, packet, flags)
		switch {
		case errors.Is(err, unix.EAGAIN) && flags != 0:
			return nil
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return fmt.Errorf("sniff: read: %w", err)
		case flags != 0:
			backlog -= n
		}
		// Skip outgoing packets, which were already seen when they entered the bridge.
		if ll, ok := from.(*unix.SockaddrLinklayer); ok && ll.Pkttype == unix.PACKET_OUTGOING {
			continue
		}
		s.scanPacket(packet[:n])
	}
	return nil
}

// scanPacket searches one packet for the patterns. The packet must start with its IP header.
func (s *Sniffer) scanPacket(packet []byte) {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return
	}
	from, to := netip.AddrFrom4([4]byte(packet[12:16])), netip.AddrFrom4([4]byte(packet[16:20]))
	if !s.hosts[from] || !s.hosts[to] {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Packets++
	s.report.Bytes += int64(len(packet))
	for name, pattern := range s.patterns {
		if bytes.Contains(packet, pattern) {
			if s.report.Found[name]++; s.report.First[name] == "" {
				s.report.First[name] = fmt.Sprintf("%s to %s, port %d to %d", from, to, readPort(packet, 0), readPort(packet, 2))
			}
		}
	}
}

// readPort returns the port number at the given offset in a packet's TCP or UDP header.
func readPort(packet []byte, offset int) uint16 {
	header := int(packet[0]&0xf) * 4
	if len(packet) < header+4 {
		return 0
	}
	return binary.BigEndian.Uint16(packet[header+offset:])
}

// Report returns the results so far.
func (s *Sniffer) Report() Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats, err := unix.GetsockoptTpacketStats(s.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err == nil {
		s.report.Dropped += int64(stats.Drops) // reading the statistics resets them
	}
	r := s.report
	r.Found, r.First = map[string]int{}, map[string]string{}
	for name, n := range s.report.Found {
		r.Found[name], r.First[name] = n, s.report.First[name]
	}
	return r
}

// Close waits for Run to return and closes the capture socket.
func (s *Sniffer) Close() error {
	<-s.done
	return unix.Close(s.fd)
}

func htons(v uint16) uint16 { return v<<8 | v>>8 }
