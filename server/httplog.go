package server

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// httpLogHandler receives the error log of net/http, which mostly reports failed TLS handshakes. It
// logs a warning if a client rejected the server's certificate, because an untrusted certificate is
// the most common setup mistake. It logs all other messages at debug level.
type httpLogHandler struct {
	slog.Handler
	now func() time.Time

	mu          sync.Mutex
	nextWarning time.Time // warnings are suppressed until this time
}

// certWarningInterval is the minimum time between warnings about a rejected certificate. The limit
// is needed because clients usually keep retrying.
const certWarningInterval = time.Minute

func newHTTPLogHandler(logger *slog.Logger) *httpLogHandler {
	return &httpLogHandler{Handler: logger.Handler(), now: time.Now}
}

// Enabled implements slog.Handler. It always returns true, because Handle derives the level from
// the message.
func (h *httpLogHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (h *httpLogHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level = slog.LevelDebug
	if client, reason, ok := parseCertRejection(r.Message); ok && h.shouldWarn() {
		r.Level, r.Message = slog.LevelWarn, "a client rejected this server's certificate: configure it to trust the cluster's ca.pem, use a name that the certificate covers, and check that the certificate has not expired"
		r.AddAttrs(slog.String("client", client), slog.String("reason", reason))
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h *httpLogHandler) shouldWarn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	if now.Before(h.nextWarning) {
		return false
	}
	h.nextWarning = now.Add(certWarningInterval)
	return true
}

// parseCertRejection extracts the client address and the reason from a line such as
//
//	http: TLS handshake error from 10.0.0.7:51122: remote error: tls: unknown certificate authority
func parseCertRejection(line string) (client, reason string, ok bool) {
	const begin, alert = "http: TLS handshake error from ", ": remote error: tls: "
	rest, found := strings.CutPrefix(line, begin)
	client, reason, remote := strings.Cut(rest, alert)
	if host, _, err := net.SplitHostPort(client); err == nil {
		client = host
	}
	return client, reason, found && remote && strings.Contains(reason, "certificate")
}
