package receivers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// NATS is a real NATS server with one JetStream stream.
type NATS struct {
	*Program
	Inbox
	dir, address, config string
	rejecting            bool
	consumed             uint64 // number of messages read so far
}

// The NATS user names and their shared password.
const (
	NATSUser     = "holdfast"
	natsReader   = "reader"
	NATSPassword = "of-the-harness"
)

// NewNATS returns a NATS server that has not been started.
func NewNATS(dir, port string) *NATS {
	address, config := "127.0.0.1:"+port, filepath.Join(dir, "nats.conf")
	return &NATS{Program: newProgram(dir, address, "nats-server", "-c", config), dir: dir, address: address, config: config}
}

// SetMode implements Receiver.
func (n *NATS) SetMode(ctx context.Context, mode Mode) error {
	deny := ""
	if mode == Rejecting {
		deny = `, permissions: {publish: {deny: "` + Topic + `"}}`
	}
	text := fmt.Sprintf("listen: %q\njetstream: {store_dir: %q}\nauthorization: {users: [{user: %s, password: %s%s}, {user: %s, password: %s}]}\n",
		n.address, n.dir, NATSUser, NATSPassword, deny, natsReader, NATSPassword)
	if err := os.WriteFile(n.config, []byte(text), 0o600); err != nil {
		return err
	}
	if err := n.Program.SetMode(ctx, mode); err != nil || mode.IsUnreachable() {
		return err
	}
	if n.rejecting != (mode == Rejecting) {
		n.rejecting = !n.rejecting
		if err := n.process.Signal(syscall.SIGHUP); err != nil { // reloads the configuration file
			return err
		}
		if err := pollUntil(ctx, func() bool { return n.deniesPublish() == n.rejecting }); err != nil {
			return fmt.Errorf("nats did not reload its configuration: %w", err)
		}
	}
	if mode == Full { // Read all messages first, because the stream may discard old messages once it has a size limit.
		if _, err := n.Missing(ctx, nil); err != nil {
			return err
		}
	}
	return n.withJetStream(ctx, func(js jetstream.JetStream) error {
		most := int64(-1)
		if mode == Full {
			stream, err := js.Stream(ctx, "s3")
			if err != nil {
				return err
			}
			most = int64(max(1, stream.CachedInfo().State.Msgs))
		}
		_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "s3", Subjects: []string{Topic}, Discard: jetstream.DiscardNew, MaxMsgs: most})
		return err
	})
}

// deniesPublish reports whether the server rejects events. It tests this by publishing a harmless
// empty event.
func (n *NATS) deniesPublish() bool {
	conn, err := nats.Connect("nats://"+n.address, nats.UserInfo(NATSUser, NATSPassword), nats.Timeout(readTimeout), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		return !n.rejecting // makes the caller poll again
	}
	defer conn.Close()
	if errors.Join(conn.Publish(Topic, []byte("{}")), conn.FlushTimeout(readTimeout)) != nil {
		return !n.rejecting
	}
	return errors.Is(conn.LastError(), nats.ErrPermissionViolation)
}

// withJetStream calls fn with a JetStream client. It retries on errors, because the server closes
// connections when it reloads its configuration.
func (n *NATS) withJetStream(ctx context.Context, fn func(jetstream.JetStream) error) error {
	for end := time.Now().Add(readTimeout); ; {
		err := n.tryJetStream(ctx, fn)
		if err == nil || time.Now().After(end) || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (n *NATS) tryJetStream(ctx context.Context, fn func(jetstream.JetStream) error) error {
	conn, err := nats.Connect("nats://"+n.address, nats.UserInfo(natsReader, NATSPassword), nats.Timeout(readTimeout))
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(readTimeout))
	if err == nil {
		err = fn(js)
	}
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	return ctx.Err()
}

// Missing implements Receiver.
func (n *NATS) Missing(ctx context.Context, changesByKey map[string][]Change) ([]Change, error) {
	err := n.withJetStream(ctx, func(js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, "s3")
		if err != nil {
			return err
		}
		for {
			m, err := stream.GetMsg(ctx, n.consumed+1)
			if errors.Is(err, jetstream.ErrMsgNotFound) {
				return nil
			}
			if err == nil {
				err = n.AddMessage(m.Data)
			}
			if err != nil {
				return err
			}
			n.consumed++
		}
	})
	return n.Inbox.Missing(changesByKey), err
}
