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
	"holdfast/internal/testsupport/ports"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/receivers"
)

// runAdmin runs "holdfast admin" against the server.
func (s *server) runAdmin(ctx context.Context, args ...string) ([]byte, error) {
	return runAdminCommand(ctx, s.binary, "https://"+s.address, s.caFile(), args...)
}

func (s *server) caFile() string { return filepath.Join(s.data, "certs", "ca.pem") }

// connect creates the S3 client for a server that has started.
func (s *server) connect() error {
	roots, err := s.rootCAs()
	if err != nil {
		return err
	}
	s.fronts = load.NewFronts(load.ClientConfig{User: accessKey, Password: secretKey, Roots: roots})
	_, err = s.fronts.Add(s.address, s.address)
	return err
}

// brokers lists the event receivers that run as separate processes.
var brokers = []struct {
	kind, program string // program is empty if the harness emulates the broker
	make          func(dir, port string) (receivers.Receiver, error)
}{
	{"redis", "redis-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewRedis(dir, port), nil }},
	{"nats", "nats-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewNATS(dir, port), nil }},
	{"kafka", "", func(dir, port string) (receivers.Receiver, error) { return receivers.NewKafka(dir, port) }},
	{"amqp", "rabbitmq-server", func(dir, port string) (receivers.Receiver, error) { return receivers.NewRabbitMQ(dir, port) }},
}

// setUp starts all destinations concurrently and configures the server to send changes to them.
func (t *deliveryTest) setUp(ctx context.Context) error {
	hook, err := receivers.NewWebhook()
	if err != nil {
		return err
	}
	t.destinations = []*destination{{Receiver: hook, name: "webhook"}}
	add := [][]string{{"--url", "http://" + hook.Address}} // "target add" arguments for each destination
	for _, q := range brokers {
		if q.program != "" {
			if _, err := exec.LookPath(q.program); err != nil {
				t.page.Skip(q.kind, q.program+" is not installed")
				continue
			}
		}
		dir := filepath.Join(t.srv.dir, q.kind)
		// The port stays reserved until this process exits, so that the receiver can reuse it after
		// a restart.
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
		t.destinations = append(t.destinations, &destination{Receiver: r, name: q.kind})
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
	for _, p := range t.destinations {
		start = append(start, func(ctx context.Context) error { return p.setMode(ctx, receivers.Healthy) })
	}
	if err := errors.Join(t.createBucket(ctx, t.srv), runConcurrently(ctx, start)); err != nil {
		return err
	}
	for i, p := range t.destinations {
		if _, err := t.srv.runAdmin(ctx, append([]string{"target", "add", p.name, "--kind", p.name}, add[i]...)...); err != nil {
			return err
		}
	}
	if err := t.configureNotifications(ctx); err != nil {
		return err
	}
	return t.addReplicationTargets(ctx)
}

// runConcurrently calls all funcs concurrently and joins their errors.
func runConcurrently(ctx context.Context, funcs []func(context.Context) error) error {
	errs := make([]error, len(funcs))
	var done sync.WaitGroup
	for i, do := range funcs {
		done.Go(func() { errs[i] = do(ctx) })
	}
	done.Wait()
	return errors.Join(errs...)
}

// addReplicationTargets configures replication to the remote site and the third-party store.
func (t *deliveryTest) addReplicationTargets(ctx context.Context) error {
	t.destinations = append(t.destinations, &destination{Receiver: t.store, name: storeName, newestOnly: true}, &destination{Receiver: t.remoteSite, name: siteName, allKeys: true})
	if err := errors.Join(t.remoteSite.registerTarget(ctx), t.store.registerTarget(ctx, receivers.StoreRegion)); err != nil {
		return err
	}
	return t.putBucketConfig(ctx, "replication", storeRules())
}

// configureNotifications subscribes each receiver to the events of its keys.
func (t *deliveryTest) configureNotifications(ctx context.Context) error {
	var b strings.Builder
	b.WriteString("<NotificationConfiguration>")
	for _, p := range t.destinations {
		fmt.Fprintf(&b, "<QueueConfiguration><Queue>arn:aws:sqs:::%s</Queue><Filter><S3Key><FilterRule><Name>prefix</Name><Value>%[1]s/</Value></FilterRule></S3Key></Filter>"+
			"<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event><Event>s3:ObjectTagging:*</Event></QueueConfiguration>", p.name)
	}
	b.WriteString("</NotificationConfiguration>")
	return t.putBucketConfig(ctx, "notification", b.String())
}

// putBucketConfig sets a subresource of the source bucket, such as "notification".
func (t *deliveryTest) putBucketConfig(ctx context.Context, subresource, body string) error {
	ca, err := os.ReadFile(t.srv.caFile())
	if err != nil {
		return err
	}
	owner, err := client.New("https://"+t.srv.address, string(ca), "us-east-1", rootCredentials(), 1)
	if err != nil {
		return err
	}
	defer owner.Close()
	_, err = owner.DoDocument(ctx, http.MethodPut, sourceBucket, "", url.Values{subresource: {""}}, []byte(body))
	return err
}

func (t *deliveryTest) createBucket(ctx context.Context, srv *server) error {
	c := srv.fronts.All()[0].Core()
	return errors.Join(c.MakeBucket(ctx, sourceBucket, minio.MakeBucketOptions{}), c.EnableVersioning(ctx, sourceBucket))
}
