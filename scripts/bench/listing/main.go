// Listing measures the server's cost per listing page. It compares common prefixes with plain keys,
// and a bucket with many deleted objects with a fresh bucket. It also measures the startup time
// with that data. It runs its own server in a temporary directory.
//
//	go build -o /tmp/holdfast ./cmd/holdfast
//	go run ./scripts/bench/listing --server /tmp/holdfast --objects 100000
//
// Results are the server's CPU time per page, read from /proc/PID/stat, and ratios within one run.
// Requests alternate between the two pages being compared. While deletions are running they
// dominate the CPU time, so that row reports latency instead. The "first page" row measures the
// first request after the last deletion.
//
// Finally, the server is restarted several times. With --dir the data is kept, and a later run with
// --objects 0 measures only the restarts.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/bench/solo"
)

func main() {
	binary := flag.String("server", "", "path to the holdfast binary")
	objects := flag.Int("objects", 100_000, "number of objects per bucket")
	clients := flag.Int("clients", 64, "number of concurrent requests used to populate buckets")
	pages := flag.Int("pages", 100, "number of pages per measurement")
	dir := flag.String("dir", "", "data directory, kept after the run (default: a temporary directory)")
	cases := flag.String("cases", "prefixes,deleted,hidden", "comma-separated cases to run in addition to the restarts")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *binary, *dir, strings.Split(*cases, ","), *objects, *clients, *pages); err != nil {
		fmt.Fprintln(os.Stderr, "listing:", err)
		os.Exit(1)
	}
}

// restartCount is the number of restarts to measure.
const restartCount = 3

