package lifecycle

import (
	"context"
	"encoding/hex"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// actionCost is the cost of one command relative to scanning one version, because a command is
// written to the log of every replica. Commands are free in an overdue scan, which would otherwise
// never catch up with new writes.
const actionCost = 10

// queryBucket runs q against bucket b in the scan's group.
func (w *walk) ask(ctx context.Context, b *bucket, q *metapb.Query) (*metapb.Answer, error) {
	q.Bucket = b.Id
	return w.cfg.Metadata.Ask(ctx, w.group, q)
}

// isOverdue reports whether the scan has been running for longer than one interval.
func (w *walk) behind() bool {
	return w.cfg.Now().Sub(time.UnixMilli(w.at.BeganMs)) > w.cfg.Interval
}

func (w *walk) scanned(a *metapb.Answer) {
	w.count(func(s *Stats) { s.Scanned += int64(len(a.Entries)) })
}

// throttle is called after each page. It saves the scan's progress and sleeps as long as the rate
// limit requires.
func (w *walk) pace(ctx context.Context, entries int) error {
	if !w.leads(w.group) {
		return errNotLed
	}
	if err := w.save(ctx); err != nil {
		return err
	}
	weight := entries
	if acted := int(w.acted.Swap(0)); !w.behind() {
		weight += acted * actionCost
	}
	if beat.Pause(ctx, time.Duration(weight)*time.Duration(w.cfg.parallel)*time.Second/time.Duration(w.cfg.perSecond)) != nil {
		return ctx.Err()
	}
	return nil
}

// applyAction applies cmd to a key and, on success, adds tally to the stats. cmd.NowMs must be the
// time at which the rule was evaluated. done reports whether the target no longer exists. A command
// rejected because of a concurrent change or object lock is counted, but is not an error.
func (w *walk) do(ctx context.Context, b *bucket, key string, cmd *metapb.Command, tally *Stats) (done bool, err error) {
	if !w.leads(w.group) {
		return false, errNotLed
	}
	if err := w.trust(time.UnixMilli(cmd.NowMs)); err != nil {
		return false, err
	}
	if err := w.fresh(ctx, b); err != nil {
		return false, err
	}
	if w.cfg.Audit.Refuses() {
		return false, kind.New(kind.Unavailable, "lifecycle: the audit log cannot be written")
	}
	cmd.Bucket, cmd.Key = b.Id, key
	w.acted.Add(1)
	res, err := w.cfg.Metadata.Apply(ctx, w.group, cmd)
	switch k := kind.Of(err); {
	case err == nil:
		if cmd.GetDeleteVersion() != nil && !res.Found { // already deleted by another request
			tally = &Stats{Changed: 1}
		}
		w.count(func(s *Stats) { s.add(tally) })
		if tally.Changed == 0 {
			return true, w.note(b, key, cmd)
		}
		return true, nil
	case ctx.Err() != nil || passing(err) || k == kind.NoSuchBucket:
		return false, err
	case k == kind.AccessDenied:
		w.count(func(s *Stats) { s.Locked++ })
	case k == kind.Conflict || k == kind.NoSuchUpload:
		w.count(func(s *Stats) { s.Changed++ })
	default:
		w.count(func(s *Stats) { s.Failed++ })
		w.complain(b, err)
	}
	return false, nil
}

// auditAction writes an audit log entry for cmd.
func (w *walk) note(b *bucket, key string, cmd *metapb.Command) error {
	if !w.cfg.Audit.On() {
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
	return w.cfg.Audit.Changed(&audit.Entry{Trigger: audit.Internal, Changes: true, User: "lifecycle", API: api})
}

// warnOnce logs a failed action, at most once per bucket and scan.
func (w *walk) complain(b *bucket, err error) {
	w.mu.Lock()
	said := w.complained == b.Name
	w.complained = b.Name
	w.mu.Unlock()
	if !said {
		w.cfg.Logger.Warn("cannot apply a lifecycle rule to an object; the next scan will retry", "bucket", b.Name, "group", w.group, "error", err)
	}
}

// add adds the counters of one command to s.
func (s *Stats) add(one *Stats) {
	s.Expired += one.Expired
	s.Removed += one.Removed
	s.Markers += one.Markers
	s.Aborted += one.Aborted
	s.Changed += one.Changed
}
