package lifecycle

import (
	"context"
	"encoding/hex"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// concurrency is the number of groups that a node scans concurrently.
const concurrency = 4

// actionCost is the weight of one command in the rate limit, where a scanned version has a weight
// of 1. Commands are expensive because they are written to the log of every replica. The commands
// of an overdue scan are not counted, because the scan would otherwise never catch up with new
// writes.
const actionCost = 10

// queryBucket runs q against bucket b in the scan's group.
func (g *groupScan) queryBucket(ctx context.Context, b *bucket, q *metapb.Query) (*metapb.Answer, error) {
	q.Bucket = b.Id
	return g.cfg.Metadata.Query(ctx, g.group, q)
}

// isOverdue reports whether the scan has been running for longer than one interval.
func (g *groupScan) isOverdue() bool {
	return g.cfg.Now().Sub(time.UnixMilli(g.cursor.BeganMs)) > g.cfg.Interval
}

func (g *groupScan) countScanned(ctx context.Context, a *metapb.Answer) {
	jobs.Advance(ctx, len(a.Entries))
	g.updateStats(func(s *Stats) { s.Scanned += int64(len(a.Entries)) })
}

// throttle saves the scan's progress and then sleeps for as long as the rate limit requires. It is
// called after each page.
func (g *groupScan) throttle(ctx context.Context, entries int) error {
	if !g.isLeader(g.group) {
		return errNotLeader
	}
	if err := g.saveCursor(ctx); err != nil {
		return err
	}
	weight := entries
	if acted := int(g.commands.Swap(0)); !g.isOverdue() {
		weight += acted * actionCost
	}
	return jobs.Pace(ctx, time.Duration(weight)*concurrency*time.Second/time.Duration(g.cfg.scanRate))
}

// applyAction applies cmd to a key and reports whether the version or upload is now deleted. On
// success it adds delta to the stats. cmd.NowMs must be the time at which the rule was evaluated.
//
// If the command is rejected because of a concurrent change or an object lock, applyAction counts
// the rejection but does not return an error.
func (g *groupScan) applyAction(ctx context.Context, b *bucket, key string, cmd *metapb.Command, delta *Stats) (deleted bool, err error) {
	if !g.isLeader(g.group) {
		return false, errNotLeader
	}
	if err := g.checkClock(time.UnixMilli(cmd.NowMs)); err != nil {
		return false, err
	}
	if err := g.checkBucketUnchanged(ctx, b); err != nil {
		return false, err
	}
	if err := g.checkRecoveries(ctx); err != nil {
		return false, err
	}
	if g.cfg.Audit.RejectsChanges() {
		return false, kind.New(kind.Unavailable, "lifecycle: cannot write the audit log")
	}
	cmd.Bucket, cmd.Key = b.Id, key
	g.commands.Add(1)
	res, err := g.cfg.Metadata.Apply(ctx, g.group, cmd)
	switch k := kind.Of(err); {
	case err == nil:
		if cmd.GetDeleteVersion() != nil && !res.Found { // already deleted by another request
			delta = &Stats{Changed: 1}
		}
		g.updateStats(func(s *Stats) { s.add(delta) })
		if delta.Changed == 0 {
			return true, g.auditAction(b, key, cmd)
		}
		return true, nil
	case ctx.Err() != nil || isTransient(err) || k == kind.NoSuchBucket:
		return false, err
	case k == kind.AccessDenied:
		g.updateStats(func(s *Stats) { s.Locked++ })
	case k == kind.Conflict || k == kind.NoSuchUpload:
		g.updateStats(func(s *Stats) { s.Changed++ })
	default:
		g.skip(ctx, b.Name, err)
	}
	return false, nil
}

// auditAction writes an audit log entry for cmd.
func (g *groupScan) auditAction(b *bucket, key string, cmd *metapb.Command) error {
	if !g.cfg.Audit.Enabled() {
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
	return g.cfg.Audit.RecordChange(&audit.Entry{Trigger: audit.Internal, Changes: true, User: "lifecycle", API: api})
}

// add adds the counters of one command to s.
func (s *Stats) add(delta *Stats) {
	s.Expired += delta.Expired
	s.Removed += delta.Removed
	s.Markers += delta.Markers
	s.Aborted += delta.Aborted
	s.Changed += delta.Changed
}
