//go:build integration

package rescue

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// retryCountingTarget is a Target that counts how often a read is restarted.
type retryCountingTarget struct {
	dir     string
	retries *atomic.Int64
	damaged atomic.Int64
}

type countingFile struct {
	*os.File
	retries *atomic.Int64
}

func (f countingFile) Truncate(size int64) error {
	f.retries.Add(1)
	return f.File.Truncate(size)
}

func (c *retryCountingTarget) Sync() error { return nil }

func (c *retryCountingTarget) Withdraw(*Entry) error { return nil }

func (c *retryCountingTarget) Put(ctx context.Context, v *Item) error {
	f, err := os.CreateTemp(c.dir, "")
	if err != nil {
		return err
	}
	defer f.Close()
	if err = v.Read(ctx, countingFile{f, c.retries}, 0, v.NumParts); errors.Is(err, errTooFewIntactShards) {
		c.damaged.Add(1)
	}
	return err
}

// If too few blocks are intact, retrying with some shards excluded cannot succeed.
func TestUnrecoverableDataIsReadOnce(t *testing.T) {
	_, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "server"))
	for _, drive := range cfg.Drives[:3] {
		err := filepath.WalkDir(filepath.Join(drive, "blobs"), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(path)
			for i := 1000; i < len(b); i += 1000 { // keep the header intact
				b[i] ^= 1
			}
			return errors.Join(err, os.WriteFile(path, b, 0o600))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	target := &retryCountingTarget{dir: t.TempDir(), retries: &atomic.Int64{}}
	cfg.Target, cfg.Has, cfg.List = target, alwaysExists, t.TempDir()
	if _, err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if target.damaged.Load() == 0 || target.retries.Load() != 0 {
		t.Errorf("got %d corrupt versions and %d retries, want at least one and no retries", target.damaged.Load(), target.retries.Load())
	}
}
