package minioadmin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
)

// Scanner replicates the existing objects of a bucket. It is implemented by *replicator.Scanner.
type Scanner interface {
	Begin(ctx context.Context, bucket string, includeExisting bool) error
	Scans(ctx context.Context) ([]replicator.Scan, error)
}

// versionCount is a number of versions in MinIO's metrics format.
type versionCount struct {
	Count float64 `json:"count"`
	Bytes float64 `json:"bytes"`
}

func (c *versionCount) add(versions uint64) { c.Count += float64(versions) }

// failureStats counts the versions that a store has permanently rejected.
type failureStats struct {
	Minute versionCount `json:"lastMinute"`
	Hour   versionCount `json:"lastHour"`
	All    versionCount `json:"totals"`
}

// replicationStats counts the versions that have been replicated since the nodes started. It covers
// either one remote bucket or all remote buckets.
type replicationStats struct {
	Count  uint64       `json:"replicationCount"`
	Bytes  uint64       `json:"completedReplicationSize"`
	Failed failureStats `json:"failed"`
}

// queueStats describes the replication backlog. No history is kept, so the average and peak equal
// the current value.
type queueStats struct {
	Current versionCount `json:"curr"`
	Average versionCount `json:"avg"`
	Peak    versionCount `json:"peak"`
}

type bucketReplicationStats struct {
	replicationStats
	Targets map[string]*replicationStats `json:"Stats"` // keyed by ARN
	Queued  queueStats                   `json:"queued"`
}

// queueNode holds the per-node fields that mc displays. Transfer rates and worker counts are not
// measured.
type queueNode struct {
	Name   string `json:"nodeName"`
	Uptime int64  `json:"uptime"` // seconds
}

// replicationMetrics returns the replication metrics of a bucket.
func (s *Server) replicationMetrics(ctx context.Context, r *request) (any, error) {
	bucket := r.Get("bucket")
	to, err := s.listDestinations(ctx, bucket)
	if err != nil {
		return nil, err
	}
	known, err := s.cfg.Stores.Status(ctx)
	if err != nil {
		return nil, err
	}
	all, uptime, nodes := bucketReplicationStats{Targets: map[string]*replicationStats{}}, int64(0), []queueNode{}
	for i := range to {
		all.Targets[to[i].Bucket] = &replicationStats{}
	}
	for _, one := range s.cfg.Cluster.ReplicationStats(ctx) {
		// Statistics are kept per remote store, not per remote bucket. Attribute them to the first
		// destination bucket in that store.
		at := slices.IndexFunc(to, func(d destination) bool { return d.store == one.Target })
		if at < 0 || one.Bucket != bucket {
			continue
		}
		for _, p := range []*replicationStats{&all.replicationStats, all.Targets[to[at].Bucket]} {
			p.Count, p.Bytes = p.Count+one.Versions, p.Bytes+one.Bytes
			p.Failed.Minute.add(one.FailedMinute)
			p.Failed.Hour.add(one.FailedHour)
			p.Failed.All.add(one.Failed)
		}
	}
	for _, store := range uniqueTargetNames(to) {
		all.Queued.Current.add(countPending(known, store, bucket))
	}
	all.Queued.Average, all.Queued.Peak = all.Queued.Current, all.Queued.Current
	for _, n := range s.cfg.Cluster.Status(ctx).Nodes {
		if n.Alive && !n.Started.IsZero() {
			up := int64(s.cfg.Now().Sub(n.Started).Seconds())
			uptime, nodes = max(uptime, up), append(nodes, queueNode{cmp.Or(n.Name, n.ID), up})
		}
	}
	if r.Get("replication-metrics") != "2" { // format used by older mc releases
		return all, nil
	}
	return map[string]any{"uptime": uptime, "currStats": all, "queueStats": map[string]any{"nodes": nodes}}, nil
}

// countPending returns the number of versions in a bucket that are waiting to be replicated to the
// named store.
func countPending(statuses []targets.Status, store, bucket string) (n uint64) {
	for i := range statuses {
		for _, b := range statuses[i].Buckets {
			if statuses[i].Name == store && b.Bucket == bucket {
				n += b.Events
			}
		}
	}
	return n
}

