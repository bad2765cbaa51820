package buffer

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"unsafe"
)

const largest = 2049 * Align

func TestBuffersAreAligned(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	sizes := []int{0, 1, Align - 1, Align, Align + 1, 262_272, 1 << 20, 1<<20 + 1, largest, largest + 1}
	for range 300 {
		sizes = append(sizes, rng.IntN(1<<(1+rng.IntN(23))))
	}
	for range 2 { // first with new buffers, then with reused ones
		for _, n := range sizes {
			b := Get(n)
			full := (*b)[:cap(*b)]
			if len(*b) != n || len(full) != Size(n) || len(full)%Align != 0 || uintptr(unsafe.Pointer(&full[0]))%Align != 0 {
				t.Fatalf("Get(%d): %d of %d bytes at %p, and Size says %d", n, len(*b), len(full), full, Size(n))
			}
			Put(b)
		}
	}
}

// A whole number of sealed chunks must waste less than one page.
func TestSealedChunksFitTheirClass(t *testing.T) {
	const sealedChunk, trailer = 64<<10 + 16, 64
	for _, chunks := range []int{1, 2, 3, 4, 5, 8, 16, 32} {
		n := chunks*sealedChunk + trailer
		if spare := Size(n) - n; spare < 0 || spare >= Align {
			t.Errorf("%d chunks leave %d bytes of their buffer empty", chunks, spare)
		}
	}
}

func TestBuffersReusedInLIFOOrder(t *testing.T) {
	requirePoisoning(t)
	for _, n := range []int{100, 50_000, 2 << 20} { // No other test in this package runs concurrently.
		a, b := Get(n), Get(n)
		first, last := &(*a)[0], &(*b)[0]
		Put(a)
		Put(b)
		if c, d := Get(n), Get(n); &(*c)[0] != last || &(*d)[0] != first {
			t.Errorf("%d bytes: taken in another order than the last first", n)
		}
	}
}

func TestPutPoisonsBuffer(t *testing.T) {
	requirePoisoning(t)
	b := Get(100)
	clear(*b)
	kept := (*b)[:100]
	Put(b)
	if kept[0] != poisonPage[0] || kept[99] != poisonPage[0] {
		t.Errorf("a returned buffer holds %x", kept)
	}
}

// The race detector must see that Put happens before the next Get.
func TestNextOwnerDoesNotRace(t *testing.T) {
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 1000 {
				b := Get(1000)
				clear(*b)
				Put(b)
			}
		})
	}
	all.Wait()
}

// misuseCases returns ways to misuse the pool, each with the strings expected in the crash output.
func misuseCases() map[string]struct {
	commit func()
	words  []string
} {
	type fault = struct {
		commit func()
		words  []string
	}
	return map[string]fault{
		"returned twice": {func() {
			b := Get(10)
			firstOwner(b)
			secondOwner(b)
		}, []string{"returned twice", "firstOwner", "secondOwner"}},
		"returned after somebody else took it": {func() {
			b := Get(10)
			firstOwner(b)
			Get(10)
			secondOwner(b)
		}, []string{"returned twice", "firstOwner", "secondOwner"}},
		"returned by another slice": {func() {
			b := Get(10)
			c := (*b)[:0]
			firstOwner(b)
			secondOwner(&c)
		}, []string{"returned twice", "firstOwner", "secondOwner"}},
		"written to after its return": {func() {
			b := Get(70_000)
			firstOwner(b)
			(*b)[69_999] = 1
			Get(70_000)
		}, []string{"written to after Put, at offset 69999: 01db", "firstOwner"}},
		"written to after its return, and not taken": {func() {
			b := Get(2 << 20)
			firstOwner(b)
			(*b)[5] = 1
			var others []*[]byte
			for range maxQuarantineLen {
				others = append(others, &[]byte{})
				*others[len(others)-1] = New(Size(2 << 20))
			}
			for _, o := range others {
				Put(o)
			}
		}, []string{"written to after Put, at offset 5: 01db", "firstOwner"}},
		"not of the pool": {func() {
			b := make([]byte, 100)
			secondOwner(&b)
		}, []string{"that Get did not return", "secondOwner"}},
	}
}

// requirePoisoning skips the test if poisoning is disabled.
func requirePoisoning(t *testing.T) {
	if !poisoning {
		t.Skip("poisoning is disabled when benchmarks run")
	}
}

func firstOwner(b *[]byte)  { Put(b) }
func secondOwner(b *[]byte) { Put(b) }

// Misuse must terminate the process even if the caller recovers from panics, as servers do.
func TestFaultsEndTheProcess(t *testing.T) {
	const variable = "HOLDFAST_BUFFER_FAULT"
	if name := os.Getenv(variable); name != "" {
		defer func() { _ = recover() }()
		misuseCases()[name].commit()
		return
	}
	for name, f := range misuseCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(os.Args[0], "-test.run=^TestFaultsEndTheProcess$")
			cmd.Env = append(os.Environ(), variable+"="+name)
			out, err := cmd.CombinedOutput()
			if err == nil {
				t.Fatalf("the misuse was not detected:\n%s", out)
			}
			for _, w := range f.words {
				if !strings.Contains(string(out), w) {
					t.Errorf("%q is not in\n%s", w, out)
				}
			}
		})
	}
}

func BenchmarkGet(b *testing.B) {
	for b.Loop() {
		Put(Get(262_208))
	}
}
