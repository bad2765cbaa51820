package harddisk

import (
	"testing"
	"time"
)

const megabyte = 1_000_000 // takes 5 ms to transfer

func TestOnlyDistantReadsSeek(t *testing.T) {
	var m model
	for _, c := range []struct {
		off  int64
		want time.Duration
	}{
		{100 * megabyte, 13 * time.Millisecond},
		{101 * megabyte, 5 * time.Millisecond},
		{103 * megabyte, 5 * time.Millisecond},
		{100 * megabyte, 13 * time.Millisecond},
	} {
		if got := m.read(c.off, megabyte); got != c.want {
			t.Errorf("read at %d costs %v, want %v", c.off, got, c.want)
		}
	}
	if want := (Counts{Seeks: 2, Read: 4 * megabyte, Busy: 36 * time.Millisecond}); m.counts != want {
		t.Errorf("counts = %+v, want %+v", m.counts, want)
	}
}

func TestFlushSeeksOncePerRunOfCachedWrites(t *testing.T) {
	var m model
	for _, off := range []int64{51 * megabyte, 0, 50 * megabyte, megabyte} {
		if cost := m.write(off, megabyte); cost != 0 {
			t.Errorf("cached write at %d costs %v", off, cost)
		}
	}
	m.flush()
	if cost := m.flush(); cost != 0 {
		t.Errorf("flush of an empty cache costs %v", cost)
	}
	if want := (Counts{Seeks: 2, Flushes: 2, Written: 4 * megabyte, Busy: 30 * time.Millisecond}); m.counts != want {
		t.Errorf("counts = %+v, want %+v", m.counts, want)
	}
}

func TestWriteThatFillsCachePaysForIt(t *testing.T) {
	var m model
	m.write(0, cacheBytes-1)
	if got, want := m.write(cacheBytes-1, 1), writeSeek+transferTime(cacheBytes); got != want {
		t.Errorf("cost = %v, want %v", got, want)
	}
}
