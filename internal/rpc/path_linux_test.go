package rpc

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSmallPathLimitsSegmentsOfBothEnds(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, small := range []bool{false, true} {
		client, err := (&Pool{dialSocket: tcpDialer(time.Minute)}).connect(t.Context(), l.Addr().String(), Path{Small: small})
		if err != nil {
			t.Fatal(err)
		}
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []net.Conn{client, server} {
			raw, _ := c.(*net.TCPConn).SyscallConn()
			raw.Control(func(fd uintptr) {
				if size, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG); err != nil || (size <= smallSegment) != small {
					t.Errorf("small %t: segments of %d bytes, %v", small, size, err)
				}
			})
			c.Close()
		}
	}
}