// resyncInfo describes the progress of replicating a bucket's existing objects.
type resyncInfo struct {
	ARN       string    `json:"arn"`
	ID        string    `json:"resetid"`
	StartTime time.Time `json:"startTime"`
	EndTime   time.Time `json:"endTime,omitzero"`
	Status    string    `json:"resyncStatus"`
	Count     int64     `json:"replicationCount"`
	Bytes     int64     `json:"completedReplicationSize"`
}

type resyncList struct {
	Targets []resyncInfo `json:"target"`
}

// requestedDestinations returns the destination that matches the ARN in the request. If the request
// has no ARN, it returns all destinations.
func (s *Server) requestedDestinations(ctx context.Context, r *request) ([]destination, error) {
	to, err := s.listDestinations(ctx, r.Get("bucket"))
	if err != nil {
		return nil, err
	}
	arn := r.Get("arn")
	if arn != "" {
		to = slices.DeleteFunc(to, func(d destination) bool { return d.Bucket != arn })
	}
	if len(to) == 0 && arn != "" {
		return nil, remoteNotFoundError(arn)
	}
	if len(to) == 0 {
		return nil, kind.New(kind.NoReplication, "The bucket has no replication rules.")
	}
	return to, nil
}

// startResync starts replicating all versions of a bucket again. A destination that runs Holdfast
// stores only the versions that it is missing.
func (s *Server) startResync(ctx context.Context, r *request) (any, error) {
	to, err := s.requestedDestinations(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.Get("older-than") != "" {
		return nil, newAPIError(http.StatusNotImplemented, "NotImplemented", "--older-than is not supported. A resync checks all versions and sends the ones that the other site lacks. Retry the command without this option.")
	}
	if !slices.ContainsFunc(to, func(d destination) bool { return d.replicatesExisting }) {
		return nil, newAPIError(http.StatusBadRequest, "InvalidRequest", "The rule does not replicate existing objects. To enable that, run: mc replicate update ALIAS/%s --id ID --replicate existing-objects,delete-marker,metadata-sync", plaintext.ShellWord(r.Get("bucket"), "BUCKET"))
	}
	if err := s.cfg.Scanner.Begin(ctx, r.Get("bucket"), true); err != nil {
		return nil, err
	}
	return s.listResyncs(ctx, r.Get("bucket"), to)
}

func (s *Server) resyncStatus(ctx context.Context, r *request) (any, error) {
	to, err := s.requestedDestinations(ctx, r)
	if kind.Is(err, kind.NoReplication) {
		return resyncList{}, nil
	}
	if err != nil {
		return nil, err
	}
	return s.listResyncs(ctx, r.Get("bucket"), to)
}

func (s *Server) listResyncs(ctx context.Context, bucket string, dests []destination) (list resyncList, err error) {
	scans, err := s.cfg.Scanner.Scans(ctx)
	at := slices.IndexFunc(scans, func(one replicator.Scan) bool { return one.Bucket == bucket })
	if err != nil || at < 0 {
		return list, err
	}
	known, err := s.cfg.Stores.Status(ctx)
	if err != nil {
		return list, err
	}
	scan := &scans[at]
	for i := range dests {
		one := resyncInfo{ARN: dests[i].Bucket, ID: scan.Began.Format("20060102T150405Z"), StartTime: scan.Began, EndTime: scan.Delivered, Status: "Ongoing",
			Count: max(0, scan.Enqueued-int64(countPending(known, dests[i].store, bucket))), Bytes: scan.Bytes}
		if !scan.Delivered.IsZero() {
			one.Status, one.Count = "Completed", scan.Enqueued
		}
		if scan.Enqueued > 0 { // estimate the bytes, because only the number of pending versions is known
			one.Bytes = int64(float64(scan.Bytes) * float64(one.Count) / float64(scan.Enqueued))
		}
		list.Targets = append(list.Targets, one)
	}
	return list, nil
}
