package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/client"
	"holdfast/internal/ports"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/receivers"
)

// runAdmin runs "holdfast admin" against the server.
func (s *server) admin(ctx context.Context, args ...string) ([]byte, error) {
	return operator(ctx, s.binary, "https://"+s.address, s.ca(), args...)
}

func (s *server) ca() string { return filepath.Join(s.data, "certs", "ca.pem") }

// connect creates the S3 client for a server that has started.
func (s *server) meet() error {
	roots, err := s.roots()
	if err != nil {
		return err
	}
	s.fronts = load.NewFronts(load.Access{User: accessKey, Password: secretKey, Roots: roots})
	_, err = s.fronts.Add(s.address, s.address)
	return err
}

// brokers lists the event receivers that run as separate processes.
var queues = []struct {
	kind, program string // program is empty if the harness emulates the broker
	make          func(dir, port string) (receivers.Receiver, error)
}{
	{"redis", "redis-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewRedis(dir, port), nil }},
	{"nats", "nats-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewNATS(dir, port), nil }},
	{"kafka", "", func(dir, port string) (receivers.Receiver, error) { return receivers.NewKafka(dir, port) }},
	{"amqp", "rabbitmq-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewRabbitMQ(dir, port) }},
}

// setUp starts all destinations concurrently and configures the server to send changes to them.
func (t *relay) prepare(ctx context.Context) error {
	hook, err := receivers.NewWebhook()
	if err != nil {
		return err
	}
	t.parties = []*party{{Receiver: hook, name: "webhook"}}
	add := [][]string{{"--url", "http://" + hook.Address}} // "target add" arguments for each destination
	for _, q := range queues {
		if q.program != "" {
			if _, err := exec.LookPath(q.program); err != nil {
				t.page.Skip(q.kind, q.program+" is not installed")
				continue
			}
		}
		dir := filepath.Join(t.srv.dir, q.kind)
		// held until this process exits, because the receiver is restarted
		address, _, err := ports.Reserve("127.0.0.1")
		if err == nil {
			err = os.Mkdir(dir, 0o700)
		}
		if err != nil {
			return err
		}
		_, port, _ := net.SplitHostPort(address)
		r, err := q.make(dir, port)
		if err != nil {
			return err
		}
		t.parties = append(t.parties, &party{Receiver: r, name: q.kind})
		add = append(add, []string{"--url", q.kind + "://" + address, "--topic", receivers.Topic})
		if q.kind == "nats" {
			file := filepath.Join(dir, "user.env")
			if err := os.WriteFile(file, []byte("USER="+receivers.NATSUser+"\nPASSWORD="+receivers.NATSPassword+"\n"), 0o600); err != nil {
				return err
			}
			add[len(add)-1] = append(add[len(add)-1], "--target-credentials", file)
		}
	}
	start := []func(context.Context) error{t.startSite, t.startStore}
	for _, p := range t.parties {
		start = append(start, func(ctx context.Context) error { return p.become(ctx, receivers.Works) })
	}
	if err := errors.Join(t.makeBucket(ctx, t.srv), atOnce(ctx, start)); err != nil {
		return err
	}
	for i, p := range t.parties {
		if _, err := t.srv.admin(ctx, append([]string{"target", "add", p.name, "--kind", p.name}, add[i]...)...); err != nil {
			return err
		}
	}
	if err := t.putEvents(ctx); err != nil {
		return err
	}
	return t.addStores(ctx)
}

// runConcurrently calls all funcs concurrently and joins their errors.
func atOnce(ctx context.Context, all []func(context.Context) error) error {
	errs := make([]error, len(all))
	var done sync.WaitGroup
	for i, do := range all {
		done.Go(func() { errs[i] = do(ctx) })
	}
	done.Wait()
	return errors.Join(errs...)
}

// addReplicationTargets configures replication to the remote site and the third-party store.
func (t *relay) addStores(ctx context.Context) error {
	t.parties = append(t.parties, &party{Receiver: t.store, name: storeName, newest: true}, &party{Receiver: t.away, name: siteName, every: true})
	if err := errors.Join(t.away.introduce(ctx), t.store.introduce(ctx, receivers.StoreRegion)); err != nil {
		return err
	}
	return t.put(ctx, "replication", storeRules())
}

// configureNotifications subscribes each receiver to the events of its keys.
func (t *relay) putEvents(ctx context.Context) error {
	var b strings.Builder
	b.WriteString("<NotificationConfiguration>")
	for _, p := range t.parties {
		fmt.Fprintf(&b, "<QueueConfiguration><Queue>arn:aws:sqs:::%s</Queue><Filter><S3Key><FilterRule><Name>prefix</Name><Value>%[1]s/</Value></FilterRule></S3Key></Filter>"+
			"<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event><Event>s3:ObjectTagging:*</Event></QueueConfiguration>", p.name)
	}
	b.WriteString("</NotificationConfiguration>")
	return t.put(ctx, "notification", b.String())
}

// putBucketConfig sets a subresource of the source bucket, such as "notification".
func (t *relay) put(ctx context.Context, setting, text string) error {
	ca, err := os.ReadFile(t.srv.ca())
	if err != nil {
		return err
	}
	owner, err := client.New("https://"+t.srv.address, string(ca), "us-east-1", root(), 1)
	if err != nil {
		return err
	}
	defer owner.Close()
	_, err = owner.Document(ctx, http.MethodPut, toldBucket, "", url.Values{setting: {""}}, []byte(text))
	return err
}

func (t *relay) makeBucket(ctx context.Context, at *server) error {
	c := at.fronts.All()[0].Core()
	return errors.Join(c.MakeBucket(ctx, toldBucket, minio.MakeBucketOptions{}), c.EnableVersioning(ctx, toldBucket))
}
