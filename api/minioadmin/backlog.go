package minioadmin

import (
	"context"
	"encoding/hex"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	// backlogLimit is the maximum number of pending versions that one metadata group lists for one
	// target. The mc client shows at most 10,000 versions in total.
	backlogLimit = 1000
	// diffPageSize is the number of versions per listing page. diffConcurrency is the number of
	// versions looked up in parallel.
	diffPageSize, diffConcurrency = 1000, 16
)

// pendingVersion is a version that has not yet been replicated to a remote bucket.
type pendingVersion struct {
	// Node holds the target's name, although MinIO puts a node name here. Holdfast's backlog covers
	// the whole cluster rather than one node.
	Node    string `json:"nodeName"`
	Bucket  string `json:"bucket"`
	Object  string `json:"object"`
	Version string `json:"versionId"`
	Retries int    `json:"retryCount"`
}

// listBacklog streams the versions that are waiting for replication.
func (s *Server) listBacklog(ctx context.Context, r *request, emit func(any) error) error {
	bucket := r.Get("bucket")
	to, err := s.listDestinations(ctx, bucket)
	if err != nil {
		return err
	}
	for _, store := range uniqueTargetNames(to) {
		events, err := s.cfg.Buckets.PendingEvents(ctx, bucket, store, backlogLimit)
		if err != nil {
			return err
		}
		for _, e := range events {
			v := pendingVersion{Node: store, Bucket: bucket, Object: e.Key, Version: "null"}
			if len(e.VersionId) > 0 {
				v.Version = hex.EncodeToString(e.VersionId)
			}
			if err := emit(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// diffEntry is a version with its replication status.
type diffEntry struct {
	Object   string                  `json:"object"`
	Version  string                  `json:"versionId"`
	Targets  map[string]targetStatus `json:"targets,omitempty"` // keyed by ARN
	Status   string                  `json:"rStatus"`
	Modified time.Time               `json:"lastModified"`
	Marker   bool                    `json:"deletemarker"`
}

type targetStatus struct {
	Status string `json:"rStatus"`
}

// replicationDiff scans a bucket and streams the versions whose replication is pending or has
// failed. If the request has verbose=true, it also includes versions that were replicated
// successfully.
func (s *Server) replicationDiff(ctx context.Context, r *request, emit func(any) error) error {
	to, err := s.requestedDestinations(ctx, r)
	if err != nil {
		return err
	}
	q := object.ListVersionsRequest{Bucket: r.Get("bucket"), Prefix: r.Get("prefix"), Limit: diffPageSize}
	for {
		page, err := s.cfg.Buckets.ListVersions(ctx, q)
		if err != nil {
			return err
		}
		states, err := s.replicationStatuses(ctx, q.Bucket, page.Entries)
		if err != nil {
			return err
		}
		for i := range page.Entries {
			e := &page.Entries[i]
			status := states[i]
			if status == "" || status == replication.Expired || status == replication.Replica || status == replication.Completed && r.Get("verbose") != "true" {
				continue
			}
			v := diffEntry{Object: e.Key, Version: e.VersionID, Targets: map[string]targetStatus{}, Status: status, Modified: e.Modified, Marker: e.DeleteMarker}
			for i := range to {
				v.Targets[to[i].Bucket] = targetStatus{status}
			}
			if err := emit(v); err != nil {
				return err
			}
		}
		if !page.More || len(page.Entries) == 0 {
			return nil
		}
		q.KeyAfter, q.VersionAfter = page.Entries[len(page.Entries)-1].Key, page.NextVersion
	}
}

// replicationStatuses looks up the replication status of each version. The lookup is needed because
// listings do not include the status.
func (s *Server) replicationStatuses(ctx context.Context, bucket string, versions []object.VersionEntry) ([]string, error) {
	states := make([]string, len(versions))
	var g errgroup.Group
	g.SetLimit(diffConcurrency)
	for i := range versions {
		g.Go(func() error {
			info, err := s.cfg.Buckets.Stat(ctx, bucket, versions[i].Key, versions[i].VersionID)
			switch {
			case err == nil || info.DeleteMarker:
				states[i] = info.Replication
			// ignore versions deleted since the listing
			case !kind.Is(err, kind.NoSuchVersion) && !kind.Is(err, kind.NoSuchKey):
				return err
			}
			return nil
		})
	}
	return states, g.Wait()
}
