package events

import (
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"holdfast/internal/testsupport/ports"
)

// Mode selects the behavior of the webhook.
type Mode int

// Webhook modes.
const (
	Healthy Mode = iota
	Rejecting
	Hanging
	Down
	numLedgerModes // Ledger cycles through the modes above
	Full
	Slow
)

func (m Mode) String() string {
	return [...]string{"works", "answers 500", "hangs", "is down", "", "is full", "is slow"}[m]
}

// slowDelay is how long the webhook takes to handle a request in Slow mode.
const slowDelay = 200 * time.Millisecond

// Webhook is an HTTP event receiver with configurable failure modes. It keeps its address across
// restarts.
type Webhook struct {
	Address string
	handle  func(body []byte) error

	mu      sync.Mutex
	server  *http.Server
	mode    Mode
	changed chan struct{} // closed when the mode changes
}

// NewWebhook starts a healthy webhook. The webhook calls handle with the body of each request
// before it acknowledges the request.
func NewWebhook(ip string, handle func(body []byte) error) (*Webhook, error) {
	address, _, err := ports.Reserve(ip) // held until this process exits, because the webhook is restarted
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	h := &Webhook{Address: address, handle: handle, changed: make(chan struct{})}
	h.serve(l)
	return h, nil
}

// serve starts an HTTP server on l. The caller must hold mu or have exclusive access to the
// Webhook.
func (wh *Webhook) serve(l net.Listener) {
	wh.server = &http.Server{Handler: wh, ReadHeaderTimeout: time.Minute}
	s := wh.server
	go func() { _ = s.Serve(l) }() // returns when the server is closed
}

// SetMode switches the webhook to mode m.
func (wh *Webhook) SetMode(m Mode) error {
	wh.mu.Lock()
	defer wh.mu.Unlock()
	close(wh.changed)
	wh.changed = make(chan struct{})
	prev := wh.mode
	wh.mode = m
	switch {
	case m == Down && prev != Down:
		return wh.server.Close()
	case m != Down && prev == Down:
		l, err := net.Listen("tcp", wh.Address)
		if err != nil {
			return err
		}
		wh.serve(l)
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (wh *Webhook) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	wh.mu.Lock()
	mode, changed := wh.mode, wh.changed
	wh.mu.Unlock()
	switch mode {
	case Hanging:
		select {
		case <-changed:
		case <-req.Context().Done():
		}
	case Slow:
		time.Sleep(slowDelay)
	case Full:
		w.WriteHeader(http.StatusInsufficientStorage)
		return
	}
	if err != nil || mode != Healthy && mode != Slow || wh.handle(body) != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
}
