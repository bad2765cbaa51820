package s3

import (
	"strings"

	"holdfast/bucket/notification"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// eventsFunc returns a callback that the engine calls to find the event subscribers when it
// modifies key. If the operation creates a delete marker, markerEvent is published instead of
// event.
func (c *call) eventsFunc(key, event, markerEvent string) object.EventsFunc {
	return func(b *object.BucketInfo) *metapb.Outgoing { return c.eventSubscribers(b, key, event, markerEvent) }
}

func (c *call) eventSubscribers(b *object.BucketInfo, key, event, markerEvent string) *metapb.Outgoing {
	o := c.notificationSubscribers(b, key, event, markerEvent)
	if len(b.Documents[object.DocumentReplication]) == 0 {
		return o
	}
	switch rules := c.s.buckets.Rules(b).Replicas; {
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
	if len(b.Documents[object.DocumentEvents]) == 0 {
		return nil
	}
	o := object.MatchEventRules(c.s.buckets.Rules(b).Events, key, event, markerEvent)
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
func accessEventName(method string) string {
	if method == head {
		return notification.ObjectAccessedHead
	}
	return notification.ObjectAccessedGet
}
