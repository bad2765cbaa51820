package main

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
)

// populateBucket creates a bucket with the given number of objects. An existing bucket is assumed
// to have been populated by an earlier run.
func (m *measurement) populateBucket(ctx context.Context, bucket string, versioned bool, objects int, key func(n int) string) error {
	if exists, err := m.Client.BucketExists(ctx, bucket); exists || err != nil {
		return err
	}
	if err := m.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	if versioned {
		if err := m.Client.EnableVersioning(ctx, bucket); err != nil {
			return err
		}
	}
	return forEachParallel(m.clients, objects, func(n int) error { return m.put(ctx, bucket, key(n)) })
}

func (m *measurement) put(ctx context.Context, bucket, key string) error {
	_, err := m.Client.Client.PutObject(ctx, bucket, key, strings.NewReader("x"), 1, minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

// deleteConcurrency is the number of clients that delete objects concurrently.
const deleteConcurrency = 6

// deleteObjects deletes the generated objects in batches of 1,000.
func (m *measurement) deleteObjects(ctx context.Context, bucket string, key func(n int) string) error {
	const each = 1000
	return forEachParallel(deleteConcurrency, (m.objects+each-1)/each, func(part int) (err error) {
		for range maxDeleteAttempts {
			objects := make(chan minio.ObjectInfo, each)
			for n := part * each; n < min((part+1)*each, m.objects); n++ {
				objects <- minio.ObjectInfo{Key: key(n)}
			}
			close(objects)
			err = nil
			for r := range m.Client.RemoveObjects(ctx, bucket, objects, minio.RemoveObjectsOptions{}) {
				err = r.Err
			}
			if err == nil {
				return nil
			}
		}
		return err
	})
}

// maxDeleteAttempts limits the attempts per batch. Deletions can time out on a heavily loaded
// machine.
const maxDeleteAttempts = 10

// forEachParallel calls f for each integer from 0 through n-1, using the given number of
// goroutines. It stops at the first error.
func forEachParallel(concurrency, n int, f func(n int) error) error {
	var next atomic.Int64
	var failed atomic.Pointer[error]
	var wg sync.WaitGroup
	for range concurrency {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && failed.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
