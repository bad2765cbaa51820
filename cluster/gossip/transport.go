package gossip

import (
	"log" //nolint:depguard // memberlist requires a *log.Logger
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// maxBindAttempts is the number of random ports to try. Several attempts may be needed, because a
// port that is free for TCP may be in use for UDP.
const maxBindAttempts = 10

// listen opens the TCP and UDP sockets for the given configuration. If the configured port is 0, it
// updates the configuration with the port that was chosen.
func listen(conf *memberlist.Config) (memberlist.Transport, error) {
	cfg := &memberlist.NetTransportConfig{BindAddrs: []string{conf.BindAddr}, BindPort: conf.BindPort, Logger: log.New(conf.LogOutput, "", log.LstdFlags)}
	t, err := memberlist.NewNetTransport(cfg)
	for attempt := 1; err != nil && conf.BindPort == 0 && attempt < maxBindAttempts; attempt++ {
		t, err = memberlist.NewNetTransport(cfg)
	}
	if err != nil {
		return nil, err
	}
	if conf.BindPort == 0 {
		conf.BindPort, conf.AdvertisePort = t.GetAutoBindPort(), t.GetAutoBindPort()
	}
	return t, nil
}

// limitedTransport applies the stream limits to a transport. Outgoing and incoming streams have
// separate limits, so that a flood of incoming streams cannot stop this node from reaching its
// peers.
type limitedTransport struct {
	memberlist.Transport
	incoming, outgoing streamLimiter
	accepted           chan net.Conn
	shutdown           func() error
}

func newLimitedTransport(inner memberlist.Transport, onDrop func(host string)) *limitedTransport {
	t := &limitedTransport{Transport: inner, accepted: make(chan net.Conn)}
	t.incoming.onDrop, t.outgoing.onDrop = onDrop, onDrop
	closing, closed := make(chan struct{}), make(chan struct{})
	t.shutdown = sync.OnceValue(func() error {
		close(closing)
		defer close(closed)
		return inner.Shutdown()
	})
	go t.forwardStreams(closing, closed)
	return t
}

// forwardStreams passes incoming streams to memberlist, and returns when shutdown is complete.
// During shutdown, it keeps receiving new streams and closes them immediately. Otherwise the inner
// transport could block while delivering a stream, and would be unable to shut down.
func (t *limitedTransport) forwardStreams(closing, closed <-chan struct{}) {
	for {
		select {
		case conn := <-t.Transport.StreamCh():
			conn = t.incoming.add(conn)
			select {
			case t.accepted <- conn:
			case <-closing:
				_ = conn.Close()
			}
		case <-closed:
			return
		}
	}
}

// StreamCh implements memberlist.Transport.
func (t *limitedTransport) StreamCh() <-chan net.Conn { return t.accepted }

// DialTimeout implements memberlist.Transport.
func (t *limitedTransport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	conn, err := t.Transport.DialTimeout(address, timeout)
	if err != nil {
		return nil, err
	}
	return t.outgoing.add(conn), nil
}

// Shutdown implements memberlist.Transport.
func (t *limitedTransport) Shutdown() error { return t.shutdown() }

// logDroppedStream logs a warning that a stream was closed to enforce a limit.
func (g *Gossip) logDroppedStream(host string) {
	if g.logLimiter.allow("dropped stream", time.Now()) {
		g.cfg.Logger.Warn("closing gossip connections that exceed the limits; restrict the gossip port to the cluster's nodes", "host", host)
	}
}
