package log

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"holdfast/internal/vfs"
)

// openPopulatedLog returns a log with several sealed segments.
func openPopulatedLog(t *testing.T) (*Log, Config) {
	t.Helper()
	cfg := Config{FS: vfs.OS{}, Dir: filepath.Join(t.TempDir(), "log"), Identity: "test", SegmentBytes: 4096}
	l, err := Open(cfg, Pos{}, func(Pos, uint8, []byte) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	for n := range 40 {
		mustAppend(t, l, n)
	}
	if n := len(l.Segments()); n < 3 {
		t.Fatalf("only %d segments", n)
	}
	return l, cfg
}

func mustAppend(t *testing.T, l *Log, n int) {
	t.Helper()
	done := make(chan error, 1)
	l.Append(1, [][]byte{bytes.Repeat([]byte{byte(n + 1)}, 300)}, func(_ Pos, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A scrub may be verifying a log while its drive is closed for reopening.
func TestReadDuringCloseReturnsError(t *testing.T) {
	l, _ := openPopulatedLog(t)
	seg, err := l.files.acquire(l.Segments()[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := seg.file.ReadAt(make([]byte, 1), 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("read in progress: %v", err)
	}
	l.files.release(seg)
	if err := l.Verify(t.Context(), nil); !errors.Is(err, ErrClosed) {
		t.Errorf("a verification after Close: %v", err)
	}
}

func TestVerifyDetectsAnyFlippedSyncedByte(t *testing.T) {
	l, cfg := openPopulatedLog(t)
	if err := l.Verify(t.Context(), nil); err != nil {
		t.Fatalf("intact log: %v", err)
	}
	for _, seg := range l.Segments() {
		path := filepath.Join(cfg.Dir, l.files.path(seg.ID)[len(cfg.Dir)+1:])
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		// Only bytes up to the end record are verified, and Bytes is where that record ends.
		for off := int64(0); off < seg.Bytes; off += 37 {
			flipByte(t, f, off)
			// Padding after a payload is not covered by a checksum and is never read.
			if err := l.Verify(t.Context(), nil); !errors.Is(err, ErrCorrupt) && !isPadding(off) {
				t.Errorf("segment %d (sealed %v), flip at %d of %d: %v", seg.ID, seg.Sealed, off, seg.Bytes, err)
			}
			flipByte(t, f, off)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Verify(t.Context(), nil); err != nil {
		t.Errorf("all flips undone: %v", err)
	}
}

// isPadding reports whether an offset falls between two records. Records are 340 bytes, padded to
// 344, and follow a 64-byte head.
func isPadding(off int64) bool { return off >= 64 && (off-64)%344 >= 340 }

func flipByte(t *testing.T, f *os.File, off int64) {
	t.Helper()
	var b [1]byte
	if _, err := f.ReadAt(b[:], off); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 0x10
	if _, err := f.WriteAt(b[:], off); err != nil {
		t.Fatal(err)
	}
}

func TestVerifyDuringAppendsAndRemovals(t *testing.T) {
	l, _ := openPopulatedLog(t)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			l.Append(1, [][]byte{bytes.Repeat([]byte{byte(n)}, 500)}, func(Pos, error) {})
			if n%50 == 0 {
				segments := l.Segments()
				if err := l.RemoveBefore(segments[len(segments)/2].ID); err != nil {
					t.Error(err)
				}
			}
		}
	})
	for range 200 {
		if err := l.Verify(t.Context(), nil); err != nil {
			t.Errorf("Verify during appends and removals: %v", err)
			break
		}
	}
	cancel()
	wg.Wait()
}
