package events

import (
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"holdfast/internal/ports"
)

// Mode selects the behavior of the webhook.
type Mode int

// Webhook modes.
const (
	Works Mode = iota
	Refuses
	Hangs
	Dead
	modes // Ledger cycles through the modes above
	Full
	Slow
)

func (m Mode) String() string {
	return [...]string{"works", "answers 500", "hangs", "is down", "", "is full", "is slow"}[m]
}

// slowDelay is how long the webhook takes to handle a request in Slow mode.
const lateBy = 200 * time.Millisecond

// Webhook is an HTTP event receiver with configurable failure modes. It keeps its address across
// restarts.
type Hook struct {
	Address string
	take    func(body []byte) error

	mu      sync.Mutex
	server  *http.Server
	mode    Mode
	changed chan struct{} // closed when the mode changes
}

// NewWebhook starts a healthy webhook. It passes each request body to handle before acknowledging
// it.
func NewHook(ip string, take func(body []byte) error) (*Hook, error) {
	address, _, err := ports.Reserve(ip) // held until this process exits, because the webhook is restarted
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	h := &Hook{Address: address, take: take, changed: make(chan struct{})}
	h.serve(l)
	return h, nil
}

// serve starts an HTTP server on l. The caller must hold mu or have exclusive access to h.
func (h *Hook) serve(l net.Listener) {
	h.server = &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	s := h.server
	go func() { _ = s.Serve(l) }() // returns when the server is closed
}

// Set switches the webhook to mode m.
func (h *Hook) Set(m Mode) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.changed)
	h.changed = make(chan struct{})
	was := h.mode
	h.mode = m
	switch {
	case m == Dead && was != Dead:
		return h.server.Close()
	case m != Dead && was == Dead:
		l, err := net.Listen("tcp", h.Address)
		if err != nil {
			return err
		}
		h.serve(l)
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (h *Hook) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	h.mu.Lock()
	mode, changed := h.mode, h.changed
	h.mu.Unlock()
	switch mode {
	case Hangs:
		select {
		case <-changed:
		case <-req.Context().Done():
		}
	case Slow:
		time.Sleep(lateBy)
	case Full:
		w.WriteHeader(http.StatusInsufficientStorage)
		return
	}
	if err != nil || mode != Works && mode != Slow || h.take(body) != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
}
