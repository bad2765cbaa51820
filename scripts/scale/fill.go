package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/internal/secret"
	"holdfast/object"
	"holdfast/scripts/bench/solo"
	"holdfast/server"
)

const (
	bucket = "scale"
	// minObjects is the smallest supported object count. With fewer objects, the folders used to
	// measure listings could be empty.
	minObjects = 1000
	// checkpointInterval is the number of objects written between updates of the progress file.
	checkpointInterval = 50_000
	// numDrives is the number of drives that `holdfast dev` creates.
	numDrives = 6
	// numFolders is the number of top-level folders in the bucket. Each has 256 subfolders.
	numFolders = 4096
)

// filler writes objects directly into the data directory of a stopped `holdfast dev` server.
type filler struct {
	binary, dir   string
	size, writers int
}

// objectKey returns the key of object n. Consecutive objects are scattered across the key space.
func objectKey(n int) string {
	h := uint64(n) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	return fmt.Sprintf("%s%02x/%010d", folderPrefix(int(h%numFolders)), h/numFolders&0xff, n)
}

func folderPrefix(n int) string { return fmt.Sprintf("%03x/", n) }

// progressFile returns the path of the file that records the number of objects written.
func (f *filler) progressFile() string { return filepath.Join(f.dir, "objects") }

func (f *filler) dataDir() string { return filepath.Join(f.dir, "data") }

// fillStats holds the elapsed and CPU time spent writing objects.
type fillStats struct {
	objects   int
	took, cpu time.Duration
}

// fill writes objects until the bucket holds total objects.
func (f *filler) fill(ctx context.Context, total int) (stats fillStats, err error) {
	progressPath := f.progressFile()
	have := 0
	text, err := os.ReadFile(progressPath)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return stats, err
	default:
		if have, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return stats, fmt.Errorf("%s: %w", progressPath, err)
		}
	}
	if have > total {
		return stats, fmt.Errorf("%s already has %d objects, more than the requested %d; use a different --dir", f.dir, have, total)
	}
	if have == total {
		return stats, nil
	}
	if have == 0 {
		if err := f.createBucket(ctx); err != nil {
			return stats, err
		}
	}
	err = f.withServer(ctx, func(r server.Ready) error {
		began, cpu, from := time.Now(), selfCPU(), have
		for have < total {
			next := min(have+checkpointInterval, total)
			if err := f.writeObjects(ctx, r.Engine, have, next); err != nil {
				return err
			}
			have = next
			if err := os.WriteFile(progressPath, []byte(strconv.Itoa(have)), 0o600); err != nil {
				return err
			}
			took := time.Since(began)
			left := time.Duration(float64(took) / float64(have-from) * float64(total-have))
			fmt.Fprintf(os.Stderr, "%d of %d objects, %.0f per second, %s left\n", have, total, float64(have-from)/took.Seconds(), left.Round(time.Second))
		}
		stats = fillStats{total - from, time.Since(began), selfCPU() - cpu}
		return nil
	})
	return stats, err
}

// createBucket creates the bucket through the S3 API, so that the root account owns it.
func (f *filler) createBucket(ctx context.Context) error {
	s := &solo.Server{Binary: f.binary, Dir: f.dir}
	if _, err := s.Start(ctx); err != nil {
		return err
	}
	defer s.Stop()
	if exists, err := s.Client.BucketExists(ctx, bucket); exists || err != nil {
		return err
	}
	return s.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
}

// writeObjects concurrently writes the objects with numbers in the range [start, end).
func (f *filler) writeObjects(ctx context.Context, engine *object.Engine, start, end int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan int, f.writers)
	var all sync.WaitGroup
	for range f.writers {
		all.Go(func() {
			for n := range next {
				if _, err := engine.Put(ctx, object.PutRequest{Bucket: bucket, Key: objectKey(n), Body: bytes.NewReader(f.objectBody(n)), Size: int64(f.size)}); err != nil {
					cancel(fmt.Errorf("write %s: %w", objectKey(n), err))
				}
			}
		})
	}
	for n := start; n < end && ctx.Err() == nil; n++ {
		next <- n
	}
	close(next)
	all.Wait()
	return context.Cause(ctx)
}

// objectBody returns the content of object n. The content starts with the number n.
func (f *filler) objectBody(n int) []byte {
	b := make([]byte, f.size)
	copy(b, strconv.Itoa(n))
	return b
}

// withServer runs a server in this process and calls fn once it is ready.
func (f *filler) withServer(ctx context.Context, fn func(server.Ready) error) error {
	root, err := secret.NewRoot(solo.User, solo.Password)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(f.dataDir(), 0o700); err != nil {
		return err
	}
	shared, _, err := secret.LoadOrCreate(filepath.Join(f.dataDir(), "cluster.secret"), rand.Reader)
	if err != nil {
		return err
	}
	cfg := server.Config{
		Address: "127.0.0.1:0", CertsDir: filepath.Join(f.dataDir(), "certs"), Secret: shared, Root: root, Region: "us-east-1",
		OneDisk: true, ScrubInterval: -1, LifecycleInterval: -1, ReclaimAfter: time.Minute, DrainTimeout: time.Minute, Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	for n := range numDrives {
		cfg.Data = append(cfg.Data, filepath.Join(f.dataDir(), fmt.Sprint("drive", n+1)))
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var failed error
	var work sync.WaitGroup
	err = server.Run(ctx, cfg, func(r server.Ready) error {
		work.Go(func() {
			defer stop()
			failed = fn(r)
		})
		return nil
	})
	work.Wait()
	return errors.Join(failed, err)
}

// selfCPU returns the CPU time used by this process.
func selfCPU() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
