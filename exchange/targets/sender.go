package targets

import (
	"context"
	"errors"
	"net/url"

	"holdfast/cluster/outbox"
	"holdfast/proto/metapb"
)

// sender is a connection to a target. It must be safe for concurrent use.
type sender interface {
	// send blocks until the target has accepted the message.
	send(ctx context.Context, m *message) error
	close()
}

// bulkSender is a sender that can deliver messages faster in a batch than one at a time.
type bulkSender interface {
	// sendAll sends messages in order and returns the number that the target accepted before the
	// first failure.
	sendAll(ctx context.Context, messages []message) (int, error)
}

// eventSender is a sender that accepts events directly instead of encoded messages.
type eventSender interface {
	sendEvents(ctx context.Context, events []*metapb.Event) (int, error)
}

// newSender returns a sender for a target. It does not connect to the target.
func (t *Targets) newSender(target *Target, creds *Credentials) (sender, error) {
	if target.Kind == S3 {
		return t.newS3Sender(target, creds)
	}
	return newMessageSender(target, creds)
}

func newMessageSender(target *Target, creds *Credentials) (sender, error) {
	if target.addr == nil {
		return nil, errors.New("the address of the target " + target.Name + " is invalid: add the target again")
	}
	config, err := target.tlsConfig(creds)
	if err != nil {
		return nil, err
	}
	switch target.Kind {
	case Webhook:
		return newWebhook(target, creds, config), nil
	case Kafka:
		return newKafkaSender(target, creds, config)
	case NATS:
		return newNATSSender(target, creds, config), nil
	case AMQP:
		return newAMQPSender(target, creds, config), nil
	case Redis:
		return newRedisSender(target, creds, config)
	}
	return nil, errors.New("this Holdfast version does not support target kind " + target.Kind)
}

// stripURL removes the URL from a net/http error, because the URL may contain a token.
func stripURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// deliver sends events to a target and returns the number that were delivered before the first
// failure.
func deliver(ctx context.Context, s sender, target *Target, events []*metapb.Event) (int, error) {
	if all, ok := s.(eventSender); ok {
		return all.sendEvents(ctx, events)
	}
	if bulk, ok := s.(bulkSender); ok {
		all := make([]message, len(events))
		for i, e := range events {
			body, err := encodeEvents(target, events[i:i+1])
			if err != nil {
				return 0, err
			}
			all[i] = message{key: orderingKey(e), body: body}
		}
		return bulk.sendAll(ctx, all)
	}
	if target.Batch > 1 && target.Format != FormatMinIO {
		return deliverBatches(ctx, s, target, events)
	}
	return deliverByKey(ctx, s, target, events)
}

// orderingKey returns the ordering key of an event. Events with the same ordering key must be
// delivered in order.
func orderingKey(e *metapb.Event) string { return e.GetSource().GetBucket() + "/" + e.Key }

func deliverBatches(ctx context.Context, s sender, target *Target, events []*metapb.Event) (int, error) {
	for done := 0; done < len(events); {
		n := min(target.Batch, len(events)-done)
		body, err := encodeEvents(target, events[done:done+n])
		if err == nil {
			err = s.send(ctx, &message{body: body})
		}
		if err != nil {
			return done, err
		}
		done += n
	}
	return len(events), nil
}

// deliverByKey sends each event as a separate message. Events for the same key are sent in order;
// events for different keys are sent concurrently.
func deliverByKey(ctx context.Context, s sender, target *Target, events []*metapb.Event) (int, error) {
	if len(events) == 1 {
		return deliverBatches(ctx, s, &Target{Batch: 1, Format: target.Format}, events)
	}
	return outbox.SendInKeyOrder(ctx, len(events), webhookConnections, func(i int) string { return orderingKey(events[i]) }, func(i int) error {
		body, err := encodeEvents(target, events[i:i+1])
		if err != nil {
			return err
		}
		return s.send(ctx, &message{body: body})
	})
}
