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
	// maxReturns and minReturns bound how many returns of a class are remembered, and maxResting the bytes of the buffers among them.
	maxReturns, minReturns = 64, 4
	maxResting             = 8 << 20

	stackDepth = 24
)

// garbage fills returned buffers.
var garbage = func() (page [Align]byte) {
	for i := range page {
		page[i] = 0xDB
	}
	return page
}()

// shelves hold what was returned to hostile pools. A release leaves them empty.
var shelves [len(classes)]shelf

// mode is set by the linker: -ldflags=-X=holdfast/internal/buffer.mode=hostile. Unlike a build tag,
// that does not recompile the packages that import this one.
var mode string

// hostile is set in tests, but not in those of a run that measures.
var hostile = func() bool {
	bench := func(arg string) bool { return strings.HasPrefix(arg, "-test.bench=") }
	return mode == "hostile" || testing.Testing() && !slices.ContainsFunc(os.Args, bench)
}()

// Hostile reports whether the process looks for faults of ownership.
func Hostile() bool { return hostile }

// hostileGet returns the buffer that was returned last.
func hostileGet(class, n int) *[]byte {
	if class < len(classes) {
		if r := shelves[class].pop(); r.rests {
			acquire(r.full)
			r.check()
			b := r.full[:n] // not the slice that was returned: its owner may still have a pointer to it
			return &b
		}
	}
	full := New(Size(n))
	fill(full)
	b := full[:n]
	return &b
}

// hostilePut takes a buffer back, unless it has been returned before.
func hostilePut(class int, b *[]byte) {
	r := returned{slice: b, full: (*b)[:cap(*b)], rests: true}
	runtime.Callers(3, r.stack[:])
	if class == len(classes) {
		fill(r.full)
		return
	}
	if classes[class]*Align != len(r.full) || uintptr(unsafe.Pointer(unsafe.SliceData(r.full)))%Align != 0 {
		Fail("a buffer of %d bytes, which Get did not return, is returned by\n%s", len(r.full), r.by())
	}
	first, old := shelves[class].push(r)
	if first.slice != nil {
		Fail("a buffer of %d bytes is returned twice, first by\n%s\nand then by\n%s", len(r.full), first.by(), r.by())
	}
	if old.rests {
		acquire(old.full)
		old.check()
	}
}

// Spoil says that what b holds is not valid any more, where memory is used again without the pool. A hostile process fills b with garbage.
func Spoil(b []byte) {
	if hostile {
		fill(b)
		mark(b)
	}
}

// fill is hidden from the race detector, which takes long for each range; mark is enough for it. The compiler would show it a copy.
//
//go:norace
func fill(b []byte) {
	for ; len(b) >= Align; b = b[Align:] {
		*(*[Align]byte)(b) = garbage
	}
	for i := range b {
		b[i] = garbage[i]
	}
}

// Fail ends the process for a fault of ownership. A panic on the caller's goroutine could be recovered from, as servers do.
func Fail(format string, args ...any) {
	go panic("buffer: " + fmt.Sprintf(format, args...))
	select {}
}

// returned is a buffer that was returned.
type returned struct {
	slice *[]byte
	full  []byte // nil once the buffer has another owner
	rests bool   // it has none
	stack [stackDepth]uintptr
}

// check fails if the buffer has changed since its return.
func (r *returned) check() {
	at := changed(r.full)
	if at < 0 {
		mark(r.full)
		return
	}
	found := fmt.Sprintf("%x", r.full[at:min(at+32, len(r.full))])
	mark(r.full) // a race test then tells by whom
	Fail("a buffer of %d bytes was written to after its return, at %d: %s. It was returned by\n%s", len(r.full), at, found, r.by())
}

// changed is the index of the first byte that is not garbage, or -1. It is hidden from the race detector as fill is, and compares strings
// because the compiler would show it arrays.
//
//go:norace
func changed(full []byte) int {
	page := garbage
	want := unsafe.String(&page[0], Align)
	for at := 0; at < len(full); at += Align {
		if unsafe.String(&full[at], Align) == want {
			continue
		}
		for i := range garbage {
			if full[at+i] != garbage[i] {
				return at + i
			}
		}
	}
	return -1
}

// by is the stack of the return.
func (r *returned) by() string {
	var s strings.Builder
	frames := runtime.CallersFrames(r.stack[:])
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

// shelf remembers the last returns of a class in a ring. The race detector does not see what happens in it: its lock would put the uses of
// all buffers in an order, and hide races that a release has.
type shelf struct {
	mu   sync.Mutex
	ring [maxReturns]returned
	last int // index of the latest return
}

// limit is how many returns are remembered of buffers of so many bytes.
func limit(size int) int { return max(minReturns, min(maxReturns, maxResting/size)) }

// push fills a buffer with garbage and keeps it, in the place of the oldest return. If the buffer has been returned before, push leaves it
// alone and tells that return instead.
//
//go:norace
func (s *shelf) push(r returned) (first, old returned) {
	ignoreSync()
	defer heedSync()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.ring {
		was := &s.ring[i]
		if was.slice == r.slice || was.rests && unsafe.SliceData(was.full) == unsafe.SliceData(r.full) {
			return *was, returned{}
		}
	}
	fill(r.full)
	mark(r.full)
	heedSync()
	release(r.full)
	ignoreSync()
	s.last = (s.last + 1) % limit(len(r.full))
	old = s.ring[s.last]
	s.ring[s.last] = r
	return returned{}, old
}

// pop takes the buffer that was returned last.
//
//go:norace
func (s *shelf) pop() returned {
	ignoreSync()
	defer heedSync()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.ring {
		r := &s.ring[(s.last-i+maxReturns)%maxReturns]
		if r.rests {
			taken := *r
			r.full, r.rests = nil, false
			return taken
		}
	}
	return returned{}
}
