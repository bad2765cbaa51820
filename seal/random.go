package seal

import (
	"errors"
	"hash/maphash"
	"io"
	"sync"
)

// ErrRandom is returned by the reader from Guard after the random source has repeated its output.
var ErrRandom = errors.New("seal: random source repeated its output; refusing to encrypt")

const (
	guardWindow   = 1024 // number of recent reads to compare against
	guardMinBytes = 12   // shorter reads repeat by chance too often to be checked
)

// guardedReader tracks fingerprints of the most recent reads from a random source.
type guardedReader struct {
	rand io.Reader
	seed maphash.Seed

	mu     sync.Mutex
	seen   map[uint64]struct{}
	ring   [guardWindow]uint64
	next   int
	broken bool
}

// Guard wraps a random source to detect whether it is stuck or has a short cycle. It compares each
// read of 12 bytes or more with the last 1,024 reads. After a match, that read and all later reads
// fail with ErrRandom. A false positive occurs about once in 10^16 reads. The returned reader is
// safe for concurrent use if rand is.
func Guard(rand io.Reader) io.Reader {
	return &guardedReader{rand: rand, seed: maphash.MakeSeed(), seen: make(map[uint64]struct{}, guardWindow)}
}

func (g *guardedReader) Read(p []byte) (int, error) {
	n, err := io.ReadFull(g.rand, p)
	if err != nil {
		clear(p)
		return 0, err
	}
	if !g.recordIfNew(p) {
		clear(p)
		return 0, ErrRandom
	}
	return n, nil
}

// recordIfNew records the bytes of one read and reports whether they are safe to use. Once any
// output has repeated, it always returns false.
func (g *guardedReader) recordIfNew(output []byte) bool {
	sum := maphash.Bytes(g.seed, output)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.broken || len(output) < guardMinBytes {
		return !g.broken
	}
	if _, again := g.seen[sum]; again {
		g.broken = true
		return false
	}
	delete(g.seen, g.ring[g.next])
	g.ring[g.next] = sum
	g.seen[sum] = struct{}{}
	g.next = (g.next + 1) % guardWindow
	return true
}
