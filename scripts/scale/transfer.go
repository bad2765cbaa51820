package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/replication"

	"holdfast/scripts/bench/solo"
)

const (
	// copySampleSize is the number of objects that are copied to a second server to measure the
	// cost per object.
	copySampleSize = 20_000
	copyTimeout    = 10 * time.Minute
)

// measureImport measures the cost of importing the bucket into a second server. It stops after
// copySampleSize objects.
func (b *benchmark) measureImport(ctx context.Context) error {
	return b.withSecondServer(ctx, func(other *solo.Server) error {
		if err := startImport(ctx, b.Server, other, b.Client.EndpointURL().String()); err != nil {
			return err
		}
		return b.measureCopyProgress(ctx, other, "import by another server")
	})
}

// measureReplication measures the replication of existing objects to a second server.
func (b *benchmark) measureReplication(ctx context.Context) error {
	err := b.withSecondServer(ctx, func(other *solo.Server) error {
		if err := startReplication(ctx, b.Server, other, other.Client.EndpointURL().String()); err != nil {
			return err
		}
		if err := b.measureCopyProgress(ctx, other, "replication of existing objects"); err != nil {
			return err
		}
		return b.Client.RemoveBucketReplication(ctx, bucket)
	})
	if err != nil {
		return err
	}
	if _, err := b.Admin(ctx, "replication", "target", "remove", "other", "--force"); err != nil {
		return err
	}
	return b.waitIdle(ctx)
}

// startImport makes the other server import the bucket from source, which it reaches at url.
func startImport(ctx context.Context, source, other *solo.Server, url string, flags ...string) error {
	root := filepath.Join(other.Dir, "root.env")
	if err := os.WriteFile(root, []byte("AWS_ACCESS_KEY_ID="+solo.User+"\nAWS_SECRET_ACCESS_KEY="+solo.Password+"\n"), 0o600); err != nil {
		return err
	}
	if _, err := other.Admin(ctx, "import", "source", "add", "old", "--url", url, "--credentials-file", root, "--ca", source.CAFile()); err != nil {
		return err
	}
	_, err := other.Admin(ctx, append([]string{"import", "start", "old", bucket}, flags...)...)
	return err
}

// startReplication makes source replicate the bucket to the other server, which it reaches at url.
func startReplication(ctx context.Context, source, other *solo.Server, url string) error {
	if err := errors.Join(other.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}), other.Client.EnableVersioning(ctx, bucket)); err != nil {
		return err
	}
	credentials, err := other.Admin(ctx, "replication", "source", "add", "scale", "--buckets", bucket)
	if err != nil {
		return err
	}
	file := filepath.Join(other.Dir, "source.env")
	if err := os.WriteFile(file, credentials, 0o600); err != nil {
		return err
	}
	if _, err := source.Admin(ctx, "replication", "target", "add", "other", "--url", url, "--target-credentials", file, "--target-ca", other.CAFile()); err != nil {
		return err
	}
	if err := source.Client.EnableVersioning(ctx, bucket); err != nil {
		return err
	}
	rules := replication.Config{Role: "arn:aws:iam::000000000000:role/replication", Rules: []replication.Rule{{
		ID: "all", Priority: 1, Status: replication.Enabled,
		DeleteMarkerReplication:   replication.DeleteMarkerReplication{Status: replication.Enabled},
		ExistingObjectReplication: replication.ExistingObjectReplication{Status: replication.Enabled},
		Destination:               replication.Destination{Bucket: "arn:aws:s3::other:" + bucket},
	}}}
	return source.Client.SetBucketReplication(ctx, bucket, rules)
}

// withSecondServer starts a temporary second server, calls fn, and then stops the server and
// deletes its data.
func (b *benchmark) withSecondServer(ctx context.Context, fn func(other *solo.Server) error) error {
	other := &solo.Server{Binary: b.Binary, Dir: filepath.Join(b.Dir, "other")}
	if err := os.MkdirAll(other.Dir, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(other.Dir)
	if _, err := other.Start(ctx); err != nil {
		return err
	}
	defer other.Stop()
	return fn(other)
}

// measureCopyProgress waits until the second server has copySampleSize objects, and records the
// rate and CPU cost.
func (b *benchmark) measureCopyProgress(ctx context.Context, other *solo.Server, name string) error {
	began, cpu, want := time.Now(), b.CPU(), min(copySampleSize, b.objects)
	for have := 0; have < want; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
		if time.Since(began) > copyTimeout {
			return fmt.Errorf("%s: only %d of %d objects copied after %s", name, have, want, copyTimeout)
		}
		var err error
		if have, err = countObjects(other, want); err != nil {
			return err
		}
		if have >= want {
			b.recordResult(name, "objects per second", float64(have)/time.Since(began).Seconds())
			b.recordResult(name, "µs of CPU per object", float64((b.CPU()-cpu).Microseconds())/float64(have))
		}
	}
	return nil
}

// countObjects returns the number of objects on the other server. It stops counting once it reaches
// limit.
func countObjects(other *solo.Server, limit int) (n int, err error) {
	for after := ""; n < limit; {
		page, err := other.Client.ListObjectsV2(bucket, "", after, "", "", 1000)
		if minio.ToErrorResponse(err).Code == minio.NoSuchBucket { // The import has not created the bucket yet.
			return 0, nil
		}
		if err != nil || len(page.Contents) == 0 {
			return n, err
		}
		n += len(page.Contents)
		after = page.Contents[len(page.Contents)-1].Key
	}
	return n, nil
}
