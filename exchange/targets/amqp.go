package targets

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpSender publishes events to an AMQP exchange. An event counts as delivered when the broker
// confirms it.
type amqpSender struct {
	url, exchange, key string
	config             amqp.Config

	socket atomic.Pointer[net.Conn] // underlying socket of conn

	mu          sync.Mutex // serializes batches, because a channel is not safe for concurrent use
	conn        *amqp.Connection
	channel     *amqp.Channel
	returned    chan amqp.Return
	closeErrors chan *amqp.Error // receives the reason when the broker closes the channel
	blocked     chan error       // receives the reason when the broker blocks publishers
}

func newAMQPSender(target *Target, creds *Credentials, config *tls.Config) sender {
	a := &amqpSender{url: target.addr.url.String(), exchange: target.Exchange, key: target.Topic, config: amqp.Config{TLSClientConfig: config, Heartbeat: sendTimeout}}
	a.config.Dial = func(network, address string) (net.Conn, error) {
		conn, err := amqp.DefaultDial(dialTimeout)(network, address)
		if err == nil {
			a.socket.Store(&conn)
		}
		return conn, err
	}
	if config == nil {
		a.config.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	user, password := creds.User, creds.Password
	if user == "" {
		user, password = "guest", "guest" // RabbitMQ's default for local connections
	}
	a.config.SASL = []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}
	if u := target.addr.url; strings.Trim(u.Path, "/") != "" {
		a.config.Vhost = strings.TrimPrefix(u.Path, "/")
	}
	return a
}

// startWatchdog starts a timer that closes the socket after sendTimeout. The returned function
// stops the timer. A broker that is low on memory stops reading from the socket, which would
// otherwise block the AMQP library indefinitely, even in Close.
func (a *amqpSender) startWatchdog() (stop func() bool) {
	return time.AfterFunc(sendTimeout, func() {
		if conn := a.socket.Load(); conn != nil {
			(*conn).Close()
		}
	}).Stop
}

// connect opens a channel in confirm mode unless one is already open. a.mu must be held.
func (a *amqpSender) connect() error {
	if a.channel != nil && !a.channel.IsClosed() {
		return nil
	}
	a.disconnect()
	conn, err := amqp.DialConfig(a.url, a.config)
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err == nil {
		err = channel.Confirm(false)
	}
	if err != nil {
		conn.Close()
		return err
	}
	a.conn, a.channel = conn, channel
	a.returned = channel.NotifyReturn(make(chan amqp.Return, returnBufferSize))
	a.closeErrors = channel.NotifyClose(make(chan *amqp.Error, 1))
	a.blocked = make(chan error, 1)
	go closeWhenBlocked(conn.NotifyBlocked(make(chan amqp.Blocking, 1)), *a.socket.Load(), a.blocked)
	return nil
}

// closeWhenBlocked closes conn as soon as the broker reports that it is low on memory or disk
// space, because a broker in that state stops confirming messages. It blocks until the connection
// is closed.
func closeWhenBlocked(notifications <-chan amqp.Blocking, conn net.Conn, reason chan<- error) {
	for b := range notifications {
		if !b.Active {
			continue
		}
		select {
		case reason <- fmt.Errorf("the broker is not accepting messages: %s", b.Reason):
		default: // already reported
		}
		conn.Close()
	}
}

// failureCause returns the broker's reason for a failure, or err if the broker reported none. a.mu
// must be held.
func (a *amqpSender) failureCause(err error) error {
	select {
	case err := <-a.blocked:
		return err
	default:
	}
	select {
	case refused := <-a.closeErrors:
		if refused != nil {
			return refused
		}
	default:
	}
	return err
}

// returnBufferSize is the capacity of the Go channel that receives the messages that the broker
// could not route. It must exceed the size of the largest outbox batch, because the AMQP library
// blocks when the channel is full.
const returnBufferSize = 1024

func (a *amqpSender) disconnect() {
	defer a.startWatchdog()()
	if a.conn != nil {
		a.conn.Close()
	}
	a.conn, a.channel = nil, nil
}

func (a *amqpSender) send(ctx context.Context, m *message) error {
	_, err := a.sendAll(ctx, []message{*m})
	return err
}

func (a *amqpSender) sendAll(ctx context.Context, messages []message) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.startWatchdog()()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := a.connect(); err != nil {
		return 0, err
	}
	pending := make([]*amqp.DeferredConfirmation, len(messages))
	for i := range messages {
		var err error
		// Set the mandatory flag, so that an unroutable message is returned instead of being lost.
		pending[i], err = a.channel.PublishWithDeferredConfirmWithContext(ctx, a.exchange, a.key, true, false,
			amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent, Body: messages[i].body})
		if err != nil {
			err = a.failureCause(err)
			a.disconnect()
			return 0, err
		}
	}
	for i, one := range pending {
		ok, err := one.WaitContext(ctx)
		if err != nil || !ok {
			err = a.failureCause(cmp.Or(err, errors.New("the broker did not confirm a message")))
			a.disconnect() // messages still in flight must not arrive after the retry
			return i, err
		}
	}
	select {
	case r := <-a.returned: // the broker returns an unroutable message before confirming it
		a.disconnect()
		return 0, fmt.Errorf("the messages were not routed to any queue: %s", strings.ToLower(r.ReplyText))
	default:
		return len(messages), nil
	}
}

func (a *amqpSender) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.disconnect()
}
