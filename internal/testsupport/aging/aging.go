// Package aging brings the drives of a running store into the state of an old one: the Raft logs are
// truncated, the databases have several table levels, and shard log segments have been collected.
//
// A new store hides recovery bugs, because its logs can still rebuild everything. Aging takes
// seconds with drive.Config.SmallLimits, and minutes without. To empty the caches too, restart the
// servers afterwards.
package aging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sync/errgroup"
)

// KeyPrefix starts the key of every object that Age writes.
const KeyPrefix = "aging/"

const (
	// keys is the number of objects. Each round overwrites all of them.
	keys = 64
	// Objects of inlineBytes fill the Raft logs and the tables, and objects of shardedBytes fill the
	// shard logs.
	inlineBytes, shardedBytes = 8000, 12_000
	// raftSegments is a number of segments that exceeds the size limit of a Raft log.
	raftSegments = 10
	// concurrency is high so that many writes share each sync.
	concurrency = 32
	// roundPause gives compaction and truncation time to catch up.
	roundPause = 100 * time.Millisecond
	// timeout is long enough for a server with the default limits on a slow machine.
	timeout = 10 * time.Minute
)

// PutFunc stores an object in a bucket without versioning. It is called concurrently.
type PutFunc func(ctx context.Context, key string, body []byte) error

// Age overwrites a set of objects until the files on the drives show that they have aged, and
// returns an error if they do not. The objects remain in the bucket, and have no shards.
//
// data and metadata are the drive directories. If there are metadata drives, the databases and Raft
// logs of the data drives are not checked.
func Age(ctx context.Context, put PutFunc, data, metadata []string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if len(metadata) == 0 {
		metadata = data
	}
	write := func(size int) func() error { return func() error { return writeRound(ctx, put, size) } }
	idle := func() error { return nil }
	for _, step := range []struct {
		do     func() error
		check  func(drive string) error
		drives []string
	}{
		{write(shardedBytes), checkSegmentFilled(data), data},
		{write(inlineBytes), checkRaftLogFilled, metadata},
		{write(inlineBytes), checkLevels, metadata},
		{idle, checkSegmentRemoved("raft"), metadata},
		{idle, checkSegmentRemoved("shards"), data},
	} {
		for {
			err := cmp.Or(ctx.Err(), step.do())
			var missing error
			for _, drive := range step.drives {
				missing = cmp.Or(missing, step.check(drive))
			}
			if err != nil {
				return fmt.Errorf("aging: %w", errors.Join(err, missing))
			}
			if missing == nil {
				break
			}
			time.Sleep(roundPause)
		}
	}
	return nil
}

// Churn overwrites the objects of Age once. Repeated calls cause flushes and compactions.
func Churn(ctx context.Context, put PutFunc) error { return writeRound(ctx, put, inlineBytes) }

func writeRound(ctx context.Context, put PutFunc, size int) error {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	var writes errgroup.Group
	writes.SetLimit(concurrency)
	for n := range keys {
		writes.Go(func() error { return put(ctx, fmt.Sprint(KeyPrefix, n), body) })
	}
	return writes.Wait()
}

// listSegments returns how many segments a log has, and the number of the newest. Segments are
// numbered from 1.
func listSegments(drive, log string) (count, newest int) {
	entries, _ := os.ReadDir(filepath.Join(drive, log)) // a missing log has no segments
	for _, e := range entries {
		var n int
		if _, err := fmt.Sscanf(e.Name(), "%d.log", &n); err == nil {
			count, newest = count+1, max(newest, n)
		}
	}
	return count, newest
}

// checkSegmentFilled returns a check that passes once later writes have filled a whole shard segment.
// Earlier segments may hold live objects, and never be collected.
func checkSegmentFilled(drives []string) func(drive string) error {
	before := map[string]int{}
	for _, drive := range drives {
		_, before[drive] = listSegments(drive, "shards")
	}
	return func(drive string) error {
		// The full segment is followed by the active one, and possibly by one created in advance.
		if _, newest := listSegments(drive, "shards"); newest < before[drive]+3 {
			return fmt.Errorf("the shard log of %s has no new full segment", drive)
		}
		return nil
	}
}

func checkRaftLogFilled(drive string) error {
	if _, newest := listSegments(drive, "raft"); newest < raftSegments {
		return fmt.Errorf("the Raft log of %s has reached segment %d, want %d", drive, newest, raftSegments)
	}
	return nil
}

func checkSegmentRemoved(log string) func(drive string) error {
	return func(drive string) error {
		if count, newest := listSegments(drive, log); count == newest {
			return fmt.Errorf("no segment was removed from %s", filepath.Join(drive, log))
		}
		return nil
	}
}

func checkLevels(drive string) error {
	f, err := os.Open(filepath.Join(drive, "badger", badger.ManifestFilename))
	if err != nil {
		return err
	}
	defer f.Close()
	manifest, _, err := badger.ReplayManifestFile(f, 0, badger.Options{})
	if err != nil {
		return err
	}
	levels := map[uint8]bool{}
	for _, table := range manifest.Tables {
		levels[table.Level] = true
	}
	if len(levels) < 2 {
		return fmt.Errorf("the database of %s has tables in %d levels, want at least 2", drive, len(levels))
	}
	return nil
}
