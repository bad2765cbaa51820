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
	levelWait = 3 * time.Second
	levelPoll = 100 * time.Millisecond
)

// documentLevel is the name of the bucket setting that records the protocol level at which event or
// replication rules were set. A node therefore learns the level together with the rules, even if
// its view of the cluster is stale.
const documentLevel = "rules-level"

// protocolLevel returns the highest cluster protocol level known to this node.
func (e *Engine) level() release.Level { return max(e.cfg.Level(), release.Level(e.seenLevel.Load())) }

// recordBucketLevel raises the known protocol level to the one stored in the settings of b.
func (e *Engine) learnLevel(b *bucketRecord) {
	if n, err := strconv.ParseUint(string(b.Documents[documentLevel]), 10, 32); err == nil && release.Level(n) > e.level() {
		e.seenLevel.Store(uint32(n))
	}
}

// requireLevelForRules rejects a change that configures event notifications, replication or access
// logging while some nodes run a version that would lose events or log lines. If it accepts such a
// change, it adds the current protocol level to c.
func (e *Engine) mayAnnounce(ctx context.Context, c *BucketChange) error {
	least := release.Outbox
	switch {
	case len(c.Documents[DocumentLogging]) > 0:
		least = release.AccessLogs
	case len(c.Documents[DocumentEvents]) == 0 && len(c.Documents[DocumentReplication]) == 0:
		return nil
	}
	level := e.level()
	for end := e.cfg.Now().Add(levelWait); level < least; {
		a, err := e.cfg.Metadata.Ask(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
		if level = release.Level(a.GetCluster().GetLevel()); err == nil && level >= least {
			break
		}
		if e.cfg.Now().After(end) {
			return kind.New(kind.InvalidRequest, `Event notifications, replication and access logs are not available until the cluster upgrade is finished. Run "holdfast admin upgrade status" to see what remains.`)
		}
		if err := pause(ctx, levelPoll); err != nil {
			return err
		}
	}
	c.Documents = maps.Clone(c.Documents)
	c.Documents[documentLevel] = []byte(strconv.FormatUint(uint64(level), 10))
	return nil
}

// MatchEventRules returns the subscribers whose notification rules match key, or nil if there are
// none. The event name is marker if the command creates a delete marker, and event otherwise.
func Outgoing(rules *notification.Config, key, event, marker string) *metapb.Outgoing {
	return outbox.Outgoing(rules, key, event, marker)
}

const (
	// maxPendingReadEvents limits the number of buffered read events. They are flushed after
	// readEventFlushInterval.
	maxAccessed   = 10_000
	accessedEvery = 200 * time.Millisecond
	// eventBatchSize is the maximum number of events per command.
	accessedPage = 500
	// readEventFlushTimeout limits the duration of one flush.
	accessedTimeout = 10 * time.Second
)

// readEventBuffer collects the events of read requests. They are stored on a best-effort basis, and
// reads never wait for them.
type accessed struct {
	mu     sync.Mutex
	events map[accessedBox][]*metapb.Event
	count  int
}

type accessedBox struct {
	group  uint32
	bucket id.Bucket
	target string
}

// QueueReadEvent queues an event for each subscriber in o, reporting that a version was read.
func (e *Engine) Accessed(ctx context.Context, i *Info, o *metapb.Outgoing) {
	t, err := e.target(ctx, i.Bucket, i.Key)
	if err != nil {
		return
	}
	a := &e.accessed
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range o.GetSubscribers() {
		if a.count >= maxAccessed {
			return
		}
		event := &metapb.Event{Name: s.Name, Rule: s.Rule, TimeMs: e.cfg.Now().UnixMilli(), Key: i.Key, Size: uint64(i.Size), Etag: i.ETag, ContentType: i.Headers["Content-Type"], Source: o.Source}
		if version, err := hex.DecodeString(i.VersionID); err == nil {
			event.VersionId = version
		}
		if a.count == 0 {
			a.events = map[accessedBox][]*metapb.Event{}
			time.AfterFunc(accessedEvery, e.storeAccessed)
		}
		box := accessedBox{t.group, t.bucket, s.Target}
		a.events[box] = append(a.events[box], event)
		a.count++
	}
}

// flushReadEvents writes the buffered read events to their outboxes.
func (e *Engine) storeAccessed() {
	a := &e.accessed
	a.mu.Lock()
	events := a.events
	a.events, a.count = nil, 0
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), accessedTimeout)
	defer cancel()
	for box, all := range events {
		for len(all) > 0 {
			n := min(len(all), accessedPage)
			post := &metapb.PostEvents{Target: box.target, Events: all[:n], Keep: outbox.Keep, KeepAll: outbox.KeepAll}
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
	if e.level() < release.Outbox { // no outboxes exist yet, and older nodes do not support the query
		return EventsStatus{}, nil
	}
	all := make([]EventsStatus, e.cfg.Metadata.Groups())
	err := e.onEveryGroup(ctx, func(ctx context.Context, group uint32) error {
		one := &all[group-1]
		q := &metapb.ListOutboxes{}
		for {
			a, err := e.cfg.Metadata.Ask(ctx, group, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: q}})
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
func (e *Engine) ForgetTarget(ctx context.Context, target string) error {
	if e.level() < release.Outbox {
		return nil
	}
	return e.onEveryGroup(ctx, func(ctx context.Context, group uint32) error {
		ack := &metapb.AckEvents{States: []*metapb.TargetState{{Target: target, Forget: true}}}
		_, err := e.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Needs: uint32(release.Outbox), Op: &metapb.Command_AckEvents{AckEvents: ack}})
		return err
	})
}
