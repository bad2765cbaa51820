package buffer

import (
	"sync"
	"unsafe"
)

// Align is the alignment in bytes that direct I/O requires. The address and the capacity of every
// buffer are multiples of it.
const Align = 4096

// classes lists the capacities of pooled buffers, in pages of Align bytes. The small classes are
// powers of two. The classes from 17 to 513 pages are sized for 1, 2, 3, 4, 5, 8, 16 and 32
// encrypted chunks plus a trailer. The last class fits the largest message that nodes exchange.
var classes = [...]int{1, 2, 4, 8, 17, 33, 49, 65, 81, 129, 257, 513, 1025, 2049}

// pools holds one process-wide pool per size class. The garbage collector frees the buffers that
// stay unused.
var pools [len(classes)]sync.Pool

// Get returns a buffer of n bytes with arbitrary contents.
func Get(n int) *[]byte {
	class := sizeClass(n)
	if poisoning {
		return poisoningGet(class, n)
	}
	if class < len(classes) {
		if b, ok := pools[class].Get().(*[]byte); ok {
			*b = (*b)[:n]
			return b
		}
	}
	b := New(Size(n))[:n]
	return &b
}

// Put returns a buffer to the pool. The buffer must have come from Get, but its length may have
// changed.
func Put(b *[]byte) {
	class := sizeClass(cap(*b))
	if poisoning {
		poisoningPut(class, b)
		return
	}
	if class < len(classes) && classes[class]*Align == cap(*b) {
		pools[class].Put(b)
	}
}

// sizeClass returns the smallest class that holds n bytes, or len(classes) if n is too large to be
// pooled.
func sizeClass(n int) int {
	for c, pages := range classes {
		if n <= pages*Align {
			return c
		}
	}
	return len(classes)
}

// Size returns the capacity of the buffer that Get returns for n bytes.
func Size(n int) int {
	if c := sizeClass(n); c < len(classes) {
		return classes[c] * Align
	}
	return (n + Align - 1) / Align * Align
}

// New allocates n aligned bytes that belong to no pool. The capacity is the next multiple of Align.
func New(n int) []byte {
	size := (n + Align - 1) / Align * Align
	raw := make([]byte, size+Align)
	skip := 0
	if rest := int(uintptr(unsafe.Pointer(unsafe.SliceData(raw))) % Align); rest != 0 {
		skip = Align - rest
	}
	return raw[skip : skip+n : skip+size]
}

// Pool adapts this package to gRPC's mem.BufferPool interface.
type Pool struct{}

// Get calls the package-level Get.
func (Pool) Get(n int) *[]byte { return Get(n) }

// Put calls the package-level Put.
func (Pool) Put(b *[]byte) { Put(b) }
