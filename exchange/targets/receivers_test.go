//go:build integration

package targets

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"holdfast/internal/testsupport/ports"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// receiver is a test server that accepts events and returns the received messages in order.
type receiver struct {
	target   Target
	messages func(t *testing.T, n int) []string
}

// freePort reserves a loopback port until the test ends.
func freePort(t *testing.T) string {
	t.Helper()
	address, release, err := ports.Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	_, port, _ := net.SplitHostPort(address)
	return port
}

// runServer starts a program and waits until its port accepts connections.
func runServer(t *testing.T, port string, env []string, name string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		slowtest.Unavailable(t, "%s is not installed", name)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(cmd.Environ(), env...)
	cmd.WaitDelay = time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	// Kill the whole process group, because a wrapper script would leave the server running.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	t.Cleanup(func() { cancel(); <-ended })
	for range 6000 { // RabbitMQ can take minutes to start on a busy machine
		if conn, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
			conn.Close()
			return
		}
		select {
		case <-ended:
			t.Fatalf("%s exited: %s\n%s", name, cmd.ProcessState, &out)
		case <-time.After(50 * time.Millisecond):
		}
	}
	cancel()
	<-ended
	t.Fatalf("%s is not accepting connections:\n%s", name, &out)
}

func webhookReceiver(t *testing.T) receiver {
	var mu sync.Mutex
	var got []string
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		got = append(got, string(body))
	}))
	t.Cleanup(s.Close)
	return receiver{Target{Kind: Webhook, URL: s.URL + "/s3"}, func(*testing.T, int) []string {
		mu.Lock()
		defer mu.Unlock()
		return got
	}}
}

func redisReceiver(t *testing.T) receiver {
	port := freePort(t)
	runServer(t, port, nil, "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "")
	return receiver{Target{Kind: Redis, URL: "redis://127.0.0.1:" + port + "/1", Topic: "events"}, func(t *testing.T, _ int) []string {
		c, err := redis.Dial("tcp", "127.0.0.1:"+port, redis.DialDatabase(1))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		all, err := redis.Strings(c.Do("LRANGE", "events", 0, -1))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}}
}

func natsReceiver(t *testing.T) receiver {
	port := freePort(t)
	runServer(t, port, nil, "nats-server", "-js", "-a", "127.0.0.1", "-p", port, "-sd", t.TempDir())
	conn, err := nats.Connect("nats://127.0.0.1:" + port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "s3", Subjects: []string{"s3.>"}})
	if err != nil {
		t.Fatal(err)
	}
	return receiver{Target{Kind: NATS, URL: "nats://127.0.0.1:" + port, Topic: "s3.events"}, func(t *testing.T, n int) (all []string) {
		for i := range n {
			m, err := s.GetMsg(t.Context(), uint64(i+1))
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, string(m.Data))
		}
		return all
	}}
}

// kafkaReceiver uses a fake broker, or a new topic on the broker at HOLDFAST_TEST_KAFKA if that is
// set.
func kafkaReceiver(t *testing.T) receiver {
	if broker := os.Getenv("HOLDFAST_TEST_KAFKA"); broker != "" {
		topic := "events-" + rand.Text() // created by the dummy record produced below
		c, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.AllowAutoTopicCreation())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return receiver{Target{Kind: Kafka, URL: "kafka://" + broker, Topic: topic}, func(t *testing.T, n int) []string {
			return consume(t, broker, topic, n+1)[1:]
		}}
	}
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "events"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	brokers := strings.Join(cluster.ListenAddrs(), ",")
	return receiver{Target{Kind: Kafka, URL: "kafka://" + brokers, Topic: "events"}, func(t *testing.T, n int) []string { return consume(t, brokers, "events", n) }}
}

// consume reads the first n messages of a topic.
func consume(t *testing.T, brokers, topic string, n int) (all []string) {
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), sendTimeout)
	defer cancel()
	for len(all) < n && ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { all = append(all, string(r.Value)) })
	}
	return all
}

