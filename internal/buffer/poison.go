package buffer

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"
)

const (
	// maxQuarantineLen and minQuarantineLen are the upper and lower limits on the number of freed
	// buffers that are tracked per size class. maxQuarantineBytes limits the total size of the
	// tracked buffers.
	maxQuarantineLen, minQuarantineLen = 64, 4
	maxQuarantineBytes                 = 8 << 20

	stackDepth = 24
)

// poisonPage is the pattern that Put writes over freed buffers.
var poisonPage = func() (page [Align]byte) {
	for i := range page {
		page[i] = 0xDB
	}
	return page
}()

// quarantines holds the freed buffers of each size class. It is used only if poisoning is enabled.
var quarantines [len(classes)]quarantine

// mode enables poisoning if it is set at link time with
// -ldflags=-X=holdfast/internal/buffer.mode=hostile. Unlike a build tag, a linker flag does not
// force the importing packages to be recompiled.
var mode string

// poisoning reports whether freed buffers are poisoned. It is true if mode enables poisoning, or if
// this is a test binary that is not running benchmarks.
var poisoning = func() bool {
	bench := func(arg string) bool { return strings.HasPrefix(arg, "-test.bench=") }
	return mode == "hostile" || testing.Testing() && !slices.ContainsFunc(os.Args, bench)
}()

// Poisoning reports whether buffers are poisoned to detect ownership bugs.
func Poisoning() bool { return poisoning }

// poisoningGet implements Get when poisoning is enabled. It reuses the most recently freed buffer.
func poisoningGet(class, n int) *[]byte {
	if class < len(classes) {
		if r := quarantines[class].pop(); r.isFree {
			raceAcquire(r.full)
			r.checkUnmodified()
			b := r.full[:n] // Use a new slice header, since the previous owner may still point to the old one.
			return &b
		}
	}
	full := New(Size(n))
	fillPoison(full)
	b := full[:n]
	return &b
}

// poisoningPut implements Put when poisoning is enabled. It terminates the process on a double Put.
func poisoningPut(class int, b *[]byte) {
	r := freedBuffer{slice: b, full: (*b)[:cap(*b)], isFree: true}
	runtime.Callers(3, r.stack[:])
	if class == len(classes) {
		fillPoison(r.full)
		return
	}
	if classes[class]*Align != len(r.full) || uintptr(unsafe.Pointer(unsafe.SliceData(r.full)))%Align != 0 {
		Fatalf("Put of a %d-byte buffer that Get did not return, called from\n%s", len(r.full), r.formatStack())
	}
	first, old := quarantines[class].push(r)
	if first.slice != nil {
		Fatalf("buffer of %d bytes was returned twice, first by\n%s\nand then by\n%s", len(r.full), first.formatStack(), r.formatStack())
	}
	if old.isFree {
		raceAcquire(old.full)
		old.checkUnmodified()
	}
}

// Poison overwrites b with the poison pattern if poisoning is enabled. Code that reuses memory
// without going through the pool should call it to invalidate the old contents.
func Poison(b []byte) {
	if poisoning {
		fillPoison(b)
		markWritten(b)
	}
}

// fillPoison overwrites b with the poison pattern. It bypasses the race detector, which is slow on
// large ranges. For the same reason, it avoids the built-in copy, which the compiler would
// instrument. Callers use markWritten to report a sample of the writes to the race detector.
//
//go:norace
func fillPoison(b []byte) {
	for ; len(b) >= Align; b = b[Align:] {
		*(*[Align]byte)(b) = poisonPage
	}
	for i := range b {
		b[i] = poisonPage[i]
	}
}

// Fatalf terminates the process because of an ownership bug. It panics on a new goroutine, so that
// the caller cannot recover.
func Fatalf(format string, args ...any) {
	go panic("buffer: " + fmt.Sprintf(format, args...))
	select {}
}

// freedBuffer records one call to Put.
type freedBuffer struct {
	slice  *[]byte
	full   []byte // nil once the buffer has a new owner
	isFree bool   // the buffer has no owner
	stack  [stackDepth]uintptr
}

// checkUnmodified terminates the process if the buffer was modified after Put.
func (b *freedBuffer) checkUnmodified() {
	at := firstModifiedByte(b.full)
	if at < 0 {
		markWritten(b.full)
		return
	}
	found := fmt.Sprintf("%x", b.full[at:min(at+32, len(b.full))])
	markWritten(b.full) // lets the race detector identify the writer
	Fatalf("buffer of %d bytes was written to after Put, at offset %d: %s. It was returned by\n%s", len(b.full), at, found, b.formatStack())
}

// firstModifiedByte returns the index of the first byte that differs from the poison pattern, or
// -1. Like fillPoison, it bypasses the race detector. It compares strings because the compiler
// would instrument array comparisons.
//
//go:norace
func firstModifiedByte(buf []byte) int {
	page := poisonPage
	want := unsafe.String(&page[0], Align)
	for at := 0; at < len(buf); at += Align {
		if unsafe.String(&buf[at], Align) == want {
			continue
		}
		for i := range poisonPage {
			if buf[at+i] != poisonPage[i] {
				return at + i
			}
		}
	}
	return -1
}

// formatStack returns the stack trace of the Put call.
func (b *freedBuffer) formatStack() string {
	var s strings.Builder
	frames := runtime.CallersFrames(b.stack[:])
	for {
		f, more := frames.Next()
		if f.PC != 0 {
			fmt.Fprintf(&s, "%s\n\t%s:%d\n", f.Function, f.File, f.Line)
		}
		if !more {
			return s.String()
		}
	}
}

// quarantine is a ring buffer that holds the most recently freed buffers of one size class. Its
// lock is hidden from the race detector. Otherwise the lock would synchronize all users of the
// pool, and mask races that exist in production.
type quarantine struct {
	mu   sync.Mutex
	ring [maxQuarantineLen]freedBuffer
	last int // index of the most recent entry
}

// quarantineLen returns how many freed buffers of the given size are tracked.
func quarantineLen(size int) int {
	return max(minQuarantineLen, min(maxQuarantineLen, maxQuarantineBytes/size))
}

// push poisons a buffer and adds it to the quarantine. The oldest entry is removed and returned in
// the evicted result. If the buffer is already in the quarantine, push leaves it untouched and
// returns the existing entry in the duplicate result.
//
//go:norace
func (q *quarantine) push(freed freedBuffer) (duplicate, evicted freedBuffer) {
	raceDisable()
	defer raceEnable()
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.ring {
		was := &q.ring[i]
		if was.slice == freed.slice || was.isFree && unsafe.SliceData(was.full) == unsafe.SliceData(freed.full) {
			return *was, freedBuffer{}
		}
	}
	fillPoison(freed.full)
	markWritten(freed.full)
	raceEnable()
	raceRelease(freed.full)
	raceDisable()
	q.last = (q.last + 1) % quarantineLen(len(freed.full))
	evicted = q.ring[q.last]
	q.ring[q.last] = freed
	return freedBuffer{}, evicted
}

// pop removes and returns the most recently freed buffer.
//
//go:norace
func (q *quarantine) pop() freedBuffer {
	raceDisable()
	defer raceEnable()
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.ring {
		r := &q.ring[(q.last-i+maxQuarantineLen)%maxQuarantineLen]
		if r.isFree {
			taken := *r
			r.full, r.isFree = nil, false
			return taken
		}
	}
	return freedBuffer{}
}
