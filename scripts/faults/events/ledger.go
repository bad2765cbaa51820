package events

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"holdfast/identity/sigv4"
)

const (
	writers = 8
	// retryInterval is the delay before an unacknowledged write is retried.
	retryInterval = 100 * time.Millisecond
	// targetName is the name under which the webhook is registered in the cluster.
	targetName = "ledger"
)

// Config describes the cluster under test.
type Config struct {
	// Addresses lists the S3 endpoints of the nodes, as HOST:PORT.
	Addresses   []string
	Client      *http.Client // must trust the cluster's CA
	Credentials sigv4.Credentials
	Bucket      string // created by Start
	Listen      string // IP address for the webhook; must be reachable from the nodes
}

// Ledger writes objects and tracks the events that must be delivered.
type Ledger struct {
	cfg      Config
	receiver *receiver
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu    sync.Mutex
	acked map[string]int // number of acknowledged changes per key
}

// Start creates a webhook and a bucket that sends its events there. It then starts the writers.
func Start(ctx context.Context, cfg Config) (*Ledger, error) {
	r, err := newReceiver(cfg.Listen)
	if err != nil {
		return nil, err
	}
	l := &Ledger{cfg: cfg, receiver: r, acked: map[string]int{}}
	rule := "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::" + targetName + "</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
	for _, step := range []struct{ method, path, body string }{
		{http.MethodPut, "/" + cfg.Bucket, ""},
		{http.MethodPost, "/-/admin/v1/targets/add?kind=webhook&target=" + targetName, `{"url": "http://` + r.Address + `"}`},
		{http.MethodPut, "/" + cfg.Bucket + "?notification=", rule},
	} {
		if err := l.sendRequest(ctx, step.method, step.path, []byte(step.body)); err != nil {
			return nil, errors.Join(err, r.SetMode(Down))
		}
	}
	ctx, l.cancel = context.WithCancel(ctx)
	for n := range writers {
		l.wg.Go(func() { l.write(ctx, fmt.Sprint("key ", n)) })
	}
	return l, nil
}

// sendRequest sends a signed request to a random node.
func (l *Ledger) sendRequest(ctx context.Context, method, path string, body []byte) error {
	address := l.cfg.Addresses[rand.IntN(len(l.cfg.Addresses))]
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	sigv4.Sign(req, l.cfg.Credentials, "us-east-1", "s3", time.Now(), sigv4.UnsignedPayload)
	res, err := l.cfg.Client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	if err == nil && res.StatusCode >= 300 {
		err = fmt.Errorf("%s %s returned %s: %s", method, path, res.Status, text)
	}
	return err
}

// write repeatedly overwrites one key until ctx is done. Each write is retried until it is
// acknowledged.
func (l *Ledger) write(ctx context.Context, key string) {
	for number := 1; ctx.Err() == nil; number++ {
		for l.sendRequest(ctx, http.MethodPut, "/"+l.cfg.Bucket+"/"+sigv4.EscapePath(key), make([]byte, number)) != nil {
			select {
			case <-time.After(retryInterval):
			case <-ctx.Done():
				return
			}
		}
		l.mu.Lock()
		l.acked[key] = number
		l.mu.Unlock()
	}
}

// CycleMode sets the webhook's mode for the given round and returns that mode. Successive rounds
// cycle through the modes.
func (l *Ledger) CycleMode(round int) (Mode, error) {
	m := Mode(round % int(numLedgerModes))
	return m, l.receiver.SetMode(m)
}

// Check stops the writers and waits until all events have been delivered. It returns a summary of
// the counts, and an error if events are missing or out of order.
func (l *Ledger) Check(ctx context.Context, timeout time.Duration) (string, error) {
	defer func() { _ = l.receiver.SetMode(Down) }()
	l.cancel()
	l.wg.Wait()
	if err := l.receiver.SetMode(Healthy); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	missing := l.receiver.waitForEvents(ctx, l.acked)
	l.receiver.mu.Lock()
	defer l.receiver.mu.Unlock()
	total := 0
	for _, n := range l.acked {
		total += n
	}
	summary := fmt.Sprintf("%d changes, %d events", total, l.receiver.arrived)
	switch {
	case len(missing) > 0:
		return summary, fmt.Errorf("%d events were not delivered within %s, for example %s", len(missing), timeout, missing[0])
	case len(l.receiver.outOfOrder) > 0:
		return summary, fmt.Errorf("%d events arrived out of order, for example %s", len(l.receiver.outOfOrder), l.receiver.outOfOrder[0])
	case total == 0:
		return summary, errors.New("no write was acknowledged")
	}
	return summary, nil
}
