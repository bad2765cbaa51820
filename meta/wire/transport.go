package wire

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/replica"
)

// Transport sends Raft messages to other nodes. Create it before the Host that uses it.
type Transport struct {
	cfg        Config
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	queues     sync.Map // address → *peerQueue
	startMu    sync.Mutex
	active     sync.WaitGroup
	logLimiter logLimiter
	counts     transportCounters
}

// NewTransport returns a Transport for cfg.
func NewTransport(cfg Config) (*Transport, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	t := &Transport{cfg: cfg, logLimiter: logLimiter{interval: logInterval}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t, nil
}

// Close closes all streams and discards queued messages.
func (t *Transport) Close() {
	t.startMu.Lock() // prevents new queues from starting
	t.cancel()
	t.startMu.Unlock()
	t.active.Wait()
}

// Send implements replica.Transport.
func (t *Transport) Send(msgs []replica.Message) {
	address, ok := t.cfg.Peers.NodeAddress(msgs[0].To)
	if !ok {
		t.counts.unroutable.Add(uint64(len(msgs)))
		return
	}
	if l, ok := t.queues.Load(address); ok {
		l.(*peerQueue).enqueue(msgs)
	} else if l := t.startQueue(address); l != nil {
		l.enqueue(msgs)
	}
}

func (t *Transport) startQueue(address string) *peerQueue {
	t.startMu.Lock()
	defer t.startMu.Unlock()
	if t.ctx.Err() != nil {
		return nil
	}
	if l, ok := t.queues.Load(address); ok {
		return l.(*peerQueue)
	}
	l := newPeerQueue(address, queueLimits{
		messages: maxQueuedMessages, bytes: maxQueuedBytes,
		stallTimeout: t.cfg.stallTimeout, minBackoff: minBackoff, maxBackoff: maxBackoff,
	}, &t.counts)
	l.open, l.logFailure = t.openMessageStream, t.logSendFailure
	t.queues.Store(address, l)
	t.active.Go(func() {
		l.run(t.ctx, queueIdleTimeout, func() bool {
			if !l.closeIfEmpty() {
				return false
			}
			t.queues.Delete(address)
			return true
		})
	})
	return l
}

// logSendFailure logs a rate-limited warning that a node is unreachable.
func (t *Transport) logSendFailure(address string, err error) {
	if t.ctx.Err() == nil && t.logLimiter.allow(address, time.Now()) {
		t.cfg.Logger.Warn("cannot send metadata messages to peer", "peer", address, "error", err)
	}
}

// driveAddress returns the address of the node that holds a drive.
func (t *Transport) driveAddress(drive id.Drive) (string, error) {
	address, ok := t.cfg.Peers.NodeAddress(drive)
	if !ok {
		return "", fmt.Errorf("wire: cannot find the node address for drive %s", drive)
	}
	return address, nil
}

// logLimiter limits logging to one message per interval for each key.
type logLimiter struct {
	interval time.Duration
	mu       sync.Mutex
	last     map[string]time.Time
}

func (l *logLimiter) allow(key string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[key]; ok && now.Sub(last) < l.interval {
		return false
	}
	if l.last == nil || len(l.last) >= maxLogLimiterKeys {
		l.last = map[string]time.Time{}
	}
	l.last[key] = now
	return true
}
