package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"holdfast/cluster/outbox"
	"holdfast/exchange/importer"
	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/proto/metapb"
	"holdfast/scripts/bench/solo"
	"holdfast/server"
)

// The steps in this file run an import and a replication to completion, over a link with a long round
// trip. They use a temporary source, whose size does not depend on --objects.

const (
	// remoteObjects is the number of objects in the source. An import lists them in four ranges.
	remoteObjects = 40_000
	overflowCount = 3
	// writeInterval is the pause between the writes of a client during replication.
	writeInterval = 20 * time.Millisecond
	// reconnectedTime is how long replication works between two outages.
	reconnectedTime = 5 * time.Second
)

// withRemotePair calls fn with a source that holds remoteObjects, its bucket's ID, and an empty server.
func (b *benchmark) withRemotePair(ctx context.Context, fn func(source, other *solo.Server, bucketID id.Bucket) error) error {
	f := *b.filler
	f.dir = filepath.Join(b.Dir, "source")
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(f.dir)
	if _, err := f.fill(ctx, remoteObjects); err != nil {
		return err
	}
	var bucketID id.Bucket
	err := f.withServer(ctx, func(r server.Ready) error {
		a, err := r.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: bucket}}})
		for _, found := range a.GetBuckets() {
			copy(bucketID[:], found.Id)
		}
		return err
	})
	if err != nil {
		return err
	}
	source := &solo.Server{Binary: b.Binary, Dir: f.dir}
	if _, err := source.Start(ctx); err != nil {
		return err
	}
	defer source.Stop()
	return b.withSecondServer(ctx, func(other *solo.Server) error { return fn(source, other, bucketID) })
}

