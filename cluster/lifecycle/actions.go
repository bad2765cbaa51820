package lifecycle

import (
	"context"
	"encoding/hex"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// actionCost is the number of scanned versions that one command counts as for rate limiting.
// Commands are expensive because they are written to the log of every replica. An overdue scan does
// not count its commands, or it would never catch up with new writes.
const actionCost = 10

// queryBucket runs q against bucket b in the scan's group.
func (w *groupScan) queryBucket(ctx context.Context, b *bucket, q *metapb.Query) (*metapb.Answer, error) {
	q.Bucket = b.Id
	return w.cfg.Metadata.Query(ctx, w.group, q)
}

// isOverdue reports whether the scan has been running for longer than one interval.
func (w *groupScan) isOverdue() bool {
	return w.cfg.Now().Sub(time.UnixMilli(w.cursor.BeganMs)) > w.cfg.Interval
}

func (w *groupScan) countScanned(a *metapb.Answer) {
	w.updateStats(func(s *Stats) { s.Scanned += int64(len(a.Entries)) })
}

// throttle is called after each page. It saves the scan's progress and sleeps as long as the rate
// limit requires.
func (w *groupScan) throttle(ctx context.Context, entries int) error {
	if !w.isLeader(w.group) {
		return errNotLeader
	}
	if err := w.saveCursor(ctx); err != nil {
		return err
	}
	weight := entries
	if acted := int(w.commands.Swap(0)); !w.isOverdue() {
		weight += acted * actionCost
	}
	if wait.Sleep(ctx, time.Duration(weight)*time.Duration(w.cfg.concurrency)*time.Second/time.Duration(w.cfg.scanRate)) != nil {
		return ctx.Err()
	}
	return nil
}

// applyAction applies cmd to a key and reports whether the version or upload is now deleted. On
// success it adds delta to the stats. cmd.NowMs must be the time at which the rule was evaluated. A
// command that is rejected because of a concurrent change or object lock is counted, but is not an
// error.
func (w *groupScan) applyAction(ctx context.Context, b *bucket, key string, cmd *metapb.Command, tally *Stats) (done bool, err error) {
	if !w.isLeader(w.group) {
		return false, errNotLeader
	}
	if err := w.checkClock(time.UnixMilli(cmd.NowMs)); err != nil {
		return false, err
	}
	if err := w.checkBucketUnchanged(ctx, b); err != nil {
		return false, err
	}
	if w.cfg.Audit.RejectsChanges() {
		return false, kind.New(kind.Unavailable, "lifecycle: the audit log cannot be written")
	}
	cmd.Bucket, cmd.Key = b.Id, key
	w.commands.Add(1)
	res, err := w.cfg.Metadata.Apply(ctx, w.group, cmd)
	switch k := kind.Of(err); {
	case err == nil:
		if cmd.GetDeleteVersion() != nil && !res.Found { // already deleted by another request
			tally = &Stats{Changed: 1}
		}
		w.updateStats(func(s *Stats) { s.add(tally) })
		if tally.Changed == 0 {
			return true, w.auditAction(b, key, cmd)
		}
		return true, nil
	case ctx.Err() != nil || isTransient(err) || k == kind.NoSuchBucket:
		return false, err
	case k == kind.AccessDenied:
		w.updateStats(func(s *Stats) { s.Locked++ })
	case k == kind.Conflict || k == kind.NoSuchUpload:
		w.updateStats(func(s *Stats) { s.Changed++ })
	default:
		w.updateStats(func(s *Stats) { s.Failed++ })
		w.warnOnce(b, err)
	}
	return false, nil
}

// auditAction writes an audit log entry for cmd.
func (w *groupScan) auditAction(b *bucket, key string, cmd *metapb.Command) error {
	if !w.cfg.Audit.Enabled() {
		return nil
	}
	api := &audit.API{Name: "DeleteObject", Bucket: b.Name, Object: key}
	switch del := cmd.GetDeleteVersion(); {
	case del == nil:
		api.Name = "AbortMultipartUpload"
	case len(del.VersionId) > 0:
		api.VersionID = hex.EncodeToString(del.VersionId)
	case b.Versioning == metapb.Versioning_ENABLED:
		api.VersionID, api.DeleteMarker = hex.EncodeToString(del.MarkerId), true
	}
	return w.cfg.Audit.RecordChange(&audit.Entry{Trigger: audit.Internal, Changes: true, User: "lifecycle", API: api})
}

// warnOnce logs a failed action. It logs at most one warning per bucket in each scan.
func (w *groupScan) warnOnce(b *bucket, err error) {
	w.mu.Lock()
	alreadyWarned := w.warnedBucket == b.Name
	w.warnedBucket = b.Name
	w.mu.Unlock()
	if !alreadyWarned {
		w.cfg.Logger.Warn("cannot apply a lifecycle rule to an object; the next scan will retry", "bucket", b.Name, "group", w.group, "error", err)
	}
}

// add adds the counters of one command to s.
func (s *Stats) add(delta *Stats) {
	s.Expired += delta.Expired
	s.Removed += delta.Removed
	s.Markers += delta.Markers
	s.Aborted += delta.Aborted
	s.Changed += delta.Changed
}
