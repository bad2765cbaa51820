package receivers

import (
	"context"

	"holdfast/scripts/faults/events"
)

// Webhook is a webhook receiver that runs in this process.
type Webhook struct {
	*events.Hook
	Inbox
}

// NewWebhook starts a healthy webhook receiver.
func NewWebhook() (w *Webhook, err error) {
	w = &Webhook{}
	w.Hook, err = events.NewHook("127.0.0.1", w.Take)
	return w, err
}

// SetMode implements Receiver.
func (w *Webhook) Become(_ context.Context, way Way) error {
	return w.Set(map[Way]events.Mode{Works: events.Works, Gone: events.Dead, Hangs: events.Hangs, Full: events.Full, Refuses: events.Refuses, Slow: events.Slow}[way])
}

// Missing implements Receiver.
func (w *Webhook) Missing(_ context.Context, all map[string][]Change) ([]Change, error) {
	return w.Inbox.Missing(all), nil
}
