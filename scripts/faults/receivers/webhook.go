package receivers

import (
	"context"

	"holdfast/scripts/faults/events"
)

// Webhook is a webhook receiver that runs in this process.
type Webhook struct {
	*events.Webhook
	Inbox
}

// NewWebhook starts a healthy webhook receiver.
func NewWebhook() (w *Webhook, err error) {
	w = &Webhook{}
	w.Webhook, err = events.NewWebhook("127.0.0.1", w.AddMessage)
	return w, err
}

// SetMode implements Receiver.
func (w *Webhook) SetMode(_ context.Context, mode Mode) error {
	return w.Webhook.SetMode(map[Mode]events.Mode{Healthy: events.Healthy, Down: events.Down, Hanging: events.Hanging, Full: events.Full, Rejecting: events.Rejecting, Slow: events.Slow}[mode])
}

// Missing implements Receiver.
func (w *Webhook) Missing(_ context.Context, changesByKey map[string][]Change) ([]Change, error) {
	return w.Inbox.Missing(changesByKey), nil
}
