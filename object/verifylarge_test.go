package object

import (
	"bytes"
	"io"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// TestLargeUnencryptedObjectIsRepairedUsingMD5 checks that two corrupt shards out of six can be
// repaired even in a large object.
func TestLargeUnencryptedObjectIsRepairedUsingMD5(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		body := s.randomBytes(65 << 20)
		s.put("k", body, nil)
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 0)
		s.corruptBlock(2, 7) // this stripe is resolved by majority vote
		if x := s.verifyAllGroups(); x != (VerifyStats{Read: 1}) {
			t.Errorf("a deep scrub found %+v", x)
		}
		if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, body) {
			t.Errorf("after a deep scrub: %d of %d bytes, %v", len(got), len(body), err)
		}
	})
}

func (s *testStore) verifyAllGroups() (all VerifyStats) {
	s.t.Helper()
	for g := range s.meta.Groups() {
		x, err := s.VerifyObjects(s.t.Context(), g+1, io.Discard, func(float64) {})
		must(s.t, err)
		all.Read, all.Damaged, all.Unreadable = all.Read+x.Read, all.Damaged+x.Damaged, all.Unreadable+x.Unreadable
	}
	return all
}
