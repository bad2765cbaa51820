package targets

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	dialTimeout = 5 * time.Second
	// sendTimeout is the timeout for one request or message. Delivery is retried after a timeout.
	sendTimeout = 10 * time.Second
	// webhookConnections is the maximum number of concurrent requests per outbox. Concurrent
	// requests are always for different object keys.
	webhookConnections = 4
	// maxDrainSize is the maximum number of bytes that are read and discarded from a response body.
	// Draining the body allows the connection to be reused.
	maxDrainSize = 64 << 10
)

// webhook sends events as POST requests.
type webhook struct {
	url    *url.URL
	header http.Header // shared by all requests; read-only
	// transport is used without an http.Client, which would start a goroutine per request and
	// follow redirects. Following a redirect would send the event and the token to an address that
	// no operator has approved.
	transport *http.Transport
}

func newWebhook(target *Target, creds *Credentials, config *tls.Config) sender {
	w := &webhook{url: target.addr.url, header: http.Header{"Content-Type": {"application/json"}, "User-Agent": {"Holdfast"}}}
	switch token := strings.TrimSpace(creds.Token); {
	case strings.Contains(token, " "):
		w.header.Set("Authorization", token)
	case token != "":
		w.header.Set("Authorization", "Bearer "+token)
	case creds.User != "":
		w.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(creds.User+":"+creds.Password)))
	}
	w.transport = &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, TLSHandshakeTimeout: dialTimeout, TLSClientConfig: config,
		MaxIdleConnsPerHost: 8 * webhookConnections, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	return w
}

func (w *webhook) send(ctx context.Context, m *message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	body := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(m.body)), nil }
	req := (&http.Request{Method: http.MethodPost, URL: w.url, Host: w.url.Host, Header: w.header, ContentLength: int64(len(m.body)), GetBody: body}).WithContext(ctx)
	req.Body, _ = body()
	res, err := w.transport.RoundTrip(req)
	if err != nil {
		return stripURL(err)
	}
	defer res.Body.Close()
	_, _ = io.CopyN(io.Discard, res.Body, maxDrainSize)
	switch {
	case res.StatusCode < 200 || res.StatusCode >= 400:
		return fmt.Errorf("the webhook returned %d %s", res.StatusCode, http.StatusText(res.StatusCode))
	case res.StatusCode >= 300:
		return fmt.Errorf("the webhook returned a redirect (status %d); set the target's address to the redirect location", res.StatusCode)
	}
	return nil
}

func (w *webhook) close() { w.transport.CloseIdleConnections() }
