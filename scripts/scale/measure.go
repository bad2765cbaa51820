package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/bench/solo"
)

const (
	clients = 8
	// smallOpCount and listPageCount are the numbers of requests per measurement. deleteBatchSize
	// is the number of keys per DeleteObjects request.
	smallOpCount, listPageCount, deleteBatchSize = 4000, 40, 1000
	// repairTimeout is the maximum time to wait for a lost drive to be rebuilt.
	repairTimeout = 6 * time.Hour
)

// step is one named measurement. The server is running when a step starts, and must be running when
// it ends.
type step struct {
	name string
	do   func(m *benchmark, ctx context.Context) error
}

func steps() []step {
	return []step{
		{"get", (*benchmark).measureGet}, {"stat", (*benchmark).measureStat}, {"put", (*benchmark).measurePut}, {"list", (*benchmark).measureList},
		{"delete", (*benchmark).measureDelete}, {"start", (*benchmark).measureRestart}, {"crash", (*benchmark).measureCrashRecovery}, {"repair", (*benchmark).measureRepair},
		{"walk", (*benchmark).measureLifecycle}, {"import", (*benchmark).measureImport}, {"replicate", (*benchmark).measureReplication}, {"room", (*benchmark).measureSpace},
		{"switch", (*benchmark).measureSwitch}, {"overflow", (*benchmark).measureOverflows},
	}
}

func stepNames() (names []string) {
	for _, s := range steps() {
		names = append(names, s.name)
	}
	return names
}

// result is one measured value.
type result struct {
	name, unit string
	value      float64
	bounded    bool // whether the value may grow by at most maxGrowth
}

type benchmark struct {
	*solo.Server
	filler  *filler
	objects int
	results []result
}

func newBenchmark(f *filler, objects int) *benchmark {
	return &benchmark{Server: &solo.Server{Binary: f.binary, Dir: f.dir}, filler: f, objects: objects}
}

