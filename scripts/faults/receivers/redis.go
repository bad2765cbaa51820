package receivers

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"
)

// Redis is a real Redis server. It keeps acknowledged messages even if its process is killed.
type Redis struct {
	*Program
	Inbox
	endpoint string
	consumed int64 // number of messages read so far
}

// readTimeout is the timeout for querying a receiver. It is long enough for a receiver in Slow
// mode.
const readTimeout = 30 * time.Second

// NewRedis returns a Redis server that has not been started.
func NewRedis(dir, port string) *Redis {
	address := "127.0.0.1:" + port
	return &Redis{
		Program:  newProgram(dir, address, "redis-server", "--port", port, "--bind", "127.0.0.1", "--dir", dir, "--save", "", "--appendonly", "yes", "--appendfsync", "always"),
		endpoint: address,
	}
}

// SetMode implements Receiver.
func (r *Redis) SetMode(ctx context.Context, mode Mode) error {
	if err := r.Program.SetMode(ctx, mode); err != nil || mode.IsUnreachable() {
		return err
	}
	memory, right := "0", "+rpush"
	switch mode {
	case Full:
		memory = "1" // the default noeviction policy then rejects writes
	case Rejecting:
		right = "-rpush"
	}
	if _, err := r.do(ctx, "CONFIG", "SET", "maxmemory", memory); err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	_, err := r.do(ctx, "ACL", "SETUSER", "default", right)
	return err
}

// do runs a command on a new connection, because the server may have been restarted.
func (r *Redis) do(ctx context.Context, name string, args ...any) (any, error) {
	conn, err := redis.DialContext(ctx, "tcp", r.endpoint, redis.DialReadTimeout(readTimeout))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for end := time.Now().Add(readTimeout); ; time.Sleep(20 * time.Millisecond) {
		reply, err := redis.DoContext(conn, ctx, name, args...)
		// After a restart Redis accepts connections before it has loaded its data.
		if err == nil || !strings.HasPrefix(err.Error(), "LOADING") || time.Now().After(end) {
			return reply, err
		}
	}
}

// Missing implements Receiver.
func (r *Redis) Missing(ctx context.Context, changesByKey map[string][]Change) ([]Change, error) {
	messages, err := redis.Strings(r.do(ctx, "LRANGE", Topic, r.consumed, -1))
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	for _, m := range messages {
		if err := r.AddMessage([]byte(m)); err != nil {
			return nil, err
		}
		r.consumed++
	}
	return r.Inbox.Missing(changesByKey), nil
}
