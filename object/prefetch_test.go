package object

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

// TestStalledUploadsHoldNoMemory checks that clients that declare a body but send almost nothing do
// not block other uploads.
func TestStalledUploadsHoldNoMemory(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		var stalled sync.WaitGroup
		var clients []*io.PipeWriter
		for n := range 2000 {
			r, w := io.Pipe()
			clients = append(clients, w)
			stalled.Go(func() {
				if _, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "stalled", Body: r, Size: 5 << 20}); err == nil {
					t.Error("an upload without its body was stored")
				}
			})
			if n%2 == 0 {
				_, _ = w.Write([]byte("a few bytes"))
			}
		}
		synctest.Wait()
		before, body := time.Now(), s.randomBytes(5<<20)
		s.put("normal", body, nil)
		if took := time.Since(before); took > 0 {
			t.Errorf("a normal upload waited %v", took)
		}
		for _, w := range clients {
			w.CloseWithError(errors.New("the client went away"))
		}
		stalled.Wait()
	})
}

// TestPrefetchPreservesBodyAndError checks that prefetching loses neither data nor the final error,
// for several read patterns.
func TestPrefetchPreservesBodyAndError(t *testing.T) {
	end := errors.New("the signature is wrong")
	for _, size := range []int{1, prefetchSize - 1, prefetchSize, prefetchSize + 1, 3 * prefetchSize} {
		body := bytes.Repeat([]byte("0123456789"), size/10+1)[:size]
		for name, src := range map[string]io.Reader{
			"whole": bytes.NewReader(body), "by bytes": iotest.OneByteReader(bytes.NewReader(body)), "end with data": iotest.DataErrReader(bytes.NewReader(body)),
		} {
			r := &exactReader{src: src, remaining: int64(size)}
			r.prefetch()
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, body) {
				t.Errorf("%d bytes, %s: got %d, %v", size, name, len(got), err)
			}
		}
		r := &exactReader{src: io.MultiReader(bytes.NewReader(body), iotest.ErrReader(end)), remaining: int64(size)}
		r.prefetch()
		if _, err := io.ReadAll(r); !errors.Is(err, end) {
			t.Errorf("%d bytes: the error at the end was %v", size, err)
		}
	}
}
