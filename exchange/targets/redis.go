package targets

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/gomodule/redigo/redis"
)

// maxIdleRedisConns is the number of connections kept open for concurrent deliveries to one target.
const maxIdleRedisConns = 16

// redisSender appends events to a Redis list.
type redisSender struct {
	options        *redisOptions
	user, password string
	tls            *tls.Config // nil without TLS
	list           string
	pool           *redis.Pool
}

func newRedisSender(target *Target, creds *Credentials, config *tls.Config) (sender, error) {
	o, err := parseRedisURL(target.addr)
	if err != nil {
		return nil, err
	}
	r := &redisSender{options: o, user: creds.User, password: creds.Password, tls: config, list: target.Topic}
	// The pool needs no limit on active connections, because the callers limit their concurrency.
	// Do not set Wait, because a waiting goroutine panics if its context is canceled just as the
	// pool is closed.
	r.pool = &redis.Pool{
		DialContext: r.dial, MaxIdle: maxIdleRedisConns, IdleTimeout: o.maxIdleTime, MaxConnLifetime: o.maxLifetime,
	}
	return r, nil
}

// dial opens a connection that is ready for RPUSH. It avoids redis.DialContext for two reasons:
// that function ignores the context during the TLS handshake, and it does not support users who
// have no password.
func (r *redisSender) dial(ctx context.Context) (redis.Conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	dial := dialer.DialContext
	if r.tls != nil {
		dial = (&tls.Dialer{NetDialer: dialer, Config: r.tls}).DialContext
	}
	socket, err := dial(ctx, "tcp", r.options.address)
	if err != nil {
		return nil, err
	}
	conn := redis.NewConn(socket, sendTimeout, sendTimeout)
	err = r.authenticate(ctx, conn)
	if err == nil && r.options.database != 0 {
		_, err = redis.DoContext(conn, ctx, "SELECT", r.options.database)
	}
	if err == nil && r.options.clientName != "" {
		_, err = redis.DoContext(conn, ctx, "CLIENT", "SETNAME", r.options.clientName)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (r *redisSender) authenticate(ctx context.Context, conn redis.Conn) error {
	if r.password == "" && (r.user == "" || !r.options.authEmptyPassword) {
		return nil
	}
	// Always send a user name, because that form of AUTH also succeeds on a server that requires no
	// password.
	_, err := redis.DoContext(conn, ctx, "AUTH", cmp.Or(r.user, "default"), r.password)
	var rejected redis.Error
	if r.user == "" && errors.As(err, &rejected) { // Redis versions before 6 do not support user names
		_, err = redis.DoContext(conn, ctx, "AUTH", r.password)
	}
	if errors.As(err, &rejected) {
		// Truncate the reply. If the server does not know the command, its error message repeats
		// the arguments, which include the password.
		reason, _, _ := strings.Cut(string(rejected), ", with args")
		return fmt.Errorf("cannot authenticate: %s", reason)
	}
	return err
}

func (r *redisSender) send(ctx context.Context, m *message) error {
	_, err := r.sendAll(ctx, []message{*m})
	return err
}

// sendAll appends the messages to the list atomically.
func (r *redisSender) sendAll(ctx context.Context, messages []message) (int, error) {
	args := append(make([]any, 0, 1+len(messages)), r.list)
	for i := range messages {
		args = append(args, messages[i].body)
	}
	err := rpush(ctx, r.pool.GetContext, args)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		// Retry on a new connection, because the server may simply have closed the idle one. For
		// all other errors, retrying is left to the outbox.
		err = rpush(ctx, r.dial, args)
	}
	if err != nil {
		return 0, err
	}
	return len(messages), nil
}

func rpush(ctx context.Context, connect func(context.Context) (redis.Conn, error), args []any) error {
	conn, err := connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = redis.DoContext(conn, ctx, "RPUSH", args...)
	return err
}

func (r *redisSender) close() { r.pool.Close() }