// awaitStatus runs an admin command once per second, until isDone returns true for its JSON output.
func awaitStatus[T any](ctx context.Context, s *solo.Server, command string, isDone func(*T) bool) (*T, error) {
	for began := time.Now(); ; {
		out, err := s.Admin(ctx, append(strings.Fields(command), "--json")...)
		if err != nil {
			return nil, err
		}
		status := new(T)
		if err := json.Unmarshal(out, status); err != nil || isDone(status) {
			return status, err
		}
		if time.Since(began) > copyTimeout {
			return nil, fmt.Errorf("timed out after %s; %s reports %s", copyTimeout, command, out)
		}
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// measureSwitch compares the duration of an import's switch with its estimate.
func (b *benchmark) measureSwitch(ctx context.Context) error {
	return b.withRemotePair(ctx, func(source, other *solo.Server, _ id.Bucket) error {
		return withLink(ctx, source, func(l *link) error {
			if err := startImport(ctx, source, other, l.url(), "--parallel", "64"); err != nil {
				return err
			}
			before, err := awaitStatus(ctx, other, "import status", func(s *[]importer.Status) bool { return (*s)[0].SwitchMs > 0 })
			if err != nil {
				return err
			}
			if _, err := other.Admin(ctx, "import", "switch", "old"); err != nil {
				return err
			}
			after, err := awaitStatus(ctx, other, "import status", func(s *[]importer.Status) bool { return (*s)[0].State == importer.Switched })
			if err != nil {
				return err
			}
			const name = "switch of an import over a 50 ms link"
			job, pass := (*after)[0].Job, (*after)[0].BucketStates[0].Last
			b.recordResult(name, "ms estimated", float64((*before)[0].SwitchMs))
			b.recordResult(name, "ms for the final pass", float64(pass.Ended.Sub(pass.Began).Milliseconds()))
			b.recordResult(name, "ms from request to completion", float64(job.Switched.Sub(job.SwitchRequestedAt).Milliseconds()))
			return b.compareVersions(ctx, name, source, other)
		})
	})
}

// replicationStatus is the output of "replication status" for one target and one bucket.
type replicationStatus struct {
	Targets  [1]targets.Status  `json:"targets"`
	Existing [1]replicator.Scan `json:"existing"`
}

// measureOverflows measures how long replication takes to catch up after outages that overflow its
// queue. A client writes until the last scan has been delivered.
func (b *benchmark) measureOverflows(ctx context.Context) error {
	return b.withRemotePair(ctx, func(source, other *solo.Server, bucketID id.Bucket) error {
		return withLink(ctx, other, func(l *link) error {
			if err := startReplication(ctx, source, other, l.url()); err != nil {
				return err
			}
			const name = "replication over a 50 ms link after overflows"
			work, running := errgroup.WithContext(ctx)
			caughtUp := make(chan struct{})
			work.Go(func() error { return overwriteUntil(running, source, caughtUp) })
			work.Go(func() error {
				defer close(caughtUp)
				if err := causeOverflows(running, source, bucketID, l.cut, func() error { return l.connect(ctx) }); err != nil {
					return err
				}
				began := time.Now()
				s, err := awaitStatus(running, source, "replication status", func(s *replicationStatus) bool {
					return s.Existing[0].Dropped == s.Targets[0].Dropped && !s.Existing[0].Delivered.IsZero()
				})
				if err == nil {
					b.recordResult(name, "events dropped", float64(s.Targets[0].Dropped))
					b.recordResult(name, "seconds to catch up", time.Since(began).Seconds())
				}
				return err
			})
			if err := work.Wait(); err != nil {
				return err
			}
			if _, err := awaitStatus(ctx, source, "replication status", func(s *replicationStatus) bool { return s.Targets[0].Backlog == 0 }); err != nil {
				return err
			}
			return b.compareVersions(ctx, name, source, other)
		})
	})
}

// overwriteUntil adds versions to the existing objects until done is closed.
func overwriteUntil(ctx context.Context, s *solo.Server, done <-chan struct{}) error {
	for n := 0; ; n++ {
		if _, err := s.Client.Client.PutObject(ctx, bucket, objectKey(n%remoteObjects), strings.NewReader("new"), 3, minio.PutObjectOptions{}); err != nil {
			return err
		}
		select {
		case <-done:
			return nil
		case <-time.After(writeInterval):
		}
	}
}

// causeOverflows interrupts replication overflowCount times, each time until the queue has overflowed.
// To need few writes, it creates delete markers for keys of a single metadata group.
func causeOverflows(ctx context.Context, source *solo.Server, bucketID id.Bucket, cut, connect func() error) error {
	n, connected := 0, time.Now()
	for round := range overflowCount {
		s, err := awaitStatus(ctx, source, "replication status", func(s *replicationStatus) bool { return s.Targets[0].LastSuccess.After(connected) })
		if err != nil {
			return err
		}
		if err := errors.Join(wait.Sleep(ctx, reconnectedTime), cut()); err != nil {
			return err
		}
		for dropped, written := s.Targets[0].Dropped, 0; s.Targets[0].Dropped < dropped+deleteBatchSize; written += deleteBatchSize {
			if written > 2*outbox.MaxEventsPerOutbox {
				return fmt.Errorf("the queue has not overflowed after %d changes in one group", written)
			}
			keys := make(chan minio.ObjectInfo, deleteBatchSize)
			for ; len(keys) < cap(keys); n++ {
				if key := objectKey(n); meta.GroupForKey(meta.DefaultGroups, bucketID, key) == 1 {
					keys <- minio.ObjectInfo{Key: key}
				}
			}
			close(keys)
			for failure := range source.Client.RemoveObjects(ctx, bucket, keys, minio.RemoveObjectsOptions{}) {
				err = failure.Err
			}
			if err != nil {
				return err
			}
			if s, err = awaitStatus(ctx, source, "replication status", func(*replicationStatus) bool { return true }); err != nil {
				return err
			}
		}
		fmt.Fprintf(os.Stderr, "overflow %d: %d events queued, %d dropped, scan at %d of %d versions\n",
			round+1, s.Targets[0].Backlog, s.Targets[0].Dropped, s.Existing[0].Enqueued, s.Existing[0].Total)
		if err := connect(); err != nil {
			return err
		}
		connected = time.Now()
	}
	return nil
}

// compareVersions returns an error unless both servers list the same versions in the same order.
// A replica of a null version may have another ID.
func (b *benchmark) compareVersions(ctx context.Context, name string, source, other *solo.Server) error {
	var lists [2][]minio.ObjectInfo
	for i, s := range []*solo.Server{source, other} {
		for v := range s.Client.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
			if v.Err != nil {
				return v.Err
			}
			lists[i] = append(lists[i], v)
		}
	}
	for i, v := range lists[0] {
		if i == len(lists[1]) || !isCopyOf(&lists[1][i], &v) {
			return fmt.Errorf("the copy lacks version %s of %s, or has it in another position", v.VersionID, v.Key)
		}
	}
	if len(lists[0]) != len(lists[1]) {
		return fmt.Errorf("the copy has %d versions, but the source has %d", len(lists[1]), len(lists[0]))
	}
	b.recordResult(name, "equal versions", float64(len(lists[0])))
	return nil
}

func isCopyOf(c, v *minio.ObjectInfo) bool {
	return c.Key == v.Key && c.ETag == v.ETag && c.Size == v.Size && c.IsDeleteMarker == v.IsDeleteMarker && (c.VersionID == v.VersionID || v.VersionID == "null")
}
