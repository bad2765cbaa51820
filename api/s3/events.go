package s3

import (
	"context"
	"strconv"
	"strings"
	"time"

	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Targets provides access to the event targets that the operator has defined.
type Targets interface {
	// Known reports whether the named target exists.
	Known(ctx context.Context, name string) (bool, error)
	// Permit returns an error if the account with the given ID is not allowed to send events to the
	// target. The bucket argument is always empty.
	Permit(ctx context.Context, name, account, bucket string) error
	// Test sends s3:TestEvent to a target.
	Test(ctx context.Context, name string, source *metapb.EventSource) error
}

// targetTestTimeout limits the total time for testing all targets of a notification configuration.
const targetTestTimeout = 20 * time.Second

const headerSkipValidation = "X-Amz-Skip-Destination-Validation"

// eventsFunc returns a callback that the engine calls to find the event subscribers when it
// modifies key. If the operation creates a delete marker, markerEvent is published instead of
// event.
func (c *call) eventsFunc(key, event, markerEvent string) object.EventsFunc {
	return func(b *object.BucketInfo) *metapb.Outgoing { return c.eventSubscribers(b, key, event, markerEvent) }
}

func (c *call) eventSubscribers(b *object.BucketInfo, key, event, markerEvent string) *metapb.Outgoing {
	o := c.notificationSubscribers(b, key, event, markerEvent)
	if len(b.Documents[settingReplication]) == 0 {
		return o
	}
	switch rules := c.s.rulesFor(b).replicas; {
	case markerEvent != "": // only deletes that create a marker are replicated
		o = object.AddReplicationSubscribers(o, b, rules, key, replicaMarker, true)
	case strings.HasPrefix(event, "ObjectCreated:"):
		o = object.AddReplicationSubscribers(o, b, rules, key, replicaPut, false)
	case !strings.HasPrefix(event, "ObjectAccessed:"):
		o = object.AddReplicationSubscribers(o, b, rules, key, replicaChanged, false)
	}
	if o != nil && o.Source == nil {
		o.Source = c.eventSource(b)
	}
	return o
}

// notificationSubscribers returns the notification subscribers of an event, excluding replication.
func (c *call) notificationSubscribers(b *object.BucketInfo, key, event, markerEvent string) *metapb.Outgoing {
	if len(b.Documents[settingNotification]) == 0 {
		return nil
	}
	o := object.MatchEventRules(c.s.rulesFor(b).events, key, event, markerEvent)
	if o != nil {
		o.Source = c.eventSource(b)
	}
	return o
}

// maxPrincipal is the maximum length in bytes of the caller's name in an event. Role session names
// can be long.
const maxPrincipal = 256

// eventSource describes the request for use in events. It includes no request headers.
func (c *call) eventSource(b *object.BucketInfo) *metapb.EventSource {
	who := "Anonymous"
	switch {
	case c.sourceCluster != nil:
		who = "AWS:" + c.sourceCluster.AccessKey
	case c.principal != nil && c.principal.ID != "":
		who = "AWS:" + c.principal.ID
	}
	return &metapb.EventSource{Bucket: b.Name, BucketOwner: b.Owner, Region: b.Region, Principal: who[:min(len(who), maxPrincipal)],
		SourceIp: c.s.sourceIP(c.r), RequestId: c.id, HostId: hostID}
}

// publishAccessEvent publishes an event for an object read if a notification rule matches.
func (c *call) publishAccessEvent(info *object.Info, event string) {
	b, err := c.bucketInfo()
	if err != nil {
		return
	}
	if o := c.eventSubscribers(b, c.key, event, ""); o != nil {
		info.Bucket, info.Key = c.bucket, c.key
		c.s.cfg.Engine.QueueReadEvent(c.ctx, info, o)
	}
}

// accessEventName returns the event name for a GET or HEAD request.
func (c *call) accessEventName() string {
	if c.r.Method == head {
		return notification.ObjectAccessedHead
	}
	return notification.ObjectAccessedGet
}

func defaultNotification(*object.BucketInfo) (xmlio.Writable, error) {
	return &notification.Config{}, nil
}

// onPutNotification validates the targets of a new notification configuration. As on AWS, each
// target receives a test event.
func onPutNotification(c *call, b *object.BucketInfo, setting xmlio.Writable, change *object.BucketChange) error {
	config := setting.(*notification.Config)
	if len(config.Rules) == 0 {
		change.Documents[settingNotification] = nil
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, targetTestTimeout)
	defer cancel()
	tested, failures := map[string]bool{}, []string(nil)
	for i := range config.Rules {
		r := &config.Rules[i]
		if region := r.Region(); region != "" && region != b.Region {
			return kind.WithDetails(kind.New(kind.InvalidArgument, "A specified destination is in a different region than the bucket. You must use a destination that resides in the same region as the bucket."),
				"ArgumentName", "Region", "ArgumentValue", region)
		}
		if tested[r.Target] {
			continue
		}
		tested[r.Target] = true
		reason, err := c.testTarget(ctx, b, r)
		if err != nil {
			return err
		}
		if reason != "" {
			number := strconv.Itoa(len(failures)/4 + 1)
			failures = append(failures, "ArgumentName"+number, r.ARN, "ArgumentValue"+number, reason)
			if ctx.Err() != nil { // the remaining tests would time out
				break
			}
		}
	}
	if len(failures) > 0 {
		return kind.WithDetails(kind.New(kind.InvalidArgument, "Unable to validate the following destination configurations"), failures...)
	}
	return nil
}

// testTarget returns the reason why the rule's target cannot be used, or "" if it can.
func (c *call) testTarget(ctx context.Context, b *object.BucketInfo, rule *notification.Rule) (reason string, err error) {
	known := false
	if c.s.cfg.Targets != nil {
		if known, err = c.s.cfg.Targets.Known(ctx, rule.Target); err != nil {
			return "", err
		}
	}
	if !known {
		return `There is no target "` + rule.Target + `" on this server. An operator can define it with: holdfast admin target add`, nil
	}
	if err := c.authorizeTarget(c.s.cfg.Targets, b, rule.Target, ""); kind.Is(err, kind.AccessDenied) {
		return err.Error(), nil
	} else if err != nil {
		return "", err
	}
	if !c.isHeaderTrue(headerSkipValidation) {
		if err := c.s.cfg.Targets.Test(ctx, rule.Target, c.eventSource(b)); err != nil {
			return err.Error(), nil
		}
	}
	return "", nil
}
