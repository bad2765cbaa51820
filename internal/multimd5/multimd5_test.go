package multimd5

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

func randomBytes(seed, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

func wantSum(t *testing.T, h Hash, data []byte) {
	t.Helper()
	if got, want := h.Sum(nil), md5.Sum(data); !bytes.Equal(got, want[:]) {
		t.Errorf("the MD5 of %d bytes is %x, want %x", len(data), got, want)
	}
}

func TestSumMatchesAtEveryLengthAndSplit(t *testing.T) {
	var p Pool
	data := randomBytes(1, 3*md5.BlockSize+1)
	for n := range data {
		for split := range n + 1 {
			h, release := p.New()
			_, _ = h.Write(data[:split])
			wantSum(t, h, data[:split])
			_, _ = h.Write(data[split:n])
			release()
			wantSum(t, h, data[:n])
		}
	}
}

func TestLanesAreIndependent(t *testing.T) {
	if !hasLanes() {
		t.Skip("requires AVX2")
	}
	var p Pool
	for count := 1; count <= lanes; count++ {
		var batch []*stream
		var data [][]byte
		for i := range count {
			h, _ := p.New()
			s := h.(*stream)
			data = append(data, randomBytes(i, (i+5)*md5.BlockSize+i)[i:]) // unaligned, of different lengths
			_, _ = s.Write(data[i][:md5.BlockSize])
			s.pending, s.length = data[i][md5.BlockSize:], uint64(len(data[i]))
			batch = append(batch, s)
		}
		stepTogether(batch)
		for i, s := range batch {
			if len(s.pending) != i*md5.BlockSize {
				t.Fatalf("lane %d of %d has %d bytes left", i, count, len(s.pending))
			}
			if i > 0 {
				s.step()
			}
			wantSum(t, s, data[i])
		}
	}
}

// The test also fails if a worker outlives the streams, or if a stalled stream blocks the others.
func TestConcurrentStreamsIgnoreStalledStreams(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, cores := range []int{2, 4, 16} { // the number of workers depends on it
		runtime.GOMAXPROCS(cores)
		testConcurrentStreams(t)
	}
}

func testConcurrentStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		var all sync.WaitGroup
		var stalled []func()
		for range runtime.GOMAXPROCS(0) {
			h, release := p.New()
			_, _ = h.Write(make([]byte, minSharedBytes))
			stalled = append(stalled, release)
		}
		for i := range 3 * lanes {
			all.Go(func() {
				h, release := p.New()
				defer release()
				data, random := randomBytes(i, 500_000+i), rand.New(rand.NewPCG(uint64(i), 0))
				for rest := data; len(rest) > 0; {
					n, _ := h.Write(rest[:min(len(rest), random.IntN(3*stepBytes))])
					rest = rest[n:]
				}
				wantSum(t, h, data)
			})
		}
		all.Wait()
		for _, release := range stalled {
			release()
		}
		synctest.Wait()
		if p.streams.Load() != 0 || p.workers != 0 {
			t.Errorf("%d streams and %d workers remain", p.streams.Load(), p.workers)
		}
	})
}

func BenchmarkStreams(b *testing.B) {
	var p Pool
	data := randomBytes(1, 512<<10)
	for name, newHash := range map[string]func() (Hash, func()){"pool": p.New, "stdlib": func() (Hash, func()) { return md5.New(), func() {} }} {
		for _, streams := range []int{1, 2, 4, 8} {
			b.Run(fmt.Sprintf("%s/%d", name, streams), func(b *testing.B) {
				b.SetBytes(int64(streams * len(data)))
				var all sync.WaitGroup
				for range streams {
					h, release := newHash()
					all.Go(func() {
						defer release()
						for range b.N {
							_, _ = h.Write(data)
						}
					})
				}
				all.Wait()
			})
		}
	}
}
