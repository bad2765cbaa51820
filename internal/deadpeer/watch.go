package deadpeer

import (
	"context"
	"fmt"
	"net"
	"time"
)

// Watch configures c to detect a dead peer. Keepalive probes start once the connection has been
// idle for idleTime. The kernel closes the connection if a probe or data stays unacknowledged or
// unsent for longer than timeout.
func Watch(c *net.TCPConn, idleTime, timeout time.Duration) error {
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

// Dialer is a net.Dialer that calls Watch on each TCP connection.
type Dialer struct {
	net.Dialer
	Idle, Limit time.Duration // see Watch
}

// DialContext connects to address. It can be used as http.Transport.DialContext.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := d.Dialer.DialContext(ctx, network, address)
	if tcp, ok := c.(*net.TCPConn); ok && err == nil {
		if err := Watch(tcp, d.Idle, d.Limit); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, err
}
