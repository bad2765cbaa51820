package object

import (
	"bytes"
	"io"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// eofHookReader calls f when the underlying reader reaches EOF.
type eofHookReader struct {
	io.Reader
	f func()
}

func (r eofHookReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err == io.EOF {
		r.f()
	}
	return n, err
}

// TestPlacementOmitsDriveRemovedDuringWrite covers a drive that is drained and removed while an
// upload is writing to it.
func TestPlacementOmitsDriveRemovedDuringWrite(t *testing.T) {
	s := newStore(t)
	body := s.randomBytes(300_000)
	upload := func(key string, leave int) error {
		s.placer.left = nil
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: key, Size: int64(len(body)),
			Body: eofHookReader{bytes.NewReader(body), func() { s.placer.left = s.placer.drives[:leave] }}})
		return err
	}
	must(t, upload("one", 1))
	for _, raw := range s.manifest("one").Parts[0].Placement.Drives {
		if d, err := id.FromBytes[id.Drive](raw); err == nil && d == s.placer.drives[0] {
			t.Errorf("the placement references removed drive %s", d)
		}
	}
	if got, _, err := s.get(GetRequest{Key: "one"}); err != nil || string(got) != string(body) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	wantKind(t, upload("two", 3), kind.Unavailable)
}
