package repair

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"holdfast/internal/id"
	"holdfast/object"
)

// firstWriteHook is a buffer that calls onFirstWrite once, after its first write.
type firstWriteHook struct {
	bytes.Buffer
	onFirstWrite func()
}

func (h *firstWriteHook) Write(b []byte) (int, error) {
	n, err := h.Buffer.Write(b)
	if f := h.onFirstWrite; f != nil {
		h.onFirstWrite = nil
		f()
	}
	return n, err
}

// putTwoPartObject uploads an object with two parts and returns its contents.
func (e *testEnv) putTwoPartObject(key string) []byte {
	e.t.Helper()
	up, err := e.engine.CreateUpload(e.t.Context(), object.CreateUploadRequest{Bucket: "b", Key: key})
	must(e.t, err)
	complete := object.CompleteRequest{Bucket: "b", Key: key, UploadID: up.UploadID}
	var all []byte
	for i := range 2 {
		body := bytes.Repeat([]byte{byte(i), 1, 2}, object.MinPartSize/3+1)
		p, err := e.engine.PutPart(e.t.Context(), object.PartRequest{Bucket: "b", Key: key, UploadID: up.UploadID, Number: i + 1, Body: bytes.NewReader(body), Size: int64(len(body))})
		must(e.t, err)
		complete.Parts = append(complete.Parts, object.CompletePart{Number: i + 1, ETag: p.ETag})
		all = append(all, body...)
	}
	_, err = e.engine.CompleteUpload(e.t.Context(), complete)
	must(e.t, err)
	return all
}

// readWithHook reads an object, and calls hook after the first bytes have arrived.
func (e *testEnv) readWithHook(key string, hook func()) ([]byte, error) {
	e.t.Helper()
	reading, err := e.engine.Get(e.t.Context(), object.GetRequest{Bucket: "b", Key: key})
	must(e.t, err)
	defer reading.Close()
	to := &firstWriteHook{onFirstWrite: hook}
	_, err = reading.WriteTo(e.t.Context(), to)
	return to.Bytes(), err
}

// A read of any duration must succeed if its object is deleted or replaced, even though the reaper
// and the sweep run repeatedly in the meantime.
func TestActiveReadSurvivesDeletion(t *testing.T) {
	for name, end := range map[string]func(w *testEnv){
		"deleted": func(w *testEnv) {
			_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: "long"})
			must(t, err)
		},
		"replaced": func(w *testEnv) { w.put("long", []byte("new")) },
	} {
		w := newTestEnv(t, 6)
		body := w.putTwoPartObject("long")
		got, err := w.readWithHook("long", func() {
			end(w)
			w.reapAndSweep()
			w.reapAndSweep()
		})
		if err != nil || !bytes.Equal(got, body) {
			t.Errorf("%s: %d bytes of %d were read: %v", name, len(got), len(body), err)
		}
		w.reapAndSweep()
		w.checkShardsMatchRecords()
		w.readAll()
	}
}

// Deleted data is kept while a node fails to report its active reads, but for no longer than a day.
func TestReaperWaitsWhenActiveReadsAreUnknown(t *testing.T) {
	w := newTestEnv(t, 6)
	w.repair.cfg.ActiveReads = func(context.Context, []id.Data) ([]id.Data, error) { return nil, errors.New("no answer") }
	body := w.putTwoPartObject("long")
	got, err := w.readWithHook("long", func() {
		_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: "long"})
		must(t, err)
		w.reapAndSweep()
	})
	if err != nil || !bytes.Equal(got, body) {
		t.Errorf("%d bytes of %d were read: %v", len(got), len(body), err)
	}
	w.clock.advance(maxReadDuration)
	w.reapAndSweep()
	w.checkShardsMatchRecords()
}
