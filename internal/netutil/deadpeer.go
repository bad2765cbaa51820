package netutil

import (
	"context"
	"fmt"
	"net"
	"time"
)

// DetectDeadPeer configures c to detect a peer that has silently disappeared, for example after a
// power failure or a network partition. By default, TCP takes about 15 minutes to notice this.
//
// Keepalive probes start once the connection has been idle for idleTime. The kernel closes the
// connection if it cannot deliver a probe or pending data within timeout.
func DetectDeadPeer(c *net.TCPConn, idleTime, timeout time.Duration) error {
	if err := c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: idleTime, Interval: timeout, Count: 1}); err != nil {
		return fmt.Errorf("enable TCP keepalive: %w", err)
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	err = raw.Control(func(fd uintptr) { set = setUserTimeout(fd, timeout) })
	if err == nil {
		err = set
	}
	return err
}

// Dialer is a net.Dialer that calls DetectDeadPeer on each TCP connection.
type Dialer struct {
	net.Dialer
	Idle, Limit time.Duration // see DetectDeadPeer
}

// DialContext connects to address. It can be used as http.Transport.DialContext.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := d.Dialer.DialContext(ctx, network, address)
	if tcp, ok := c.(*net.TCPConn); ok && err == nil {
		if err := DetectDeadPeer(tcp, d.Idle, d.Limit); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, err
}
