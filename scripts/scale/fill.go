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
	// minObjects is the smallest supported object count. It ensures that the listed folders are not
	// empty.
	leastObjects = 1000
	// checkpointInterval is the number of objects written between updates of the progress file.
	batch = 50_000
	// drives is the number of drives that `holdfast dev` creates.
	drives = 6
	// folders is the number of top-level folders in the bucket. Each has 256 subfolders.
	folders = 4096
)

// filler writes objects directly into the data directory of a stopped `holdfast dev` server.
type filler struct {
	binary, dir   string
	size, writers int
}

// objectKey returns the key of object n. Consecutive objects are scattered across the key space.
func key(n int) string {
	h := uint64(n) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	return fmt.Sprintf("%s%02x/%010d", folder(int(h%folders)), h/folders&0xff, n)
}

func folder(n int) string { return fmt.Sprintf("%03x/", n) }

// progressFile returns the path of the file that records the number of objects written.
func (f *filler) note() string { return filepath.Join(f.dir, "objects") }

func (f *filler) data() string { return filepath.Join(f.dir, "data") }

// fillStats holds the elapsed and CPU time spent writing objects.
type filled struct {
	objects   int
	took, cpu time.Duration
}

// fill writes objects until the bucket holds the given number.
func (f *filler) fill(ctx context.Context, objects int) (did filled, err error) {
	note := f.note()
	have := 0
	text, err := os.ReadFile(note)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return did, err
	default:
		if have, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return did, fmt.Errorf("%s: %w", note, err)
		}
	}
	if have > objects {
		return did, fmt.Errorf("%s already has %d objects; use a different --dir for %d", f.dir, have, objects)
	}
	if have == objects {
		return did, nil
	}
	if have == 0 {
		if err := f.makeBucket(ctx); err != nil {
			return did, err
		}
	}
	err = f.inside(ctx, func(engine *object.Engine) error {
		began, cpu, from := time.Now(), ownCPU(), have
		for have < objects {
			next := min(have+batch, objects)
			if err := f.write(ctx, engine, have, next); err != nil {
				return err
			}
			have = next
			if err := os.WriteFile(note, []byte(strconv.Itoa(have)), 0o600); err != nil {
				return err
			}
			took := time.Since(began)
			left := time.Duration(float64(took) / float64(have-from) * float64(objects-have))
			fmt.Fprintf(os.Stderr, "%d of %d objects, %.0f per second, %s left\n", have, objects, float64(have-from)/took.Seconds(), left.Round(time.Second))
		}
		did = filled{objects - from, time.Since(began), ownCPU() - cpu}
		return nil
	})
	return did, err
}

// makeBucket creates the bucket through the S3 API, so that the root account owns it.
func (f *filler) makeBucket(ctx context.Context) error {
	s := &solo.Server{Binary: f.binary, Dir: f.dir}
	if _, err := s.Start(ctx); err != nil {
		return err
	}
	defer s.Stop()
	if there, err := s.Client.BucketExists(ctx, bucket); there || err != nil {
		return err
	}
	return s.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
}

// writeObjects concurrently writes the objects numbered [from, to).
func (f *filler) write(ctx context.Context, engine *object.Engine, from, to int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan int, f.writers)
	var all sync.WaitGroup
	for range f.writers {
		all.Go(func() {
			for n := range next {
				if _, err := engine.Put(ctx, object.PutRequest{Bucket: bucket, Key: key(n), Body: bytes.NewReader(f.body(n)), Size: int64(f.size)}); err != nil {
					cancel(fmt.Errorf("write %s: %w", key(n), err))
				}
			}
		})
	}
	for n := from; n < to && ctx.Err() == nil; n++ {
		next <- n
	}
	close(next)
	all.Wait()
	return context.Cause(ctx)
}

// objectBody returns the content of object n, which starts with its number.
func (f *filler) body(n int) []byte {
	b := make([]byte, f.size)
	copy(b, strconv.Itoa(n))
	return b
}

// withEngine runs a server in this process and calls do with its object engine.
func (f *filler) inside(ctx context.Context, do func(*object.Engine) error) error {
	root, err := secret.NewRoot(solo.User, solo.Password)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(f.data(), 0o700); err != nil {
		return err
	}
	shared, _, err := secret.LoadOrCreate(filepath.Join(f.data(), "cluster.secret"), rand.Reader)
	if err != nil {
		return err
	}
	cfg := server.Config{
		Address: "127.0.0.1:0", CertsDir: filepath.Join(f.data(), "certs"), Secret: shared, Root: root, Region: "us-east-1",
		OneDisk: true, ScrubInterval: -1, LifecycleInterval: -1, ReclaimAfter: time.Minute, Drain: time.Minute, Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	for n := range drives {
		cfg.Data = append(cfg.Data, filepath.Join(f.data(), fmt.Sprint("drive", n+1)))
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var failed error
	var work sync.WaitGroup
	err = server.Run(ctx, cfg, func(r server.Ready) error {
		work.Go(func() {
			defer stop()
			failed = do(r.Engine)
		})
		return nil
	})
	work.Wait()
	return errors.Join(failed, err)
}

// selfCPU returns the CPU time used by this process.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