func run(ctx context.Context, binary, dir string, cases []string, objects, clients, pages int) (err error) {
	if dir == "" {
		if dir, err = os.MkdirTemp("", "holdfast-listing-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	} else if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	s := &solo.Server{Binary: binary, Dir: dir}
	if _, err := s.Start(ctx); err != nil {
		return err
	}
	defer func() { s.Stop() }()
	m := &measurement{Server: s, objects: objects, clients: clients, pages: pages}
	steps := map[string]func(context.Context) error{"prefixes": m.measurePrefixes, "deleted": m.measureDeleted, "hidden": m.measureDeleteMarkers}
	for _, name := range cases {
		step := steps[name]
		if step == nil {
			return fmt.Errorf("unknown case %q", name)
		}
		if objects == 0 {
			break
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	for range restartCount {
		s.Stop()
		took, err := s.Start(ctx)
		if err != nil {
			return err
		}
		fmt.Printf("%-48s %8.2f s   CPU %8.2f s\n", "ready after a clean stop", took.Seconds(), s.CPU().Seconds())
	}
	return nil
}

// measurement populates buckets and measures listing requests.
type measurement struct {
	*solo.Server
	objects, clients, pages int
}

// pageRequest is a listing request and the number of entries that it must return.
type pageRequest struct {
	name  string
	fetch func(c *minio.Core) (entries int, err error)
	want  int
}

func objectsPage(bucket, prefix, delimiter string, limit, want int) pageRequest {
	return pageRequest{name: bucket, want: want, fetch: func(c *minio.Core) (int, error) {
		r, err := c.ListObjectsV2(bucket, prefix, "", "", delimiter, limit)
		return len(r.Contents) + len(r.CommonPrefixes), err
	}}
}

// versionsPage returns a request for the first entry of a version listing.
func versionsPage(bucket, prefix string) pageRequest {
	return pageRequest{name: bucket, want: 1, fetch: func(c *minio.Core) (entries int, err error) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		for o := range c.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: true, MaxKeys: 1}) {
			return 1, o.Err
		}
		return 0, nil
	}}
}

// compareCPU alternates between two page requests and prints the server's CPU time per page for
// each.
func (m *measurement) compareCPU(label string, a, b pageRequest) error {
	var cpu [2]time.Duration
	const turns = 10
	for range turns {
		for n, p := range []pageRequest{a, b} {
			before := m.CPU()
			for range max(1, m.pages/turns) {
				if got, err := p.fetch(m.Client); err != nil || got != p.want {
					return fmt.Errorf("%s: list bucket %s: got %d entries, want %d (error: %v)", label, p.name, got, p.want, err)
				}
			}
			cpu[n] += m.CPU() - before
		}
	}
	each := func(d time.Duration) float64 { return d.Seconds() * 1e3 / float64(turns*max(1, m.pages/turns)) }
	fmt.Printf("%-48s %8.1f ms  versus %8.1f ms  %6.2f times\n", label, each(cpu[0]), each(cpu[1]), each(cpu[0])/max(each(cpu[1]), 0.01))
	return nil
}

// maxPrefixedObjects limits the number of objects under common prefixes. Adding more objects would
// not change the result, because a listing skips over them with a seek.
const maxPrefixedObjects = 100_000

func (m *measurement) measurePrefixes(ctx context.Context) error {
	if err := m.populateBucket(ctx, "prefixes", false, min(m.objects, maxPrefixedObjects), func(n int) string { return fmt.Sprintf("dir%04d/%08d", n%1000, n) }); err != nil {
		return err
	}
	want := min(1000, m.objects)
	return m.compareCPU("1,000 common prefixes versus 1,000 keys", objectsPage("prefixes", "", "/", 1000, want), objectsPage("prefixes", "", "", 1000, want))
}

func (m *measurement) measureDeleted(ctx context.Context) error {
	return m.measureAfterDeletion(ctx, "deleted", false)
}

func (m *measurement) measureDeleteMarkers(ctx context.Context) error {
	return m.measureAfterDeletion(ctx, "hidden", true)
}

// measureAfterDeletion deletes all objects in a bucket except the last one. It measures the cost of
// listing the remaining object during and after the deletion.
func (m *measurement) measureAfterDeletion(ctx context.Context, bucket string, versioned bool) error {
	fresh := bucket + "-fresh"
	key := func(n int) string { return fmt.Sprintf("queue/%08d", n) }
	if err := m.populateBucket(ctx, bucket, versioned, m.objects, key); err != nil {
		return err
	}
	if err := m.populateBucket(ctx, fresh, versioned, 0, nil); err != nil {
		return err
	}
	for _, b := range []string{bucket, fresh} {
		if err := m.put(ctx, b, "queue/last"); err != nil {
			return err
		}
	}
	a, b := objectsPage(bucket, "queue/", "", 1, 1), objectsPage(fresh, "queue/", "", 1, 1)
	if err := m.compareLatencyDuring(fmt.Sprintf("while %d clients delete from bucket %s", deleteConcurrency, bucket), a, b, func() error { return m.deleteObjects(ctx, bucket, key) }); err != nil {
		return err
	}
	for _, p := range []pageRequest{a, b} {
		before, start := m.CPU(), time.Now()
		if _, err := p.fetch(m.Client); err != nil {
			return err
		}
		fmt.Printf("%-48s %8.1f ms  CPU %8.1f ms\n", "first page after deletion, "+p.name, time.Since(start).Seconds()*1e3, (m.CPU()-before).Seconds()*1e3)
	}
	if err := m.compareCPU(fmt.Sprintf("after %d objects, %s, versus fresh", m.objects, bucket), a, b); err != nil {
		return err
	}
	if versioned { // The deleted objects' versions still exist and sort first.
		return nil
	}
	return m.compareCPU(fmt.Sprintf("versions after %d objects, %s, versus fresh", m.objects, bucket), versionsPage(bucket, "queue/"), versionsPage(fresh, "queue/"))
}

// compareLatencyDuring alternates between two page requests while the background function runs, and
// prints the median latency of each.
func (m *measurement) compareLatencyDuring(label string, a, b pageRequest, background func() error) error {
	done := make(chan error, 1)
	go func() { done <- background() }()
	var took [2][]time.Duration
	for {
		select {
		case err := <-done:
			if err != nil || len(took[1]) == 0 {
				return err
			}
			slices.Sort(took[0])
			slices.Sort(took[1])
			x, y := took[0][len(took[0])/2].Seconds()*1e3, took[1][len(took[1])/2].Seconds()*1e3
			fmt.Printf("%-48s %8.1f ms  versus %8.1f ms  %6.2f times (latency, not CPU)\n", label, x, y, x/y)
			return nil
		default:
		}
		for n, p := range []pageRequest{a, b} {
			start := time.Now()
			if got, err := p.fetch(m.Client); err != nil || got != p.want {
				return fmt.Errorf("%s: list bucket %s: got %d entries, want %d (error: %v)", label, p.name, got, p.want, err)
			}
			took[n] = append(took[n], time.Since(start))
		}
	}
}
