// Scale fills a server with a large number of objects and measures the cost of the same operations
// at several object counts. A cost that grows with the amount of stored data, rather than with the
// size of the request, is a bug.
//
//	go build -o /tmp/holdfast ./cmd/holdfast
//	go run ./scripts/scale --server /tmp/holdfast --dir /data/scale --objects 100000,1000000,10000000
//
// Objects are written in random key order through the object engine of an in-process server. This
// exercises the same encoding, metadata groups, logs and drives as a PUT, but skips HTTP, TLS and
// signatures. The measurements use the S3 API of the given binary. CPU is the server's CPU time per
// operation, read from /proc/PID/stat.
//
// The data is kept in --dir unless --empty is set. An interrupted run resumes where it stopped, and
// objects that already exist are not written again.
//
// With --cluster, scale instead runs a whole cluster in this process, with the smallest objects that
// have shards, and with tiny segments. It calls the object engine directly, and reports the CPU
// time, allocations and file system calls of all nodes together. It fails if the cost of a request
// or scrub step grows by more than 1.5 times. The data is deleted afterward. These two commands
// reach 300,000 segments on a drive, and 3.2 million shards on 360 drives:
//
//	go run ./scripts/scale --dir /data/scale --cluster 5x1 --objects 30000,300000
//	go run ./scripts/scale --dir /data/scale --cluster 6x60 --objects 20000,200000
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
)

func main() {
	binary := flag.String("server", "", "path to the holdfast binary")
	dir := flag.String("dir", "", "data directory, kept after the run")
	objects := flag.String("objects", "10000,100000", "comma-separated object counts at which to measure")
	size := flag.Int("size", 16, "size of each object in bytes")
	writers := flag.Int("writers", 512, "number of concurrent writers")
	skip := flag.String("skip", "", "comma-separated steps to skip: "+strings.Join(stepNames(), ","))
	empty := flag.Bool("empty", false, "at the end, measure how long it takes to delete everything")
	cluster := flag.String("cluster", "", "measure an in-process cluster of NODESxDRIVES instead of --server")
	port := flag.Int("port", 25000, "first port of the cluster, which uses two per node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	levels, err := parseObjectCounts(*objects)
	switch {
	case err != nil:
	case *dir == "" || (*binary == "") == (*cluster == "") || *size < 0 || *writers < 1:
		err = errors.New("invalid flags: need --dir, either --server or --cluster, --size >= 0 and --writers >= 1")
	case *cluster != "":
		var s shape
		if s, err = parseShape(*cluster); err == nil {
			err = runCluster(ctx, *dir, s, *port, levels)
		}
	default:
		err = run(ctx, &filler{binary: *binary, dir: *dir, size: *size, writers: *writers}, levels, strings.Split(*skip, ","), *empty)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

// parseObjectCounts parses the --objects flag. It sorts the counts in ascending order, so that each
// round can reuse the objects from the previous round.
func parseObjectCounts(list string) (counts []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || n < minObjects {
			return nil, fmt.Errorf("invalid --objects %s: each count must be at least %d", list, minObjects)
		}
		counts = append(counts, n)
	}
	slices.Sort(counts)
	return counts, nil
}

// parseShape parses the --cluster flag. A cluster needs three nodes to accept writes while one is
// stopped.
func parseShape(text string) (s shape, err error) {
	if _, err := fmt.Sscanf(text, "%dx%d", &s.nodes, &s.drives); err != nil || s.nodes < 3 || s.drives < 1 {
		return s, fmt.Errorf("invalid --cluster %s: must be NODESxDRIVES with at least 3 nodes, such as 6x60", text)
	}
	return s, nil
}

func run(ctx context.Context, f *filler, objectCounts []int, skip []string, measureDeletion bool) error {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	todo := slices.DeleteFunc(steps(), func(s step) bool { return slices.Contains(skip, s.name) })
	var t table
	for i, objects := range objectCounts {
		filled, err := f.fill(ctx, objects)
		if err != nil {
			return err
		}
		m := newBenchmark(f, objects)
		if measureDeletion && i == len(objectCounts)-1 {
			todo = append(todo, step{"empty", (*benchmark).measureBucketDeletion})
		}
		err = m.runSteps(ctx, todo)
		t.addColumn(objects, filled, m.results)
		fmt.Println(t.String()) // Print partial results even if the run failed.
		if err != nil {
			return err
		}
	}
	return nil
}
