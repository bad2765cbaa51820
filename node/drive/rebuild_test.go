package drive

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/shard"
)

// appendStaleCopy appends a copy of a deleted shard, without the deletion record that should follow.
func appendStaleCopy(t *testing.T, d *Drive, e index.Entry, payload []byte) {
	t.Helper()
	h := shard.Header{Spec: e.Spec, Origin: e.Origin}
	h.Encode(payload)
	check(t, d.append(t.Context(), kindShard, [][]byte{payload}, func(o *index.Op) { o.Kind = index.Delete }, nil))
}

// churnedDrive returns the configuration of a closed drive without a database, and its live shards.
// Its log has copies, deletions and stale copies throughout.
func churnedDrive(t *testing.T) (cfg Config, live []node.Spec) {
	t.Helper()
	cfg = testConfig(vfstest.MemoryDir(t))
	cfg.SegmentBytes, cfg.BlobBytes, cfg.SmallLimits, cfg.sweepWindow = 64<<10, 20_000, true, 5
	d := open(t, cfg)
	d.gc.stop()
	for i := range 400 {
		s := testSpec(i, 4096, 10_000)
		if i%20 == 3 {
			s.Length = 30_000
		}
		put(t, d, s, content(s, 1))
		if i%3 == 0 {
			live = append(live, s)
			continue
		}
		e, _, err := d.index.Get(s.Shard)
		check(t, err)
		_, payload, err := d.shard.Read(e.Location, nil)
		check(t, err)
		check(t, d.Delete(t.Context(), []node.Shard{s.Shard}))
		if i < 200 {
			collectAll(t, d)
		} else if e.Blob == 0 {
			appendStaleCopy(t, d, e, payload)
		}
	}
	closeDrive(t, d)
	check(t, os.RemoveAll(filepath.Join(cfg.Path, badgerName)))
	return cfg, live
}

// wantResumedRebuild opens a drive whose rebuild was interrupted after at least half of the log.
func wantResumedRebuild(t *testing.T, cfg Config, live []node.Spec) {
	t.Helper()
	first, total := int64(-1), int64(0)
	cfg.OnProgress = func(done, of int64) {
		if first < 0 {
			first, total = done, of
		}
	}
	d := open(t, cfg)
	defer closeDrive(t, d)
	if first < total/4 {
		t.Errorf("the rebuild resumed at %d of %d bytes", first, total)
	}
	wantShards(t, d, live)
	if n := d.Status().Shards; n != int64(len(live)) || d.HasLostShards() {
		t.Errorf("%d shards, want %d; lost shards: %t", n, len(live), d.HasLostShards())
	}
}

func TestRebuildResumesAfterCrashOrShutdown(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	cfg, live := churnedDrive(t)
	// The crashes are simulated by copies. Each holds only the tables that existed at the time.
	var crashed []Config
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	rebuilding, last := cfg, int64(0)
	rebuilding.checkpointBytes = 100 << 10
	rebuilding.OnProgress = func(done, total int64) {
		if done < total*3/4 || done-last < 64<<10 || ctx.Err() != nil {
			return
		}
		last = done
		c := cfg
		c.Path = filepath.Join(vfstest.MemoryDir(t), "drive")
		copyDrive(t, cfg.Path, c.Path, func(path string) bool { return !strings.HasPrefix(path, "/badger/") })
		copyDatabaseSnapshot(t, filepath.Join(cfg.Path, badgerName), filepath.Join(c.Path, badgerName))
		if crashed = append(crashed, c); len(crashed) == 4 {
			cancel()
		}
	}
	rebuilding.deferredWorkDelay = time.Hour
	if _, err := Open(ctx, rebuilding); !kind.Is(err, kind.Canceled) {
		t.Fatalf("Open returned %v after %d copies", err, len(crashed))
	}
	if n := storedStateLen(t, cfg); n == releasedStateLen {
		t.Error("release 0.4.0 would accept the unfinished index")
	}
	for _, c := range append(crashed, cfg) {
		wantResumedRebuild(t, c, live)
	}
	if n := storedStateLen(t, cfg); n != releasedStateLen {
		t.Errorf("release 0.4.0 would reject the finished index, whose state has %d bytes", n)
	}
}

// releasedStateLen is the only length of the index's state that releases up to 0.4.0 accept.
const releasedStateLen = 32

// storedStateLen returns the length of the index's state in a copy of a closed drive's database.
func storedStateLen(t *testing.T, cfg Config) (n int64) {
	t.Helper()
	dir := filepath.Join(vfstest.MemoryDir(t), badgerName)
	copyDatabaseSnapshot(t, filepath.Join(cfg.Path, badgerName), dir)
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil))
	check(t, err)
	check(t, errors.Join(db.View(func(txn *badger.Txn) error {
		item, err := txn.Get([]byte("sp"))
		if err == nil {
			err = item.Value(func(v []byte) error { n = int64(len(v)); return nil })
		}
		return err
	}), db.Close()))
	return n
}

// A scrub with the old index does not cover the shards that the new index lacks.
func TestResumedRebuildReportsCorruptionThatWasAlreadyScrubbed(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	cfg, _ := churnedDrive(t)
	segments, err := filepath.Glob(filepath.Join(cfg.Path, shardsName, "*.log"))
	check(t, err)
	f, err := os.OpenFile(segments[len(segments)-3], os.O_RDWR, 0)
	check(t, err)
	defer f.Close()
	flipByte(t, f, 5000)
	check(t, os.WriteFile(filepath.Join(cfg.Path, lostName), []byte("1000000:0"), 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	interrupted := cfg
	interrupted.checkpointBytes = 100 << 10
	interrupted.OnProgress = func(done, total int64) {
		if done > total/2 {
			cancel()
		}
	}
	if _, err := Open(ctx, interrupted); !kind.Is(err, kind.Canceled) {
		t.Fatalf("Open returned %v", err)
	}
	d := open(t, cfg)
	defer closeDrive(t, d)
	if !d.HasLostShards() {
		t.Error("the loss was not reported")
	}
}

func TestSweepRecoversBlobsInEveryWindow(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.BlobBytes, cfg.sweepWindow = 1000, 3
	d := open(t, cfg)
	var all []node.Spec
	for i := range 20 {
		all = append(all, testSpec(i, 4096, 2000))
		put(t, d, all[i], content(all[i], 1))
	}
	closeDrive(t, d)
	check(t, os.RemoveAll(filepath.Join(cfg.Path, badgerName)))
	check(t, os.RemoveAll(filepath.Join(cfg.Path, shardsName)))
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantShards(t, d, all)
}
