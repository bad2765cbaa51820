package fanout

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
)

func TestPartialWriteFailsButIsReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		for _, d := range r.drives[1:3] {
			d.Fail(nodetest.Write, kind.New(kind.Unavailable, "unreachable"), 1)
		}
		data := randomBytes(5*4*tinyBlock, 1)
		spec := r.smallBlockSpec(scheme42, len(data))
		var inspected []byte
		spec.KeepPartial, spec.Inspect = true, func(b []byte) {
			time.Sleep(time.Millisecond) // finish after the shards
			inspected = append(inspected, b...)
		}
		drives, err := r.f.Put(t.Context(), spec, bytes.NewReader(data))
		partial, ok := errors.AsType[*PartialError](err)
		if !ok || drives != nil || !kind.Is(err, kind.Unavailable) {
			t.Fatalf("got %v, %v", drives, err)
		}
		if !bytes.Equal(inspected, data) {
			t.Errorf("%d of %d bytes were inspected", len(inspected), len(data))
		}
		r.mustGet(partial.Ref, data)
		partial.Discard(t.Context())
		checkOutcome(t, r, "after Discard", spec, data, drives, err, false, 0)
	})
}
