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
	cfg    Config
	life   context.Context // canceled by Close
	cancel context.CancelFunc
	lanes  sync.Map // address → *peerQueue
	start  sync.Mutex
	active sync.WaitGroup
	quiet  muffler
	counts transportCounts
}

// NewTransport returns a Transport for cfg.
func NewTransport(cfg Config) (*Transport, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	t := &Transport{cfg: cfg, quiet: muffler{every: logEvery}}
	t.life, t.cancel = context.WithCancel(context.Background())
	return t, nil
}

// Close closes all streams and discards queued messages.
func (t *Transport) Close() {
	t.start.Lock() // prevents new queues from starting
	t.cancel()
	t.start.Unlock()
	t.active.Wait()
}

// Send implements replica.Transport.
func (t *Transport) Send(msgs []replica.Message) {
	address, ok := t.cfg.Peers.NodeOf(msgs[0].To)
	if !ok {
		t.counts.homeless.Add(uint64(len(msgs)))
		return
	}
	if l, ok := t.lanes.Load(address); ok {
		l.(*lane).put(msgs)
	} else if l := t.startLane(address); l != nil {
		l.put(msgs)
	}
}

func (t *Transport) startLane(address string) *lane {
	t.start.Lock()
	defer t.start.Unlock()
	if t.life.Err() != nil {
		return nil
	}
	if l, ok := t.lanes.Load(address); ok {
		return l.(*lane)
	}
	l := newLane(address, laneLimits{
		messages: queueMessages, bytes: queueBytes,
		stall: t.cfg.stall, firstPause: firstPause, lastPause: lastPause,
	}, &t.counts)
	l.open, l.report = t.openMessages, t.report
	t.lanes.Store(address, l)
	t.active.Go(func() {
		l.run(t.life, idleLane, func() bool {
			if !l.retire() {
				return false
			}
			t.lanes.Delete(address)
			return true
		})
	})
	return l
}

// logSendFailure logs a rate-limited warning that a node is unreachable.
func (t *Transport) report(address string, err error) {
	if t.life.Err() == nil && t.quiet.speak(address, time.Now()) {
		t.cfg.Logger.Warn("cannot send metadata messages to peer", "peer", address, "error", err)
	}
}

// driveAddress returns the address of the node that holds a drive.
func (t *Transport) addressOf(drive id.Drive) (string, error) {
	address, ok := t.cfg.Peers.NodeOf(drive)
	if !ok {
		return "", fmt.Errorf("wire: no known node holds drive %s", drive)
	}
	return address, nil
}

// logLimiter allows one log message per key and interval.
type muffler struct {
	every time.Duration
	mu    sync.Mutex
	last  map[string]time.Time
}

func (m *muffler) speak(subject string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last, ok := m.last[subject]; ok && now.Sub(last) < m.every {
		return false
	}
	if m.last == nil || len(m.last) >= maxMuffled {
		m.last = map[string]time.Time{}
	}
	m.last[subject] = now
	return true
}