// runRabbitMQ starts RabbitMQ and returns its port and a function that evaluates an Erlang
// expression in it.
func runRabbitMQ(t *testing.T) (port string, eval func(string)) {
	t.Helper()
	if os.Getenv("HOLDFAST_TEST_RABBITMQ") == "" {
		t.Skip("RabbitMQ takes ten seconds to start: run make rabbitmq")
	}
	dir, names, control := t.TempDir(), freePort(t), freePort(t)
	port = freePort(t)
	// otherwise Erlang starts an epmd that outlives the test
	runServer(t, names, nil, "epmd", "-address", "127.0.0.1", "-port", names)
	runServer(t, port, []string{"RABBITMQ_NODE_PORT=" + port, "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODENAME=events" + port + "@localhost", "RABBITMQ_DIST_PORT=" + control,
		"RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir, "RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins", "HOME=" + dir, "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + names,
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}"}, "/usr/lib/rabbitmq/bin/rabbitmq-server")
	return port, func(expression string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "erl_call", "-address", "127.0.0.1:"+control, "-e")
		cmd.Env, cmd.Stdin = append(os.Environ(), "HOME="+dir), strings.NewReader(expression+"\n")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "{ok,") {
			t.Fatalf("%s: %s: %v", expression, out, err)
		}
	}
}

func amqpReceiver(t *testing.T) receiver {
	port, _ := runRabbitMQ(t)
	conn, err := amqp.Dial("amqp://guest:guest@127.0.0.1:" + port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("events", false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return receiver{Target{Kind: AMQP, URL: "amqp://127.0.0.1:" + port, Topic: "events"}, func(t *testing.T, _ int) (all []string) {
		for {
			m, ok, err := ch.Get("events", true)
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				return all
			}
			all = append(all, string(m.Body))
		}
	}}
}

// TestReceiversGetAllEventsInOrder sends the same events to each kind of target.
func TestReceiversGetAllEventsInOrder(t *testing.T) {
	for kind, start := range map[string]func(*testing.T) receiver{Webhook: webhookReceiver, Redis: redisReceiver, NATS: natsReceiver, Kafka: kafkaReceiver, AMQP: amqpReceiver} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.target.Name = "x"
			if err := r.target.Validate(); err != nil {
				t.Fatal(err)
			}
			s, err := newMessageSender(&r.target, &Credentials{})
			if err != nil {
				t.Fatal(err)
			}
			defer s.close()
			const keys, each = 5, 20
			var events []*metapb.Event
			for n := range keys * each {
				events = append(events, newEvent(fmt.Sprint("key ", n%keys), n+1))
			}
			if n, err := deliver(t.Context(), s, &r.target, events); n != len(events) || err != nil {
				t.Fatalf("%d of %d arrived: %v", n, len(events), err)
			}
			last, all := map[string]string{}, r.messages(t, len(events))
			for _, text := range all {
				var m struct{ Records []eventRecord }
				if err := json.Unmarshal([]byte(text), &m); err != nil || len(m.Records) != 1 {
					t.Fatalf("%s: %v", text, err)
				}
				o := m.Records[0].S3.Object
				if o.Sequencer <= last[o.Key] {
					t.Errorf("%s of %s came after %s", o.Sequencer, o.Key, last[o.Key])
				}
				last[o.Key] = o.Sequencer
			}
			if len(all) != len(events) || len(last) != keys {
				t.Errorf("%d messages of %d keys, want %d of %d", len(all), len(last), len(events), keys)
			}
		})
	}
}

// TestUnreachableReceiversFail checks that no event counts as delivered to an unreachable receiver.
func TestUnreachableReceiversFail(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	for kind, address := range map[string]string{Webhook: "http://", Redis: "redis://", NATS: "nats://", AMQP: "amqp://"} {
		target := Target{Name: "x", Kind: kind, URL: address + "127.0.0.1:" + port}
		if kind != Webhook {
			target.Topic = "events"
		}
		if err := target.Validate(); err != nil {
			t.Fatal(err)
		}
		s, err := newMessageSender(&target, &Credentials{User: "me", Password: "hidden"})
		if err != nil {
			t.Fatal(err)
		}
		n, err := deliver(t.Context(), s, &target, []*metapb.Event{newEvent("a", 1)})
		if n != 0 || err == nil || errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %d arrived, %v", kind, n, err)
		}
		s.close()
	}
}
