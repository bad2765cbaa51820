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
type counting struct {
	dir     string
	again   *atomic.Int64
	damaged atomic.Int64
}

type countingFile struct {
	*os.File
	again *atomic.Int64
}

func (f countingFile) Truncate(size int64) error {
	f.again.Add(1)
	return f.File.Truncate(size)
}

func (c *counting) Sync() error { return nil }

func (c *counting) Withdraw(*Entry) error { return nil }

func (c *counting) Put(ctx context.Context, v *Item) error {
	f, err := os.CreateTemp(c.dir, "")
	if err != nil {
		return err
	}
	defer f.Close()
	if err = v.Read(ctx, countingFile{f, c.again}, 0, v.Pieces); errors.Is(err, errTooWrong) {
		c.damaged.Add(1)
	}
	return err
}

// If too few blocks are intact, retrying with some shards excluded cannot succeed.
func TestHopelessDataIsReadOnce(t *testing.T) {
	_, cfg := open(t, filepath.Join(releasedSets, "0.2.0", "server"))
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
	target := &counting{dir: t.TempDir(), again: &atomic.Int64{}}
	cfg.Target, cfg.Has, cfg.List = target, always, t.TempDir()
	if _, err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if target.damaged.Load() == 0 || target.again.Load() != 0 {
		t.Errorf("got %d corrupt versions and %d retries, want at least one and no retries", target.damaged.Load(), target.again.Load())
	}
}
