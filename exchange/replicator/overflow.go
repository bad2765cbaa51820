package replicator

import (
	"slices"
	"time"

	"holdfast/bucket/replication"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// A full outbox drops its oldest events, which come from two sources. The scan recovers its own
// events by returning to its last checkpoint. The events of clients are recovered by another scan,
// which starts after the running scan has been delivered and skips the versions that need no event.

// checkpointMargin is the clock difference between nodes that is allowed for when the time of an
// event is compared with the time of a checkpoint.
const checkpointMargin = 5 * time.Second

// Recovery describes a scan that replaces dropped events.
type Recovery struct {
	// Since is the approximate time of the first dropped event.
	Since time.Time `json:"since"`
	// ChangedSince precedes every change whose event was dropped. It is zero if no such time is known.
	ChangedSince time.Time `json:"changed_since,omitzero"`
}

// Checkpoint is a position of a scan. Its fields are copies of the fields of Scan.
type Checkpoint struct {
	After    string    `json:"after,omitempty"`
	Version  string    `json:"version,omitempty"`
	Enqueued int64     `json:"seen,omitempty"`
	Skipped  int64     `json:"skipped,omitempty"`
	Bytes    int64     `json:"bytes,omitempty"`
	Reached  time.Time `json:"reached,omitzero"` // all events up to the position were enqueued before this time
}

// queueState summarizes the outboxes of a scan's bucket and targets.
type queueState struct {
	events  uint64
	oldest  time.Time // time of the oldest event, or of the listing if there is none
	dropped time.Time // when an event was last dropped
	// dropCount is the total number of dropped events. It decreases when the count of an outbox expires.
	dropCount uint64
}

// queueState summarizes outboxes, which were listed at or after the given time.
func (s *Scan) queueState(outboxes []*metapb.Outbox, listed time.Time) queueState {
	q := queueState{oldest: listed}
	for _, box := range outboxes {
		if box.BucketName != s.Bucket || !slices.Contains(s.Targets, box.Target) {
			continue
		}
		q.events += box.Len()
		q.dropCount += box.Dropped
		if t := time.UnixMilli(box.OldestMs).UTC(); box.OldestMs > 0 && t.Before(q.oldest) {
			q.oldest = t
		}
		if t := time.UnixMilli(box.DroppedMs).UTC(); box.DroppedMs > 0 && t.After(q.dropped) {
			q.dropped = t
		}
	}
	return q
}

// updateFromQueue updates s to reflect the state of its bucket's outboxes, and reports whether s
// changed. earlierOldest is the value of q.oldest in an earlier call, or zero if there was none.
func (s *Scan) updateFromQueue(q queueState, earlierOldest, now time.Time) (changed bool) {
	switch {
	case s.hasNewDrops(q):
		// Approximate the time of the first dropped event with the time of the oldest queued event.
		// The two are close, because drops are detected quickly.
		r := &Recovery{Since: q.oldest}
		if !earlierOldest.IsZero() {
			r.ChangedSince = earlierOldest.Add(-maxClockSkew)
		}
		s.handleOverflow(r, now)
		s.Overflowed, s.Dropped = q.dropped, q.dropCount
		return true
	case q.dropCount != s.Dropped: // all counts have expired
		s.Dropped = q.dropCount
		return true
	case !s.Delivered.IsZero():
		return false
	case s.Ended.IsZero() || !q.oldest.After(s.Ended):
		return s.advanceCheckpoints(q, now)
	case s.Repeat != nil:
		s.startRecovery(s.Repeat, now)
	default:
		s.Delivered, s.Confirmed, s.Unconfirmed = now, Checkpoint{}, Checkpoint{}
	}
	return true
}

// hasNewDrops reports whether events may have been dropped that s has not taken into account. The
// times are not sufficient, because they come from the clocks of different nodes. A lower count also
// qualifies, because the expiry of one outbox's count can hide new drops in another outbox.
func (s *Scan) hasNewDrops(q queueState) bool {
	return q.dropCount > 0 && q.dropCount != s.Dropped || q.dropped.After(s.Began) && q.dropped.After(s.Overflowed)
}

// handleOverflow arranges for dropped events to be replaced.
func (s *Scan) handleOverflow(r *Recovery, now time.Time) {
	if !s.Delivered.IsZero() {
		s.startRecovery(r, now)
		return
	}
	if s.Since.IsZero() {
		s.Since = r.Since
	}
	s.returnTo(s.Confirmed)
	if s.After+s.Version != "" && s.Repeat == nil { // a scan at its start still covers every key
		s.Repeat = r
	}
}

// startRecovery replaces s with a new scan that recovers dropped events.
func (s *Scan) startRecovery(r *Recovery, now time.Time) {
	*s = Scan{Bucket: s.Bucket, Began: now, Since: r.Since, Targets: s.Targets, History: s.history(), Recovery: r,
		Overflowed: s.Overflowed, Dropped: s.Dropped, revision: s.revision}
}

// returnTo makes the scan continue from a position up to which all of its events were delivered.
func (s *Scan) returnTo(c Checkpoint) {
	s.After, s.Version, s.Enqueued, s.Skipped, s.Bytes = c.After, c.Version, c.Enqueued, c.Skipped, c.Bytes
	s.Confirmed, s.Unconfirmed, s.Ended, s.Delivered = c, Checkpoint{}, time.Time{}, time.Time{}
}

// advanceCheckpoints records how far the events of the scan have been delivered, and reports whether
// s changed. The caller has established that none has been dropped.
func (s *Scan) advanceCheckpoints(q queueState, now time.Time) (changed bool) {
	if s.Enqueued == s.Confirmed.Enqueued {
		return false
	}
	here := Checkpoint{After: s.After, Version: s.Version, Enqueued: s.Enqueued, Skipped: s.Skipped, Bytes: s.Bytes, Reached: now}
	switch {
	case q.events == 0:
		s.Confirmed, s.Unconfirmed = here, Checkpoint{}
	case s.Unconfirmed.Reached.IsZero():
		s.Unconfirmed = here
	case q.oldest.Sub(s.Unconfirmed.Reached) > checkpointMargin:
		s.Confirmed, s.Unconfirmed = s.Unconfirmed, here
	default:
		return false
	}
	return true
}

// needsEvent reports whether a dropped event can have concerned a version and a target. A nil
// Recovery stands for a scan after a rule change or a resync, which sends every version.
func (r *Recovery) needsEvent(v *object.VersionEntry, target string) bool {
	state := v.Replication
	if r == nil || state == nil {
		return true
	}
	isRecent := func(t time.Time) bool { return !t.IsZero() && !t.Before(r.ChangedSince) }
	switch {
	case isRecent(state.Changed), isRecent(state.Rotated): // a change of tags or locks does not reset the status
		return true
	case !state.Rotated.IsZero() && state.Status != replication.Completed: // a forwarded rotation keeps its original time
		return true
	case state.Status == replication.Pending:
		return !slices.Contains(state.Targets, target)
	}
	return state.Status == replication.Failed || state.Status == "" && isRecent(v.Modified)
}
