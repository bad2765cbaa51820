package targets

import (
	"context"
	"crypto/tls"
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
	conn *natsConn
}

// natsConn is a connection to a NATS server.
type natsConn struct {
	*nats.Conn
	stream jetstream.JetStream
	// denied is closed when the server denies permission to publish. NATS reports the denial
	// asynchronously instead of replying to the request.
	denied chan struct{}
	once   sync.Once
}

// handleAsyncError handles asynchronous server errors. Without a handler, the library would write
// them to standard error.
func (c *natsConn) handleAsyncError(_ *nats.Conn, _ *nats.Subscription, err error) {
	if errors.Is(err, nats.ErrPermissionViolation) {
		c.once.Do(func() { close(c.denied) })
	}
}

func newNATSSender(target *Target, creds *Credentials, config *tls.Config) sender {
	n := &natsSender{url: target.addr.url.String(), subject: target.Topic, core: target.Core,
		options: []nats.Option{nats.Name("Holdfast"), nats.Timeout(dialTimeout), nats.NoReconnect(), nats.NoEcho(), nats.FlusherTimeout(sendTimeout),
			nats.PingInterval(sendTimeout), nats.MaxPingsOutstanding(2)}} // no reconnects, because the outbox retries
	if config != nil {
		n.options = append(n.options, nats.Secure(config))
	}
	switch {
	case creds.User != "":
		n.options = append(n.options, nats.UserInfo(creds.User, creds.Password))
	case creds.Token != "":
		n.options = append(n.options, nats.Token(creds.Token))
	}
	return n
}

// connect returns the current connection. If there is none or it has been lost, connect opens a new
// one.
func (n *natsSender) connect() (*natsConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conn != nil && n.conn.IsConnected() {
		return n.conn, nil
	}
	if n.conn != nil {
		n.conn.Close()
		n.conn = nil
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
	n.conn = l
	return l, nil
}

func (n *natsSender) send(ctx context.Context, m *message) error {
	_, err := n.sendAll(ctx, []message{*m})
	return err
}

// sendAll publishes messages. It closes the connection after a failure, because the connection may
// be broken and would keep reporting the same error.
func (n *natsSender) sendAll(ctx context.Context, messages []message) (sent int, err error) {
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
		sent, err = n.publishCore(ctx, l.Conn, messages)
	} else {
		sent, err = n.publishJetStream(ctx, l.stream, messages)
	}
	switch last := l.LastError(); {
	case err == nil:
		return sent, nil
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return sent, errors.New("no JetStream stream matches the subject; create one, or add the target with --core")
	case errors.Is(last, nats.ErrPermissionViolation):
		err = last
	}
	l.Close()
	return sent, err
}

// publishCore publishes messages with core NATS, which does not acknowledge them. Flushing the
// connection detects rejected messages, because the server reports them before it responds to the
// flush.
func (n *natsSender) publishCore(ctx context.Context, conn *nats.Conn, messages []message) (sent int, err error) {
	for i := range messages {
		if err := conn.Publish(n.subject, messages[i].body); err != nil {
			return 0, err
		}
	}
	if err := conn.FlushWithContext(ctx); err != nil {
		return 0, err
	}
	if err := conn.LastError(); err != nil {
		return 0, err
	}
	return len(messages), nil
}

// publishJetStream publishes messages one at a time, because a stream does not preserve the order
// of retried messages.
func (n *natsSender) publishJetStream(ctx context.Context, stream jetstream.JetStream, messages []message) (sent int, err error) {
	for i := range messages {
		if _, err := stream.Publish(ctx, n.subject, messages[i].body); err != nil {
			return i, err
		}
	}
	return len(messages), nil
}

func (n *natsSender) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conn != nil {
		n.conn.Close()
		n.conn = nil
	}
}
