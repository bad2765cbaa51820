package receivers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"holdfast/internal/testsupport/ports"
)

// RabbitMQ is a real RabbitMQ server with one durable queue.
type RabbitMQ struct {
	*Program
	Inbox
	dir, address string
	// epmd is the Erlang port mapper. It is started explicitly, because it would outlive the server
	// if Erlang started it.
	epmd    *Program
	control string // address at which the server accepts Erlang expressions
	stopped bool
}

// rabbitServer is the path of the RabbitMQ server on Debian. The rabbitmq-server script in PATH is
// not used, because it switches to another user.
const rabbitServer = "/usr/lib/rabbitmq/bin/rabbitmq-server"

// NewRabbitMQ returns a RabbitMQ server that has not been started. It reserves two additional
// ports.
func NewRabbitMQ(dir, port string) (*RabbitMQ, error) {
	var more [2]string
	for i := range more {
		// The port stays reserved until this process exits, because the server needs it again after
		// each restart.
		address, _, err := ports.Reserve("127.0.0.1")
		if err != nil {
			return nil, err
		}
		_, more[i], _ = net.SplitHostPort(address)
	}
	address, names, control := "127.0.0.1:"+port, more[0], more[1]
	return &RabbitMQ{
		dir: dir, address: address, control: "127.0.0.1:" + control,
		epmd: newProgram(dir, "127.0.0.1:"+names, "epmd", "-address", "127.0.0.1", "-port", names),
		Program: newProgram(dir, address, "env", "HOME="+dir, "ERL_EPMD_PORT="+names, "ERL_EPMD_ADDRESS=127.0.0.1",
			"RUNNING_UNDER_SYSTEMD=true", // makes the script exec the server instead of leaving a shell in between
			"RABBITMQ_NODE_PORT="+port, "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_DIST_PORT="+control, "RABBITMQ_NODENAME=events"+port+"@localhost",
			"RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir, "RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(dir, "plugins"),
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}", rabbitServer),
	}, nil
}

// SetMode implements Receiver. In Down mode it stops the broker but keeps the Erlang process
// running, because that process is very slow to start. In Full mode it sets the memory watermark to
// zero.
func (r *RabbitMQ) SetMode(ctx context.Context, mode Mode) error {
	if r.epmd.process == nil {
		if err := r.epmd.SetMode(ctx, Healthy); err != nil {
			return err
		}
	}
	if mode == Down {
		r.stopped = true
		return errors.Join(r.Program.SetMode(ctx, Healthy), r.eval(ctx, "ok = rabbit:stop(), done."))
	}
	if r.stopped {
		if err := r.eval(ctx, "ok = rabbit:start(), done."); err != nil {
			return err
		}
		r.stopped = false
	}
	if err := r.Program.SetMode(ctx, mode); err != nil || mode.IsUnreachable() {
		return err
	}
	memory, write := "0.4", ".*"
	switch mode {
	case Full:
		memory = "0"
	case Rejecting:
		write = "^$"
	}
	// Close the connections if the permissions change, because RabbitMQ channels cache permissions
	// for a minute.
	if err := r.eval(ctx, `ok = vm_memory_monitor:set_vm_memory_high_watermark(`+memory+`),
		[#{write := Was}] = [maps:from_list(P) || P <- rabbit_auth_backend_internal:list_user_permissions(<<"guest">>)],
		ok = rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<"/">>, <<".*">>, <<"`+write+`">>, <<".*">>, <<"faults">>),
		[rabbit_networking:close_connection(C, "the permissions have changed") || Was =/= <<"`+write+`">>, C <- rabbit_networking:connections()],
		done.`); err != nil {
		return err
	}
	return r.withChannel(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(Topic, true, false, false, false, nil)
		return err
	})
}

// Abort kills the server and its port mapper.
func (r *RabbitMQ) Abort() { r.Program.Abort(); r.epmd.Abort() }

// eval evaluates an Erlang expression on the server. The expression must return the atom 'done'.
func (r *RabbitMQ) eval(ctx context.Context, expression string) error {
	cmd := exec.CommandContext(ctx, "erl_call", "-address", r.control, "-timeout", fmt.Sprint(int(readTimeout.Seconds())), "-e")
	cmd.Env, cmd.Stdin = append(os.Environ(), "HOME="+r.dir), strings.NewReader(expression+"\n")
	out, err := cmd.CombinedOutput()
	if err == nil && string(out) == "{ok, done}" {
		return nil
	}
	return fmt.Errorf("rabbitmq: cannot change settings: %s: %v", out, err)
}

func (r *RabbitMQ) withChannel(fn func(*amqp.Channel) error) error {
	conn, err := amqp.DialConfig("amqp://guest:guest@"+r.address, amqp.Config{Dial: amqp.DefaultDial(readTimeout)})
	if err != nil {
		return fmt.Errorf("rabbitmq: %w", err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = fn(ch)
	}
	if err != nil {
		return fmt.Errorf("rabbitmq: %w", err)
	}
	return nil
}

// Missing implements Receiver. It moves all messages from the queue to the inbox.
func (r *RabbitMQ) Missing(_ context.Context, changesByKey map[string][]Change) ([]Change, error) {
	err := r.withChannel(func(ch *amqp.Channel) error {
		for last := uint64(0); ; {
			m, ok, err := ch.Get(Topic, false)
			if err == nil && !ok {
				if last == 0 {
					return nil
				}
				return ch.Ack(last, true)
			}
			if err == nil {
				err = r.AddMessage(m.Body)
			}
			if err != nil {
				return err
			}
			last = m.DeliveryTag
		}
	})
	return r.Inbox.Missing(changesByKey), err
}
