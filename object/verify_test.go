package object

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
)

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

// TestUnrepairableObjectDoesNotAffectScrub scrubs an intact object while a client repeatedly reads
// another object whose corrupt shard cannot be rewritten.
func TestUnrepairableObjectDoesNotAffectScrub(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.put("k", s.randomBytes(100_000), newCustomerKey(t, 7))
		s.corruptBlock(0, 0)
		s.drives[0].(*nodetest.Drive).Fail(nodetest.Commit, kind.New(kind.Unavailable, "no"), 0)
		s.put("sound", s.randomBytes(1_500_000), nil)
		reads := writerFunc(func([]byte) {
			if _, _, err := s.get(GetRequest{Key: "k", Customer: newCustomerKey(t, 7)}); err != nil {
				t.Error(err)
			}
		})
		var x VerifyStats
		for g := range s.meta.Groups() {
			a, err := s.VerifyObjects(t.Context(), g+1, reads, func(float64) {})
			must(t, err)
			x.Read, x.Unreadable, x.Damaged = x.Read+a.Read, x.Unreadable+a.Unreadable, x.Damaged+a.Damaged
		}
		if x != (VerifyStats{Read: 1}) {
			t.Errorf("the intact object was not verified: %+v", x)
		}
	})
}
