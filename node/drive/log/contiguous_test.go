package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"holdfast/internal/vfs"
)

func contiguousConfig(fs vfs.FS) Config {
	cfg := memConfig(fs)
	cfg.Contiguous = true
	return cfg
}

// failOnce fails the n-th call of op, after half of the data if it is a write.
func failOnce(op vfs.Op, n int, err error) func(vfs.Call) vfs.Fault {
	return func(c vfs.Call) vfs.Fault {
		if c.Op == op && c.N == n {
			return vfs.Fault{Err: err, Short: c.Len / 2}
		}
		return vfs.Fault{}
	}
}

// TestContiguousLogHasNoGapAfterOneFailedCall fails each write, sync, create and rename in turn.
func TestContiguousLogHasNoGapAfterOneFailedCall(t *testing.T) {
	ops := map[string]vfs.Op{
		"write": vfs.OpWrite, "sync": vfs.OpSync, "create": vfs.OpOpen, "rename": vfs.OpRename, "syncdir": vfs.OpSyncDir,
	}
	for name, op := range ops {
		for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
			n := 1
			for appendAcrossFailure(t, fmt.Sprintf("%s %d: %v", name, n, errno), op, n, errno) {
				n++
			}
			if n == 1 {
				t.Errorf("the log made no %s call", name)
			}
		}
	}
}

// appendAcrossFailure appends numbered records while the n-th call of op fails, and checks the log.
// It reports whether there were n such calls.
func appendAcrossFailure(t *testing.T, what string, op vfs.Op, n int, errno error) bool {
	t.Helper()
	m := vfs.NewMem()
	faulty := vfs.NewFaulty(m, nil)
	cfg := contiguousConfig(faulty)
	var reported error
	cfg.OnFailure = func(err error) { reported = err }
	l, _ := open(t, cfg, Pos{})
	faulty.SetFaults(failOnce(op, n, errno))
	const records = 24
	acked := 0
	for i := range records {
		p, err := tryPut(l, uint8(i), randomBytes(uint64(i), 900))
		if err != nil {
			continue
		}
		if acked++; acked != i+1 {
			t.Fatalf("%s: record %d was acknowledged after an earlier one was rejected", what, i)
		}
		if p.Segment > 2 {
			_ = l.RemoveBefore(p.Segment - 1) // renames segments; this may be the call that fails
		}
	}
	_ = l.Close() // returns the injected error, if any
	if acked < records && !errors.Is(reported, errno) {
		t.Fatalf("%s: records were rejected, but OnFailure got %v", what, reported)
	}
	l, got := open(t, contiguousConfig(m), Pos{})
	defer l.Close()
	for i := 1; i < len(got); i++ {
		if got[i].kind != got[i-1].kind+1 {
			t.Fatalf("%s: record %d follows record %d", what, got[i].kind, got[i-1].kind)
		}
	}
	if acked > 0 && (len(got) == 0 || int(got[len(got)-1].kind) < acked-1) {
		t.Fatalf("%s: acknowledged record %d is missing", what, acked-1)
	}
	put(t, l, 0, []byte("a reopened log accepts records"))
	return faulty.Count(op) >= n
}

func TestContiguousLogFailsAfterOversizedRecord(t *testing.T) {
	l, _ := open(t, contiguousConfig(vfs.NewMem()), Pos{})
	defer l.Close()
	if _, err := tryPut(l, 1, make([]byte, MaxPayload+1)); err == nil {
		t.Fatal("an oversized record was accepted")
	}
	if _, err := tryPut(l, 1, []byte("next")); !errors.Is(err, ErrFailed) {
		t.Errorf("the next append returned %v, want ErrFailed", err)
	}
}

// A segment is prepared long before it is needed, so an error from that time may no longer apply.
func TestFailedPreparationIsRetriedWhenSegmentIsNeeded(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem(), nil)
	l, _ := open(t, contiguousConfig(faulty), Pos{})
	defer l.Close()
	put(t, l, 1, []byte("first"))
	faulty.SetFaults(failOnce(vfs.OpOpen, 1, syscall.ENOSPC))
	for i := range 10 {
		put(t, l, 1, randomBytes(uint64(i), 900))
	}
}

// After a failed fdatasync Linux keeps the data readable but marks it clean, so that a later
// fdatasync does not write it.
func TestOpenRewritesBatchWhoseSyncFailed(t *testing.T) {
	m := vfs.NewMem()
	faulty := vfs.NewFaulty(m, nil)
	l, _ := open(t, contiguousConfig(faulty), Pos{})
	first := put(t, l, 1, []byte("first"))
	faulty.SetFaults(failOnce(vfs.OpSync, 1, syscall.ENOSPC))
	data := randomBytes(1, 900)
	if _, err := tryPut(l, 1, data); err == nil {
		t.Fatal("a record was acknowledged although its sync failed")
	}
	_ = l.Close() // returns the injected error

	start, rewritten := first.Offset+RecordSize(len("first")), false
	faulty.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpWrite && c.Off <= start && c.Off+int64(c.Len) >= start+RecordSize(len(data)) {
			rewritten = true
		}
		return vfs.Fault{}
	})
	l, replayed := open(t, contiguousConfig(faulty), Pos{})
	defer l.Close()
	if len(replayed) != 2 || !rewritten {
		t.Fatalf("replayed %d records, want 2; the second was rewritten: %t", len(replayed), rewritten)
	}
	for seed := range uint64(20) {
		crashed, got := open(t, contiguousConfig(m.Crash(rand.New(rand.NewPCG(seed, 0)))), Pos{})
		crashed.Close()
		wantRecords(t, got, replayed)
	}
}
