package repair

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
	"holdfast/object"
)

// A drive hangs in the commit of a 90-minute upload while the sweep runs at its normal interval.
// The acknowledged object must be readable.
func TestSweepSparesWriteBlockedByHungDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		release := w.drives[3].Hang(nodetest.Commit)
		body := bytes.Repeat([]byte("slow"), 400_000)
		done := make(chan error)
		go func() {
			_, err := w.engine.Put(t.Context(), object.PutRequest{Bucket: "b", Key: "z", Body: &slowReader{bytes.NewReader(body)}, Size: int64(len(body))})
			done <- err
		}()
		var suspects map[suspectedOrphan]struct{}
		for waiting := true; waiting; {
			select {
			case err := <-done:
				must(t, err)
				waiting = false
			case <-time.After(sweepInterval):
				suspects = w.repair.sweep(t.Context(), suspects)
			}
		}
		w.repair.sweep(t.Context(), suspects)
		release()
		w.bodies["z"] = body
		w.readAll()
	})
}

// slowReader returns 20 kB per minute.
type slowReader struct{ io.Reader }

func (s *slowReader) Read(p []byte) (int, error) {
	time.Sleep(time.Minute)
	return s.Reader.Read(p[:min(len(p), 20_000)])
}
