//go:build integration

package targets

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holdfast/proto/metapb"
)

// freezingProxy forwards connections to a server. Once frozen, it keeps them open but forwards
// nothing.
type freezingProxy struct {
	listener net.Listener
	frozen   atomic.Bool
	thaw     chan struct{}
	work     sync.WaitGroup
}

func newFreezingProxy(t *testing.T, server string) *freezingProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &freezingProxy{listener: l, thaw: make(chan struct{})}
	f.work.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", server)
			if err != nil {
				client.Close()
				continue
			}
			f.work.Go(func() { f.forward(client, to) })
			f.work.Go(func() { f.forward(to, client) })
		}
	})
	t.Cleanup(func() { close(f.thaw); l.Close(); f.work.Wait() })
	return f
}

func (f *freezingProxy) forward(from, to net.Conn) {
	defer to.Close()
	defer from.Close()
	stop := make(chan struct{})
	defer close(stop)
	go func() { // unblock the pending read on cleanup
		select {
		case <-f.thaw:
			from.Close()
		case <-stop:
		}
	}()
	for b := make([]byte, 4096); ; {
		n, err := from.Read(b)
		if f.frozen.Load() {
			<-f.thaw
			return
		}
		if _, failed := to.Write(b[:n]); failed != nil || err != nil {
			return
		}
	}
}

// TestHungReceiverTimesOut checks that delivery to a hung receiver fails in bounded time, and that
// closing the connection does not block.
func TestHungReceiverTimesOut(t *testing.T) {
	for kind, start := range map[string]func(*testing.T) receiver{Webhook: webhookReceiver, Redis: redisReceiver, NATS: natsReceiver, AMQP: amqpReceiver} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := start(t)
			u, err := url.Parse(r.target.URL)
			if err != nil {
				t.Fatal(err)
			}
			f := newFreezingProxy(t, u.Host)
			u.Host = f.listener.Addr().String()
			r.target.Name, r.target.URL = "x", u.String()
			checkHungDelivery(t, &r.target, func() { f.frozen.Store(true) })
		})
	}
}

// TestKafkaBrokerFailureTimesOut covers a broker that fails after it has received a record.
func TestKafkaBrokerFailureTimesOut(t *testing.T) {
	if os.Getenv("HOLDFAST_TEST_KAFKA") != "" {
		t.Skip("cannot stop an external broker")
	}
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "events"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	checkHungDelivery(t, &Target{Name: "x", Kind: Kafka, URL: "kafka://" + strings.Join(cluster.ListenAddrs(), ","), Topic: "events"}, func() {
		cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			return nil, errors.New("the broker goes away"), true // after receiving the record
		})
	})
}

// checkHungDelivery delivers one event, calls hang, and checks that the next delivery fails instead
// of blocking.
func checkHungDelivery(t *testing.T, target *Target, hang func()) {
	t.Helper()
	if err := target.Validate(); err != nil {
		t.Fatal(err)
	}
	s, err := newMessageSender(target, &Credentials{})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := deliver(t.Context(), s, target, []*metapb.Event{newEvent("a", 1)}); n != 1 || err != nil {
		t.Fatalf("%d arrived, %v", n, err)
	}
	hang()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if n, err := deliver(t.Context(), s, target, []*metapb.Event{newEvent("a", 2)}); n != 0 || err == nil {
			t.Errorf("reported %d events as delivered, %v", n, err)
		}
		s.close()
	}()
	select {
	case <-ended:
	case <-time.After(10 * sendTimeout):
		t.Error("delivery is still blocked")
	}
}

// TestNATSReportsPermissionViolation checks that the server's asynchronous error is returned for a
// denied publish, which gets no reply.
func TestNATSReportsPermissionViolation(t *testing.T) {
	t.Parallel()
	port, dir := freePort(t), t.TempDir()
	config := filepath.Join(dir, "nats.conf")
	text := fmt.Sprintf("listen: \"127.0.0.1:%s\"\njetstream: {store_dir: %q}\nauthorization: {users: [{user: me, password: hidden, permissions: {publish: {deny: [events]}}}]}\n", port, dir)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	runServer(t, port, nil, "nats-server", "-c", config)
	for _, core := range []bool{false, true} {
		target := Target{Name: "x", Kind: NATS, URL: "nats://127.0.0.1:" + port, Topic: "events", Core: core}
		if err := target.Validate(); err != nil {
			t.Fatal(err)
		}
		s, err := newMessageSender(&target, &Credentials{User: "me", Password: "hidden"})
		if err != nil {
			t.Fatal(err)
		}
		if n, err := deliver(t.Context(), s, &target, []*metapb.Event{newEvent("a", 1)}); n != 0 || !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("core %t: reported %d events as delivered, %v", core, n, err)
		}
		s.close()
	}
}

// TestRecreatedKafkaTopicReceivesEvents covers a topic whose ID changes because it was recreated.
func TestRecreatedKafkaTopicReceivesEvents(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	number, err := strconv.Atoi(port)
	if err != nil {
		t.Fatal(err)
	}
	target := Target{Name: "x", Kind: Kafka, URL: "kafka://127.0.0.1:" + port, Topic: "events"}
	if err := target.Validate(); err != nil {
		t.Fatal(err)
	}
	s, err := newMessageSender(&target, &Credentials{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for again := range 2 {
		cluster := startKafka(t, number)
		for try := 0; ; try++ { // the first attempt detects the change
			n, err := deliver(t.Context(), s, &target, []*metapb.Event{newEvent("a", 1)})
			if n == 1 && err == nil {
				break
			}
			if again == 0 || try == 3 {
				t.Fatal(n, err)
			}
		}
		if err := s.send(t.Context(), &message{body: []byte("{}")}); err != nil {
			t.Error(err)
		}
		cluster.Close()
	}
}

// startKafka starts a fake broker on a port that may have just been closed. It retries, because
// processes forked by other tests can hold the port for a few milliseconds.
func startKafka(t *testing.T, port int) *kfake.Cluster {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		cluster, err := kfake.NewCluster(kfake.Ports(port), kfake.NumBrokers(1), kfake.SeedTopics(1, "events"))
		if err == nil {
			return cluster
		}
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// TestRabbitMQReportsRejectionReason checks that the error includes the broker's reason for
// rejecting messages.
func TestRabbitMQReportsRejectionReason(t *testing.T) {
	t.Parallel()
	port, eval := runRabbitMQ(t)
	for _, c := range []struct{ setting, why string }{
		{`vm_memory_monitor:set_vm_memory_high_watermark(0).`, "low on memory"},
		{`vm_memory_monitor:set_vm_memory_high_watermark(0.4), rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<"/">>, <<".*">>, <<"^$">>, <<".*">>, <<"test">>).`, "ACCESS_REFUSED"},
	} {
		eval(c.setting)
		target := Target{Name: "x", Kind: AMQP, URL: "amqp://127.0.0.1:" + port, Topic: "events"}
		if err := target.Validate(); err != nil {
			t.Fatal(err)
		}
		s, err := newMessageSender(&target, &Credentials{})
		if err != nil {
			t.Fatal(err)
		}
		if n, err := deliver(t.Context(), s, &target, []*metapb.Event{newEvent("a", 1)}); n != 0 || err == nil || !strings.Contains(err.Error(), c.why) {
			t.Errorf("reported %d events as delivered, %v; want %s", n, err, c.why)
		}
		s.close()
	}
}
