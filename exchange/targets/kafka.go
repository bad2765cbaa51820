package targets

import (
	"context"
	"crypto/tls"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// kafkaSender produces events to a Kafka topic. Events for the same key go to the same partition,
// in order.
type kafkaSender struct {
	options []kgo.Opt
	topic   string

	mu      sync.Mutex
	client  *kafkaClient // created on demand
	closed  bool
	closing sync.WaitGroup // failed clients that are being closed
}

// kafkaClient is a Kafka client that is shared by concurrent deliveries. It is replaced after any
// failure. Otherwise, if the topic had been deleted and recreated, the client would keep using the
// old topic ID.
type kafkaClient struct {
	*kgo.Client
	users sync.WaitGroup
}

func newKafkaSender(target *Target, creds *Credentials, config *tls.Config) (sender, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(target.addr.brokers...),
		kgo.ClientID("holdfast"),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordDeliveryTimeout(sendTimeout),
		// Without this option, the client waits forever if a broker fails after receiving a record.
		kgo.AllowIdempotentProduceCancellation(),
		kgo.DialTimeout(dialTimeout),
		kgo.ProducerLinger(0), // the outbox has already batched the events
	}
	if config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	if creds.User != "" {
		options = append(options, kgo.SASL(plain.Auth{User: creds.User, Pass: creds.Password}.AsMechanism()))
	}
	if err := kgo.ValidateOpts(options...); err != nil {
		return nil, err
	}
	return &kafkaSender{options: options, topic: target.Topic}, nil
}

// acquireClient returns the shared client. The caller must call users.Done on the client after use.
func (k *kafkaSender) acquireClient() (*kafkaClient, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, kgo.ErrClientClosed
	}
	if k.client == nil {
		client, err := kgo.NewClient(k.options...)
		if err != nil {
			return nil, err
		}
		k.client = &kafkaClient{Client: client}
	}
	k.client.users.Add(1)
	return k.client, nil
}

// retireClient stops using c and closes it once its pending requests have finished.
func (k *kafkaSender) retireClient(c *kafkaClient) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.client != c {
		return
	}
	k.client = nil
	k.closing.Go(func() {
		c.users.Wait()
		c.Close()
	})
}

// send sends a test event. It uses a separate client, because a timeout would otherwise also fail
// all records that are queued for the same partition.
func (k *kafkaSender) send(ctx context.Context, m *message) error {
	client, err := kgo.NewClient(k.options...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, k.newRecord(m)).FirstErr()
}

func (k *kafkaSender) newRecord(m *message) *kgo.Record {
	return &kgo.Record{Topic: k.topic, Key: []byte(m.key), Value: m.body}
}

func (k *kafkaSender) sendAll(ctx context.Context, messages []message) (int, error) {
	client, err := k.acquireClient()
	if err != nil {
		return 0, err
	}
	defer client.users.Done()
	records := make([]*kgo.Record, len(messages))
	for i := range messages {
		records[i] = k.newRecord(&messages[i])
	}
	ctx, cancel := context.WithTimeout(ctx, 2*sendTimeout)
	defer cancel()
	results := client.ProduceSync(ctx, records...)
	failed := map[*kgo.Record]error{}
	for _, r := range results { // results are in completion order
		failed[r.Record] = r.Err
	}
	for i, r := range records {
		if err := failed[r]; err != nil {
			k.retireClient(client)
			return i, err
		}
	}
	return len(messages), nil
}

func (k *kafkaSender) close() {
	k.mu.Lock()
	client := k.client
	k.client, k.closed = nil, true
	k.mu.Unlock()
	if client != nil {
		client.Close()
	}
	k.closing.Wait()
}
