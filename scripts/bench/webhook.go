package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// webhookReceiver counts the events sent for the first target's bucket.
type webhookReceiver struct {
	server *http.Server
	events atomic.Int64
}

// startWebhook starts a local webhook receiver and configures t, which must be a Holdfast server,
// to notify it of every new object.
func (b *bench) startWebhook(t *target) (*webhookReceiver, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	h := &webhookReceiver{}
	h.server = &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			h.events.Add(1)
		}
	})}
	go func() { _ = h.server.Serve(l) }() // returns when the server is closed
	c, err := t.dial()
	if err != nil {
		return h, err
	}
	defer c.close()
	body, err := json.Marshal(map[string]string{"url": "http://" + l.Addr().String()})
	if err != nil {
		return h, err
	}
	if _, err := c.roundTrip(&request{method: "POST", path: "/-/admin/v1/targets/add", query: "kind=webhook&target=bench", body: [][]byte{body}}, nil); err != nil {
		return h, fmt.Errorf("add webhook target: %w", err)
	}
	rule := "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::bench</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
	if _, err := c.roundTrip(&request{method: "PUT", path: b.path(""), query: "notification=", body: [][]byte{[]byte(rule)}}, nil); err != nil {
		return h, fmt.Errorf("put notification configuration: %w", err)
	}
	return h, nil
}
