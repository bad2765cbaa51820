// Package multimd5 computes the MD5 (RFC 1321) of several streams on one core.
//
// Each step of MD5 depends on the previous one, so one stream cannot use SIMD. With AVX2, however,
// eight streams take only 1.5 times as long as one. While there are more streams than workers, a Pool
// therefore queues their writes and hashes them together. It never waits for a stream to supply
// data. On processors without AVX2, the package uses crypto/md5.
package multimd5

import (
	"crypto/md5" //nolint:gosec // the ETag of S3 and Content-MD5 are MD5 by definition
	"encoding/binary"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// lanes is the number of streams that blockLanes hashes together.
	lanes = 8
	// minSharedBytes is the smallest write that is worth passing to a worker.
	minSharedBytes = 32 << 10
	// stepBytes is the maximum number of bytes per stream in one call of an assembly function. It
	// limits how long a new write waits for a lane, and how long a goroutine cannot be preempted.
	stepBytes = 64 << 10
)

// Hash computes the MD5 of one stream. It is not safe for concurrent use.
type Hash interface {
	io.Writer
	// Sum appends the MD5 of the bytes written so far to b.
	Sum(b []byte) []byte
}

// Pool hashes the streams of a process together. The zero value is ready to use.
type Pool struct {
	streams atomic.Int32 // unreleased streams that have made a write of at least minSharedBytes

	mu      sync.Mutex
	queue   []*stream // streams with pending blocks, each of which has a blocked Write call
	workers int
}

// New returns a new Hash. The caller must call release once, after the last Write.
func (p *Pool) New() (h Hash, release func()) {
	if !hasLanes() {
		return md5.New(), func() {} //nolint:gosec // see above
	}
	s := &stream{pool: p, state: [4]uint32{0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476}}
	return s, func() {
		if s.done != nil {
			p.streams.Add(-1)
		}
	}
}

type stream struct {
	pool    *Pool
	state   [4]uint32
	length  uint64
	partial [md5.BlockSize]byte // the last length%md5.BlockSize bytes
	pending []byte              // whole blocks that have not been hashed yet
	done    chan struct{}       // signaled by a worker when pending is empty; nil until counted in Pool.streams
}

// Write implements io.Writer. It never fails.
func (s *stream) Write(p []byte) (int, error) {
	n, have := len(p), int(s.length%md5.BlockSize)
	s.length += uint64(n)
	if have > 0 {
		copied := copy(s.partial[have:], p)
		if have+copied < md5.BlockSize {
			return n, nil
		}
		block(&s.state, s.partial[:])
		p = p[copied:]
	}
	whole := len(p) - len(p)%md5.BlockSize
	copy(s.partial[:], p[whole:])
	if s.pending = p[:whole]; whole >= minSharedBytes {
		s.pool.hashIfContended(s)
	}
	for len(s.pending) > 0 {
		s.step()
	}
	s.pending = nil
	return n, nil
}

// Sum implements Hash.
func (s *stream) Sum(b []byte) []byte {
	padded, state := [2 * md5.BlockSize]byte{}, s.state
	n := copy(padded[:], s.partial[:s.length%md5.BlockSize])
	padded[n] = 0x80
	end := (n+8)/md5.BlockSize*md5.BlockSize + md5.BlockSize
	binary.LittleEndian.PutUint64(padded[end-8:], s.length*8)
	block(&state, padded[:end])
	for _, word := range state {
		b = binary.LittleEndian.AppendUint32(b, word)
	}
	return b
}

// step hashes up to stepBytes of the pending blocks without SIMD.
func (s *stream) step() {
	n := min(len(s.pending), stepBytes)
	block(&s.state, s.pending[:n])
	s.pending = s.pending[n:]
}

// maxWorkers returns half the number of cores, because the rest of an upload needs about as much CPU
// time as its MD5.
func maxWorkers() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// hashIfContended has a worker hash the pending blocks of s, unless each stream can have its own core.
func (p *Pool) hashIfContended(s *stream) {
	if s.done == nil {
		s.done = make(chan struct{}, 1)
		p.streams.Add(1)
	}
	limit := maxWorkers()
	if int(p.streams.Load()) <= limit {
		return
	}
	p.mu.Lock()
	p.queue = append(p.queue, s)
	if p.workers < limit {
		p.workers++
		go p.work()
	}
	p.mu.Unlock()
	<-s.done
}

// work hashes queued streams until none is left.
func (p *Pool) work() {
	batch := make([]*stream, 0, lanes)
	for yield := true; ; {
		if yield {
			runtime.Gosched() // lets runnable goroutines queue their writes first
		}
		if batch = p.refill(batch); len(batch) == 0 {
			return
		}
		stepTogether(batch)
		before := len(batch)
		batch = slices.DeleteFunc(batch, func(s *stream) bool {
			finished := len(s.pending) == 0
			if finished {
				s.done <- struct{}{}
			}
			return finished
		})
		yield = len(batch) < before
	}
}

// refill moves queued streams into the free lanes of batch. If the result is empty, the worker is no
// longer counted and must exit.
func (p *Pool) refill(batch []*stream) []*stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	width := lanes
	if p.workers < maxWorkers() {
		width = 1 // every queued stream has started a worker, and is hashed faster alone
	}
	n := min(len(p.queue), max(0, width-len(batch)))
	batch = append(batch, p.queue[:n]...)
	if p.queue = slices.Delete(p.queue, 0, n); len(batch) == 0 {
		p.workers--
	}
	return batch
}

// stepTogether hashes the same number of pending blocks of each stream.
func stepTogether(batch []*stream) {
	if len(batch) == 1 {
		batch[0].step()
		return
	}
	var (
		state [4][lanes]uint32
		data  [lanes]*byte
	)
	n := stepBytes
	for lane := range lanes {
		s := batch[lane%len(batch)] // unused lanes repeat a stream
		n, data[lane] = min(n, len(s.pending)), &s.pending[0]
		for i, word := range s.state {
			state[i][lane] = word
		}
	}
	blockLanes(&state, &data, n)
	for lane, s := range batch {
		s.pending = s.pending[n:]
		for i := range s.state {
			s.state[i] = state[i][lane]
		}
	}
}
