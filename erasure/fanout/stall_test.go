package fanout

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
)

// There are far more slow readers than the budget has stripes for. A fast reader must still be
// served, and the buffers of the slow readers must not be modified.
func TestSlowReadersDoNotBlockOthers(t *testing.T) {
	for _, missing := range []int{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			class := blockBytes(tinyBlock)
			const readers = 100
			r := newTestEnv(t, 6, func(c *Config) { c.maxGetBytes = 5 * 4 * class })
			data := randomBytes(12*4*tinyBlock-7, 1)
			ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
			for i := range missing {
				ref.Drives[i] = id.Drive{}
			}
			most := int64(0)
			slow := func() {
				pos := 0
				err := r.f.Get(context.Background(), ref, 0, int64(len(data)), func(b []byte) error {
					time.Sleep(3 * time.Second)
					if !bytes.Equal(b, data[pos:pos+len(b)]) {
						t.Errorf("the bytes at %d changed", pos)
					}
					pos += len(b)
					clear(b)
					return nil
				})
				if err != nil || pos != len(data) {
					t.Errorf("got %d bytes, %v", pos, err)
				}
			}
			var wg sync.WaitGroup
			for range readers {
				wg.Go(slow)
			}
			time.Sleep(time.Minute + time.Second/2) // all readers have started and are sleeping by now
			for range 10 {
				start := time.Now()
				r.mustGet(ref, data)
				if took := time.Since(start); took > time.Second {
					t.Errorf("a quick read took %v", took)
				}
				time.Sleep(time.Second)
				s := r.f.Stats()
				if most = max(most, s.SlowBytes); s.HeldBytes > s.SlowBytes+s.GetBytes {
					t.Errorf("more is held than was granted: %+v", s)
				}
			}
			wg.Wait()
			r.f.Close()
			s := r.f.Stats()
			if s.Stalled != readers || s.GetBytes != 0 || s.SlowBytes != 0 || most > readers*class || most == 0 {
				t.Errorf("%+v, slow readers held up to %d blocks", s, most/class)
			}
		})
	}
}

// After recovering from a stall, the read must use prefetching again.
func TestStalledReaderRegainsFullSpeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		for _, d := range r.drives {
			d.SetDelay(nodetest.Read, 10*time.Millisecond)
		}
		data := randomBytes(60*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		var out bytes.Buffer
		start := time.Now()
		err := r.f.Get(context.Background(), ref, 0, int64(len(data)), func(b []byte) error {
			if out.Len() == 5*tinyBlock {
				time.Sleep(time.Minute)
				if s := r.f.Stats(); s.GetBytes != 0 || s.HeldBytes != s.SlowBytes || s.HeldBytes != blockBytes(tinyBlock) {
					t.Errorf("while the reader sleeps: %+v", s)
				}
			}
			out.Write(b)
			return nil
		})
		if err != nil || !bytes.Equal(out.Bytes(), data) {
			t.Fatalf("wrong bytes or %v", err)
		}
		// There are 60 stripes at 10 ms each, and some are read in four pieces.
		if took := time.Since(start) - time.Minute; took > 700*time.Millisecond {
			t.Errorf("took %v", took)
		}
		if s := r.f.Stats(); s.Stalled != 1 || s.GetBytes != 0 || s.SlowBytes != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// Aligned pieces let a decrypting reader process each chunk without buffering it.
func TestStalledReadsAlignWithSealedChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		const chunk = 64<<10 + 16
		data := randomBytes(20*chunk+100, 1) // one full stripe of 16 chunks and a short stripe
		ref := r.put(r.spec(scheme42, int64(len(data))), data)
		var sizes []int
		pos := 0
		off := chunk / 2
		err := r.f.Get(context.Background(), ref, int64(off), int64(len(data)-off), func(b []byte) error {
			time.Sleep(2 * time.Second)
			if !bytes.Equal(b, data[off+pos:off+pos+len(b)]) {
				t.Fatalf("wrong bytes at %d", pos)
			}
			sizes = append(sizes, len(b))
			pos += len(b)
			return nil
		})
		if err != nil || pos != len(data)-off {
			t.Fatalf("%d bytes, %v", pos, err)
		}
		if sizes[0] != 4*chunk-off { // the block that the sink held when it stalled
			t.Errorf("pieces %v", sizes)
		}
		for _, n := range sizes[1:13] {
			if n != chunk {
				t.Errorf("pieces %v", sizes)
				break
			}
		}
	})
}

// The reader recovers and is granted memory for a stripe just as the data ends.
func TestRecoveryOnLastStripeLeaksNoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		data := randomBytes(2*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		pos := 0
		err := r.f.Get(t.Context(), ref, 0, int64(len(data)), func(b []byte) error {
			if pos == 3*tinyBlock {
				time.Sleep(2 * time.Second)
			}
			pos += len(b)
			return nil
		})
		r.f.Close()
		if s := r.f.Stats(); err != nil || s.Stalled != 1 || s.GetBytes != 0 {
			t.Errorf("%v, %+v", err, s)
		}
	})
}