func (b *benchmark) runSteps(ctx context.Context, steps []step) error {
	if _, err := b.Start(ctx); err != nil {
		return err
	}
	defer func() { b.Stop() }()
	if err := b.waitIdle(ctx); err != nil {
		return err
	}
	for _, s := range steps {
		fmt.Fprintf(os.Stderr, "%d objects: %s\n", b.objects, s.name)
		if err := s.do(b, ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (b *benchmark) recordResult(name, unit string, value float64) {
	b.results = append(b.results, result{name: name, unit: unit, value: value})
}

// waitIdle waits until the server has finished any background work caused by its startup or by the
// previous step.
func (b *benchmark) waitIdle(ctx context.Context) error {
	const pollInterval, idle, timeout = 2 * time.Second, 200 * time.Millisecond, 10 * time.Minute
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		before := b.CPU()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
		if b.CPU()-before < idle {
			return nil
		}
	}
	return errors.New("timed out waiting for the server to become idle")
}

// measureOperation calls op repeatedly, and records the server's CPU time per call and the median
// latency.
func (b *benchmark) measureOperation(ctx context.Context, name string, clients, operations int, op func(n int) error) error {
	var mu sync.Mutex
	var took []time.Duration
	before := b.CPU()
	err := forEachParallel(ctx, clients, operations, func(n int) error {
		began := time.Now()
		if err := op(n); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		took = append(took, time.Since(began))
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(took)
	b.recordResult(name, "µs of CPU", float64((b.CPU()-before).Microseconds())/float64(operations))
	b.recordResult(name, "ms, median", took[len(took)/2].Seconds()*1e3)
	return b.waitIdle(ctx)
}

// forEachParallel calls fn for each number from 0 to n-1, using the given number of worker
// goroutines. It stops at the first error.
func forEachParallel(ctx context.Context, workers, n int, fn func(n int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan int)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for i := range next {
				if err := fn(i); err != nil {
					cancel(err)
				}
			}
		})
	}
	for i := 0; i < n && ctx.Err() == nil; i++ {
		next <- i
	}
	close(next)
	all.Wait()
	return context.Cause(ctx)
}

// randomObject returns the number of a random existing object.
func (b *benchmark) randomObject() int { return rand.IntN(b.objects) }

func (b *benchmark) measureGet(ctx context.Context) error {
	return b.measureOperation(ctx, "Get", clients, smallOpCount, func(int) error {
		n := b.randomObject()
		body, _, _, err := b.Client.GetObject(ctx, bucket, objectKey(n), minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		got := make([]byte, b.filler.size+1)
		have := 0
		for err == nil && have < len(got) {
			var more int
			more, err = body.Read(got[have:])
			have += more
		}
		if string(got[:have]) != string(b.filler.objectBody(n)) {
			return fmt.Errorf("%s: content mismatch (got %q): %w", objectKey(n), got[:have], err)
		}
		return nil
	})
}

func (b *benchmark) measureStat(ctx context.Context) error {
	return b.measureOperation(ctx, "Stat", clients, smallOpCount, func(int) error {
		_, err := b.Client.StatObject(ctx, bucket, objectKey(b.randomObject()), minio.StatObjectOptions{})
		return err
	})
}

func (b *benchmark) put(ctx context.Context, key string) error {
	body := strings.Repeat("x", b.filler.size)
	_, err := b.Client.Client.PutObject(ctx, bucket, key, strings.NewReader(body), int64(len(body)), minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

// extraKey returns a key that the filler never writes. It sorts immediately after the key of object
// n.
func extraKey(n int) string { return objectKey(n) + "+" }

func (b *benchmark) measurePut(ctx context.Context) error {
	return b.measureOperation(ctx, "Put", clients, smallOpCount, func(n int) error { return b.put(ctx, extraKey(n)) })
}

func (b *benchmark) measureDelete(ctx context.Context) error {
	return b.measureOperation(ctx, fmt.Sprintf("DeleteObjects, %d keys", deleteBatchSize), 1, smallOpCount/deleteBatchSize, func(part int) error {
		objects := make([]minio.ObjectInfo, deleteBatchSize)
		for n := range objects {
			objects[n].Key = extraKey(part*deleteBatchSize + n)
		}
		return b.deleteObjects(ctx, objects)
	})
}

func (b *benchmark) measureList(ctx context.Context) error {
	const page = 1000
	list := func(prefix, delimiter string, after func() string, least int) func(int) error {
		return func(int) error {
			r, err := b.Client.ListObjectsV2(bucket, prefix, after(), "", delimiter, page)
			if got := len(r.Contents) + len(r.CommonPrefixes); err == nil && got < least {
				err = fmt.Errorf("listing page has too few entries: got %d", got)
			}
			return err
		}
	}
	begin := func() string { return "" }
	for _, l := range []struct {
		name string
		do   func(int) error
	}{
		{"list 1,000 keys from the start", list("", "", begin, min(page, b.objects))},
		{"list 1,000 keys from a random position", list("", "", func() string { return objectKey(b.randomObject())[:1] }, 1)},
		{"list 1,000 folders", list("", "/", begin, min(page, b.objects/8))},
		{"list one subfolder", func(n int) error { return list(objectKey(b.randomObject())[:7], "/", begin, 1)(n) }},
		{"list 1,000 versions", func(int) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			got := 0
			for o := range b.Client.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true, MaxKeys: page}) {
				if o.Err != nil {
					return o.Err
				}
				if got++; got == min(page, b.objects) {
					break
				}
			}
			return nil
		}},
	} {
		if err := b.measureOperation(ctx, l.name, 1, listPageCount, l.do); err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return nil
}

func (b *benchmark) measureRestart(ctx context.Context) error {
	b.Stop()
	err := b.measureStartup(ctx, "start after a clean stop")
	// Measure memory immediately after startup. Later, uncollected garbage would hide the effect of
	// the object count.
	b.recordResult("memory after start", "MiB", float64(b.Memory())/(1<<20))
	return err
}

func (b *benchmark) measureCrashRecovery(ctx context.Context) error {
	if err := forEachParallel(ctx, clients, smallOpCount, func(n int) error { return b.put(ctx, extraKey(n)) }); err != nil {
		return err
	}
	b.Kill()
	return b.measureStartup(ctx, "start after a crash")
}

func (b *benchmark) measureStartup(ctx context.Context, name string) error {
	took, err := b.Start(ctx)
	if err != nil {
		return err
	}
	b.recordResult(name, "s until ready", took.Seconds())
	err = b.waitIdle(ctx)
	b.recordResult(name, "s of CPU until idle", b.CPU().Seconds())
	return err
}

// measureRepair deletes a drive and measures the time until full redundancy is restored.
func (b *benchmark) measureRepair(ctx context.Context) error {
	b.Stop()
	if err := os.RemoveAll(filepath.Join(b.filler.dataDir(), "drive3")); err != nil {
		return err
	}
	if _, err := b.Start(ctx); err != nil {
		return err
	}
	began := time.Now()
	for {
		out, err := b.Admin(ctx, "status", "--json")
		var status struct {
			Redundancy struct{ Full bool }
		}
		if err == nil {
			err = json.Unmarshal(out, &status)
		}
		switch {
		case err == nil && status.Redundancy.Full:
			b.recordResult("repair of a lost drive", "s", time.Since(began).Seconds())
			b.recordResult("repair of a lost drive", "s of CPU", b.CPU().Seconds())
			return b.waitIdle(ctx)
		case ctx.Err() != nil || time.Since(began) > repairTimeout:
			return fmt.Errorf("full redundancy not restored after %s: %w", time.Since(began), errors.Join(err, ctx.Err()))
		}
		time.Sleep(time.Second)
	}
}

// measureSpace records the server's disk usage per object and its memory usage.
func (b *benchmark) measureSpace(context.Context) error {
	var bytes int64
	err := filepath.WalkDir(b.filler.dataDir(), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // removed by a concurrent compaction
		}
		if err != nil {
			return err
		}
		bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		return nil
	})
	b.recordResult("on all drives", "bytes per object", float64(bytes)/float64(b.objects))
	b.recordResult("memory", "MiB", float64(b.Memory())/(1<<20))
	return err
}
