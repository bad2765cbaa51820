package sigv4

import (
	"bytes"
	"testing"
)

// A canonical request may contain an SSE-C key, so its buffer must be cleared even if it has grown.
func TestScratchIsClearedOnRelease(t *testing.T) {
	for _, size := range []int{100, scratchSize - encodedQuerySize, scratchSize - encodedQuerySize + 1, 4 * scratchSize} {
		s := newScratch()
		s.buf = append(s.buf, bytes.Repeat([]byte("k"), size)...)
		buf := s.buf
		s.release()
		if bytes.Contains(buf, []byte("kk")) {
			t.Errorf("buffer of %d bytes was not cleared", size)
		}
	}
}
