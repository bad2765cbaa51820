package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

const (
	// lifecycleIntervalEnv shortens the lifecycle interval, so that a scan begins soon after the
	// server starts.
	lifecycleIntervalEnv = "HOLDFAST_LIFECYCLE_INTERVAL=1m"
	// lifecycleSampleSize is the number of objects used to measure the cost of a lifecycle scan.
	// Scans are rate-limited, so a full scan would take too long.
	lifecycleSampleSize = 50_000
	// deleteConcurrency is the number of clients that empty the bucket.
	deleteConcurrency = 32
)

// measureLifecycle measures the CPU cost of a lifecycle scan. It uses a rule that does not expire
// any object.
func (b *benchmark) measureLifecycle(ctx context.Context) error {
	b.Stop()
	b.Env = []string{lifecycleIntervalEnv}
	defer func() { b.Env = nil }()
	if _, err := b.Start(ctx); err != nil {
		return err
	}
	if err := b.waitIdle(ctx); err != nil {
		return err
	}
	rule := lifecycle.Rule{ID: "in a hundred years", Status: "Enabled", Expiration: lifecycle.Expiration{Days: 36500}}
	if err := b.Client.SetBucketLifecycle(ctx, bucket, &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}); err != nil {
		return err
	}
	for cpu := b.CPU(); ; {
		done, err := b.readMetric(ctx, "holdfast_lifecycle_scanned_total")
		switch {
		case err != nil:
			return err
		case done == 0:
			cpu = b.CPU()
		case done >= float64(min(lifecycleSampleSize, b.objects)):
			b.recordResult("lifecycle rules", "µs of CPU per object", float64((b.CPU()-cpu).Microseconds())/done)
			if err := b.Client.SetBucketLifecycle(ctx, bucket, lifecycle.NewConfiguration()); err != nil {
				return err
			}
			b.Stop()
			b.Env = nil
			_, err := b.Start(ctx)
			return errors.Join(err, b.waitIdle(ctx))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// readMetric returns the value of the named server metric. The metric must have no labels.
func (b *benchmark) readMetric(ctx context.Context, name string) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, b.Client.EndpointURL().String()+"/-/metrics", nil)
	if err != nil {
		return 0, err
	}
	res, err := b.HTTP.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("metric %s not found (HTTP status %s): %w", name, res.Status, lines.Err())
}

// measureBucketDeletion measures how long a client takes to delete all objects and then the bucket.
func (b *benchmark) measureBucketDeletion(ctx context.Context) error {
	began, cpu := time.Now(), b.CPU()
	err := forEachParallel(ctx, deleteConcurrency, numFolders, func(n int) error { return b.deleteFolder(ctx, folderPrefix(n)) })
	if err == nil {
		err = b.Client.RemoveBucket(ctx, bucket)
	}
	if err == nil {
		err = os.Remove(b.filler.progressFile())
	}
	if err != nil {
		return err
	}
	const name = "deletion of the bucket with all objects"
	b.recordResult(name, "s", time.Since(began).Seconds())
	b.recordResult(name, "µs of CPU per object", float64((b.CPU()-cpu).Microseconds())/float64(b.objects))
	began = time.Now()
	if err := b.waitIdle(ctx); err != nil {
		return err
	}
	b.recordResult("background work after deletion", "s", time.Since(began).Seconds())
	return nil
}

// deleteFolder deletes all object versions under prefix. The bucket may be versioned, because the
// replication step enables versioning.
func (b *benchmark) deleteFolder(ctx context.Context, prefix string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var pending []minio.ObjectInfo
	for o := range b.Client.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: true}) {
		if o.Err != nil {
			return o.Err
		}
		if pending = append(pending, o); len(pending) == deleteBatchSize {
			if err := b.deleteObjects(ctx, pending); err != nil {
				return err
			}
			pending = pending[:0]
		}
	}
	return b.deleteObjects(ctx, pending)
}

// deleteObjects deletes objects with a single request.
func (b *benchmark) deleteObjects(ctx context.Context, objects []minio.ObjectInfo) error {
	all := make(chan minio.ObjectInfo, len(objects))
	for _, o := range objects {
		all <- minio.ObjectInfo{Key: o.Key, VersionID: o.VersionID}
	}
	close(all)
	var failed error
	for r := range b.Client.RemoveObjects(ctx, bucket, all, minio.RemoveObjectsOptions{}) {
		failed = errors.Join(failed, r.Err)
	}
	return failed
}
