package object

import (
	"context"
	"testing"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// TestReadRepairContinuesAfterClientDisconnects checks that canceling the request does not cancel
// the repair. Otherwise a client with a short timeout could never read the object.
func TestReadRepairContinuesAfterClientDisconnects(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		defer s.Close()
		s.put("k", s.randomBytes(900_000), nil)
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 0)
		f, err := s.findVersion(t.Context(), "b", "k", "", nil, &metapb.GetVersion{}, needBytes)
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.reader.onChecksumMismatch(ctx, f)
		ref, err := shardRefForPart(f.manifest.Parts[0])
		must(t, err)
		eventually(t, "all shards are intact", func() bool {
			shards, sketches := s.cfg.Shards.(*fanout.Fanout), fanout.NewSketches(ref, true)
			for i := range ref.Drives {
				if err := shards.CheckShard(t.Context(), ref, i, sketches[i]); err != nil {
					return false
				}
			}
			wrong, err := shards.Compare(ref, sketches)
			return err == nil && len(wrong) == 0
		})
	})
}

// TestReadRepairConcurrencyIsLimited checks that reads of the same object share one repair, that
// the number of repairs is limited, and that Close stops them all.
func TestReadRepairConcurrencyIsLimited(t *testing.T) {
	s := newStore(t)
	h := &s.reader.readRepair
	begun := make(chan struct{}, 10)
	work := func(ctx context.Context) {
		begun <- struct{}{}
		<-ctx.Done()
	}
	first := h.start(id.Data{1}, work)
	if h.start(id.Data{1}, work) != first {
		t.Error("started two repairs of the same data")
	}
	for n := range byte(maxConcurrentReadRepairs - 1) {
		h.start(id.Data{2, n}, work)
	}
	<-h.start(id.Data{3}, work) // rejected because the limit is reached
	for range maxConcurrentReadRepairs {
		<-begun
	}
	s.Close()
	<-first
	<-h.start(id.Data{1}, work)
	if len(begun) > 0 {
		t.Errorf("%d repairs exceeded the limit", len(begun))
	}
}
