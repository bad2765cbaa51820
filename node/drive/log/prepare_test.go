package log

import (
	"errors"
	"syscall"
	"testing"

	"holdfast/internal/vfs"
)

func TestSegmentsArePreallocatedOnlyForLargeBatches(t *testing.T) {
	for _, c := range []struct {
		name                string
		recordBytes, spares int
		allocateErr         error
		wantZeros           bool
	}{
		{name: "large batches", recordBytes: largeBatchBytes * 3 / 2},
		{name: "small batches", recordBytes: largeBatchBytes / 2, wantZeros: true},
		{name: "reused segments", recordBytes: largeBatchBytes * 3 / 2, spares: 2, wantZeros: true},
		{name: "no fallocate", recordBytes: largeBatchBytes * 3 / 2, allocateErr: errors.ErrUnsupported, wantZeros: true},
		{name: "forbidden fallocate", recordBytes: largeBatchBytes * 3 / 2, allocateErr: syscall.EPERM, wantZeros: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			written := 0
			cfg := memConfig(vfs.NewFaulty(vfs.NewMem(), func(call vfs.Call) vfs.Fault {
				if call.Op == vfs.OpAllocate {
					return vfs.Fault{Err: c.allocateErr}
				}
				if call.Op == vfs.OpWrite {
					written += call.Len
				}
				return vfs.Fault{}
			}))
			cfg.SegmentBytes, cfg.Spares = 512<<10, c.spares
			l, _ := open(t, cfg, Pos{})
			const total = 6 << 20
			var want []testRecord
			for i := range total / c.recordBytes {
				data := randomBytes(uint64(i), c.recordBytes)
				want = append(want, testRecord{put(t, l, 7, data), 7, data})
			}
			l.Close()
			if zeros := written > total*3/2; zeros != c.wantZeros {
				t.Errorf("wrote %d bytes for %d bytes of records; want zeros: %t", written, total, c.wantZeros)
			}
			l, got := open(t, cfg, Pos{})
			defer l.Close()
			wantRecords(t, got, want)
		})
	}
}

func TestLogResumesAfterPreallocationFindsNoSpace(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), func(call vfs.Call) vfs.Fault {
		if call.Op == vfs.OpAllocate || call.Op == vfs.OpWrite && call.Path != "/log/000001.log" {
			return vfs.Fault{Err: syscall.ENOSPC}
		}
		return vfs.Fault{}
	})
	cfg := memConfig(disk)
	cfg.SegmentBytes, cfg.Spares = 512<<10, 0
	l, _ := open(t, cfg, Pos{})
	data := randomBytes(1, largeBatchBytes)
	var want []testRecord
	for range cfg.SegmentBytes/largeBatchBytes - 1 {
		want = append(want, testRecord{put(t, l, 7, data), 7, data})
	}
	if _, err := tryPut(l, 7, data); !vfs.IsFull(err) {
		t.Fatalf("append without space for a segment: %v", err)
	}
	disk.SetFaults(nil)
	want = append(want, testRecord{put(t, l, 7, data), 7, data})
	l.Close()
	l, got := open(t, cfg, Pos{})
	defer l.Close()
	wantRecords(t, got, want)
}
