package object

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"sync"
	"testing"

	"holdfast/internal/kind"
)

// Concurrent uploads share the MD5 computation.
func TestConcurrentPutsGetTheirOwnETags(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		var complete, truncated sync.WaitGroup
		stalled, resume := io.Pipe()
		for i := range 12 {
			body := s.randomBytes(2<<20 + i*70_001)
			r := PutRequest{Bucket: "b", Key: fmt.Sprint(i), Body: bytes.NewReader(body), Size: int64(len(body))}
			if i == 0 {
				r.Body = io.MultiReader(bytes.NewReader(body[:1<<20]), stalled)
				truncated.Go(func() {
					if _, err := s.Put(t.Context(), r); !kind.Is(err, kind.IncompleteBody) {
						t.Errorf("Put of a truncated body returned %v", err)
					}
				})
				continue
			}
			complete.Go(func() {
				want := md5.Sum(body)
				if got, err := s.Put(t.Context(), r); err != nil || got.ETag != hex.EncodeToString(want[:]) {
					t.Errorf("Put %d returned the ETag %q and %v, want %x", i, got.ETag, err, want)
				}
			})
		}
		complete.Wait()
		resume.Close()
		truncated.Wait()
	})
}
