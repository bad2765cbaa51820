package targets

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsSender publishes events to a NATS subject. With JetStream, an event counts as delivered when
// the stream acknowledges it.
type natsSender struct {
	url, subject string
	core         bool
	options      []nats.Option

	mu   sync.Mutex
	link *natsConn
}

// natsConn is a connection to a NATS server.
type natsConn struct {
	*nats.Conn
	stream jetstream.JetStream
	// denied is closed when the server denies a publish. NATS reports this asynchronously instead
	// of replying to the request.
	denied chan struct{}
	once   sync.Once
}

// handleAsyncError handles asynchronous server errors. Without a handler, the library would write
// them to standard error.
func (l *natsConn) handleAsyncError(_ *nats.Conn, _ *nats.Subscription, err error) {
	if errors.Is(err, nats.ErrPermissionViolation) {
		l.once.Do(func() { close(l.denied) })
	}
}

func newNATS(t *Target, c *Credentials) (sender, error) {
	config, err := t.tlsConfig(c)
	if err != nil {
		return nil, err
	}
	n := &natsSender{url: t.addr.url.String(), subject: t.Topic, core: t.Core,
		options: []nats.Option{nats.Name("Holdfast"), nats.Timeout(dialTimeout), nats.NoReconnect(), nats.NoEcho(), nats.FlusherTimeout(sendTimeout),
			nats.PingInterval(sendTimeout), nats.MaxPingsOutstanding(2)}} // no reconnects, because the outbox retries
	if config != nil {
		n.options = append(n.options, nats.Secure(config))
	}
	switch {
	case c.User != "":
		n.options = append(n.options, nats.UserInfo(c.User, c.Password))
	case c.Token != "":
		n.options = append(n.options, nats.Token(c.Token))
	}
	return n, nil
}

// connect returns the current connection. If there is none or it has been lost, connect opens a new
// one.
func (n *natsSender) connect() (*natsConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.link != nil && n.link.IsConnected() {
		return n.link, nil
	}
	if n.link != nil {
		n.link.Close()
		n.link = nil
	}
	l := &natsConn{denied: make(chan struct{})}
	conn, err := nats.Connect(n.url, append(slices.Clone(n.options), nats.ErrorHandler(l.handleAsyncError))...)
	if err != nil {
		return nil, err
	}
	l.Conn = conn
	if l.stream, err = jetstream.New(conn); err != nil {
		conn.Close()
		return nil, err
	}
	n.link = l
	return l, nil
}

func (n *natsSender) send(ctx context.Context, m *message) error {
	_, err := n.sendAll(ctx, []message{*m})
	return err
}

// sendAll publishes messages. On failure it closes the connection, because the connection may be
// dead and would keep reporting its last error.
func (n *natsSender) sendAll(ctx context.Context, all []message) (done int, err error) {
	l, err := n.connect()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	go func() {
		select {
		case <-l.denied:
			cancel()
		case <-ctx.Done():
		}
	}()
	if n.core {
		done, err = n.publishCore(ctx, l.Conn, all)
	} else {
		done, err = n.publishJetStream(ctx, l.stream, all)
	}
	switch last := l.LastError(); {
	case err == nil:
		return done, nil
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return done, errors.New("no JetStream stream matches the subject; create one, or add the target with --core")
	case errors.Is(last, nats.ErrPermissionViolation):
		err = last
	}
	l.Close()
	return done, err
}

// publishCore publishes messages without acknowledgments. The server reports any rejection before
// it responds to the flush.
func (n *natsSender) publishCore(ctx context.Context, conn *nats.Conn, all []message) (done int, err error) {
	for i := range all {
		if err := conn.Publish(n.subject, all[i].body); err != nil {
			return 0, err
		}
	}
	if err := conn.FlushWithContext(ctx); err != nil {
		return 0, err
	}
	if err := conn.LastError(); err != nil {
		return 0, err
	}
	return len(all), nil
}

// publishJetStream publishes messages one at a time, because a stream does not preserve the order
// of retried messages.
func (n *natsSender) publishJetStream(ctx context.Context, stream jetstream.JetStream, all []message) (done int, err error) {
	for i := range all {
		if _, err := stream.Publish(ctx, n.subject, all[i].body); err != nil {
			return i, err
		}
	}
	return len(all), nil
}

func (n *natsSender) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.link != nil {
		n.link.Close()
		n.link = nil
	}
}
