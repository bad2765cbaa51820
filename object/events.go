package object

import (
	"context"
	"encoding/hex"
	"maps"
	"strconv"
	"sync"
	"time"

	"holdfast/bucket/notification"
	"holdfast/cluster/outbox"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// DocumentEvents is the name of the bucket setting that holds the event notification rules.
const DocumentEvents = "notification"

// DocumentLogging is the name of the bucket setting that holds the access logging configuration.
const DocumentLogging = "logging"

const (
	// levelWaitTimeout is how long a settings change waits for the required protocol level. A new
	// cluster raises its level within a second.
	levelWaitTimeout  = 3 * time.Second
	levelPollInterval = 100 * time.Millisecond
)

// documentLevel is the name of the bucket setting that records the cluster's protocol level at the
// time the event or replication rules were set. A node that reads the rules therefore also learns
// the level, even if its view of the cluster is stale.
const documentLevel = "rules-level"

// protocolLevel returns the highest cluster protocol level known to this node.
func (e *Engine) protocolLevel() release.Level {
	return max(e.cfg.Level(), release.Level(e.seenLevel.Load()))
}

// recordBucketLevel raises the known protocol level to the one stored in the settings of b.
func (e *Engine) recordBucketLevel(b *bucketRecord) {
	if n, err := strconv.ParseUint(string(b.Documents[documentLevel]), 10, 32); err == nil && release.Level(n) > e.protocolLevel() {
		e.seenLevel.Store(uint32(n))
	}
}

// requireLevelForRules checks a change that configures event notifications, replication or access
// logging. It returns an error if any node still runs a release that would lose events or log
// lines. Otherwise it adds the current protocol level to the change.
func (e *Engine) requireLevelForRules(ctx context.Context, change *BucketChange) error {
	required := release.Outbox
	switch {
	case len(change.Documents[DocumentLogging]) > 0:
		required = release.AccessLogs
	case len(change.Documents[DocumentEvents]) == 0 && len(change.Documents[DocumentReplication]) == 0:
		return nil
	}
	level := e.protocolLevel()
	for end := e.cfg.Now().Add(levelWaitTimeout); level < required; {
		a, err := e.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
		if level = release.Level(a.GetCluster().GetLevel()); err == nil && level >= required {
			break
		}
		if e.cfg.Now().After(end) {
			return kind.New(kind.InvalidRequest, `Event notifications, replication and access logs are not available until the cluster upgrade is finished. Run "holdfast admin upgrade status" to see what remains.`)
		}
		if err := sleep(ctx, levelPollInterval); err != nil {
			return err
		}
	}
	change.Documents = maps.Clone(change.Documents)
	change.Documents[documentLevel] = []byte(strconv.FormatUint(uint64(level), 10))
	return nil
}

// MatchEventRules returns the subscribers whose notification rules match key, or nil if there are
// none. The rules are matched against markerEvent if the command creates a delete marker, and
// against eventName otherwise.
func MatchEventRules(rules *notification.Config, key, eventName, markerEvent string) *metapb.Outgoing {
	return outbox.MatchSubscribers(rules, key, eventName, markerEvent)
}

const (
	// maxPendingReadEvents limits the number of buffered read events. The buffer is flushed after
	// readEventFlushInterval.
	maxPendingReadEvents   = 10_000
	readEventFlushInterval = 200 * time.Millisecond
	// eventBatchSize is the maximum number of events per command.
	eventBatchSize = 500
	// readEventFlushTimeout limits the duration of one flush.
	readEventFlushTimeout = 10 * time.Second
)

// readEventBuffer collects the events of read requests. The events are stored on a best-effort
// basis, so a read never waits for them.
type readEventBuffer struct {
	mu     sync.Mutex
	events map[outboxKey][]*metapb.Event
	count  int
}

type outboxKey struct {
	group  uint32
	bucket id.Bucket
	target string
}

// QueueReadEvent queues an event that reports a read of the given version to each subscriber in
// outgoing.
func (e *Engine) QueueReadEvent(ctx context.Context, info *Info, outgoing *metapb.Outgoing) {
	t, err := e.resolveTarget(ctx, info.Bucket, info.Key)
	if err != nil {
		return
	}
	a := &e.readEvents
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range outgoing.GetSubscribers() {
		if a.count >= maxPendingReadEvents {
			return
		}
		event := &metapb.Event{Name: s.Name, Rule: s.Rule, TimeMs: e.cfg.Now().UnixMilli(), Key: info.Key, Size: uint64(info.Size), Etag: info.ETag, ContentType: info.Headers["Content-Type"], Source: outgoing.Source}
		if version, err := hex.DecodeString(info.VersionID); err == nil {
			event.VersionId = version
		}
		if a.count == 0 {
			a.events = map[outboxKey][]*metapb.Event{}
			time.AfterFunc(readEventFlushInterval, e.flushReadEvents)
		}
		box := outboxKey{t.group, t.bucket, s.Target}
		a.events[box] = append(a.events[box], event)
		a.count++
	}
}

// flushReadEvents writes the buffered read events to their outboxes.
func (e *Engine) flushReadEvents() {
	a := &e.readEvents
	a.mu.Lock()
	events := a.events
	a.events, a.count = nil, 0
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), readEventFlushTimeout)
	defer cancel()
	for box, all := range events {
		for len(all) > 0 {
			n := min(len(all), eventBatchSize)
			post := &metapb.PostEvents{Target: box.target, Events: all[:n], Keep: outbox.MaxEventsPerOutbox, KeepAll: outbox.MaxEventsPerGroup}
			cmd := &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: box.bucket[:], Needs: uint32(release.Outbox), Op: &metapb.Command_PostEvents{PostEvents: post}}
			if _, err := e.cfg.Metadata.Apply(ctx, box.group, cmd); err != nil {
				e.cfg.Logger.Debug("failed to store read events; dropping them", "target", box.target, "events", len(all), "error", err)
				break
			}
			all = all[n:]
		}
	}
}

