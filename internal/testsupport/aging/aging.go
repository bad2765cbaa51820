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
		{write(shardedBytes), checkSealedSegment, data},
		{write(inlineBytes), checkLevels, metadata},
		{idle, checkFirstSegmentRemoved("raft"), metadata},
		{idle, checkFirstSegmentRemoved("shards"), data},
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

// segmentRange returns the numbers of the oldest and the newest segment of a log, or zeros if it
// has no segments.
func segmentRange(drive, log string) (oldest, newest int) {
	entries, _ := os.ReadDir(filepath.Join(drive, log))
	for _, e := range entries { // sorted by name
		var n int
		if _, err := fmt.Sscanf(e.Name(), "%d.log", &n); err == nil {
			oldest, newest = cmp.Or(oldest, n), n
		}
	}
	return oldest, newest
}

func checkSealedSegment(drive string) error {
	// The newest segment may have been created in advance.
	if _, newest := segmentRange(drive, "shards"); newest < 3 {
		return fmt.Errorf("the shard log of %s has no full segment", drive)
	}
	return nil
}

func checkFirstSegmentRemoved(log string) func(drive string) error {
	return func(drive string) error {
		if oldest, _ := segmentRange(drive, log); oldest < 2 {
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
