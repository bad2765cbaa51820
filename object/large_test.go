package object

import (
	"bytes"
	"io"
	"testing"

	"holdfast/internal/slowtest"
)

// TestLargeUnencryptedObjectIsRepairedUsingMD5 checks that two corrupt shards out of six can be
// repaired even in a large object.
func TestLargePlainObjectIsHealedByItsMD5(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	inFakeTime(t, func(t *testing.T) {
		s := newStore(t)
		body := s.bytes(65 << 20)
		s.put("k", body, nil)
		s.forge(0, 0)
		s.forge(1, 0)
		s.forge(2, 7) // this stripe is resolved by majority vote
		if x := s.examineAll(); x != (Examined{Read: 1}) {
			t.Errorf("a deep scrub found %+v", x)
		}
		if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, body) {
			t.Errorf("after a deep scrub: %d of %d bytes, %v", len(got), len(body), err)
		}
	})
}

func (s *store) examineAll() (all Examined) {
	s.t.Helper()
	for g := range s.meta.Groups() {
		x, err := s.Examine(s.t.Context(), g+1, io.Discard, func(float64) {})
		must(s.t, err)
		all.Read, all.Damaged, all.Unread = all.Read+x.Read, all.Damaged+x.Damaged, all.Unread+x.Unread
	}
	return all
}