// EventsStatus holds the outboxes and the delivery state of the event targets.
type EventsStatus struct {
	Outboxes []*metapb.Outbox
	Targets  []*metapb.TargetState
}

// EventsStatus returns the combined event status of all groups.
func (e *Engine) EventsStatus(ctx context.Context) (EventsStatus, error) {
	if e.protocolLevel() < release.Outbox { // no outboxes exist yet, and older nodes do not support the query
		return EventsStatus{}, nil
	}
	all := make([]EventsStatus, e.cfg.Metadata.Groups())
	err := e.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		one := &all[group-1]
		q := &metapb.ListOutboxes{}
		for {
			a, err := e.cfg.Metadata.Query(ctx, group, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: q}})
			if err != nil {
				return err
			}
			one.Outboxes, one.Targets = append(one.Outboxes, a.Outboxes...), append(one.Targets, a.Targets...)
			if !a.Truncated || len(a.Outboxes) == 0 {
				return nil
			}
			last := a.Outboxes[len(a.Outboxes)-1]
			q = &metapb.ListOutboxes{AfterBucket: last.Bucket, AfterTarget: last.Target}
		}
	})
	var sum EventsStatus
	for i := range all {
		sum.Outboxes, sum.Targets = append(sum.Outboxes, all[i].Outboxes...), append(sum.Targets, all[i].Targets...)
	}
	return sum, err
}

// DeleteTargetState deletes the delivery state of a removed event target from all groups.
func (e *Engine) DeleteTargetState(ctx context.Context, target string) error {
	if e.protocolLevel() < release.Outbox {
		return nil
	}
	return e.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		ack := &metapb.AckEvents{States: []*metapb.TargetState{{Target: target, Forget: true}}}
		_, err := e.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Needs: uint32(release.Outbox), Op: &metapb.Command_AckEvents{AckEvents: ack}})
		return err
	})
}
