package server

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Handshakes from a client that does not trust the cluster's CA are logged as a warning at most
// once per minute.
func TestRejectedCertificateLogsWarning(t *testing.T) {
	out := &logRecorder{written: make(chan struct{}, 4)}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = slog.NewLogLogger(newHTTPLogHandler(slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))), 0)
	server.StartTLS()
	defer server.Close()
	for range 2 {
		if conn, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{ServerName: "example.com"}); err == nil {
			conn.Close()
			t.Fatal("a client without the CA accepted the certificate")
		}
		<-out.written
	}
	if text := out.text.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "client=127.0.0.1") || !strings.Contains(text, "ca.pem") {
		t.Errorf("unexpected log: %q", text)
	}
}

// logRecorder stores log output and signals each write.
type logRecorder struct {
	text    bytes.Buffer
	written chan struct{}
}

func (l *logRecorder) Write(b []byte) (int, error) {
	defer func() { l.written <- struct{}{} }()
	return l.text.Write(b)
}
