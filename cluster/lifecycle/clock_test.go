package lifecycle

import (
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/proto/metapb"
)

// farFuture is long enough for every rule to be due and every retention period to have expired.
const years = 11 * 365 * 24 * time.Hour

// newRetentionFixture returns a bucket with a noncurrent version that matches a rule and is
// retained for nine years.
func retained(t *testing.T) *world {
	t.Helper()
	const on = metapb.Versioning_ENABLED
	w := newWorld(t, on, `<NoncurrentVersionExpiration><NoncurrentDays>3650</NoncurrentDays></NoncurrentVersionExpiration>`)
	until := w.now.Add(9 * 365 * 24 * time.Hour).UnixMilli()
	w.apply(oneGroup, &metapb.Command{NowMs: w.now.UnixMilli(), Bucket: pad("b"), Key: "worm", Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
		Versioning: on, Manifest: &metapb.Manifest{VersionId: pad("v1"), Etag: "e", Retention: &metapb.Retention{Mode: metapb.Retention_COMPLIANCE, UntilMs: until}}}}})
	w.put(on, "worm", "v2", 0, false)
	return w
}

// TestClockJumpSuspendsDeletion moves the clock before and during a scan, and checks that scanning
// resumes once the clock is corrected.
func TestNothingIsDeletedByAClockThatWasSet(t *testing.T) {
	w := retained(t)
	r, right := w.runner(nil), w.now
	under := &walk{Runner: r, group: oneGroup}
	for _, set := range []func(){
		func() { w.now = right.Add(years) },
		func() {
			w.now, w.asked = right, func(q *metapb.Query) {
				if q.GetListVersions() != nil {
					w.now = right.Add(years)
				}
			}
		},
	} {
		if set(); !errors.Is(under.goOn(t.Context()), errClock) || w.left() != "worm/v2 worm/v1" {
			t.Errorf("after a clock jump, remaining versions are %q", w.left())
		}
	}
	w.now, w.asked = right, nil
	if err := under.goOn(t.Context()); err != nil || r.Stats().Walks != 1 {
		t.Errorf("the clock is right again: %v, %+v", err, r.Stats())
	}
}

// TestMinorityClockSuspendsDeletion covers a node that starts with the wrong time. Its clock is
// trusted only if a majority agrees.
func TestNothingIsDeletedByAClockThatIsAlone(t *testing.T) {
	for _, row := range []struct {
		others []time.Duration // offsets of the other nodes' clocks
		trust  bool
	}{
		{nil, true},
		{[]time.Duration{time.Minute}, true},
		{[]time.Duration{-years}, false},
		{[]time.Duration{time.Minute, -years}, true},
		{[]time.Duration{-years, -years}, false},
		{[]time.Duration{-years, years, time.Minute}, false},
	} {
		w := retained(t)
		w.now = w.now.Add(years)
		r := w.runner(func(c *Config) {
			c.Clocks = func() (all []time.Time) {
				for _, ahead := range row.others {
					all = append(all, w.now.Add(ahead))
				}
				return all
			}
		})
		err := (&walk{Runner: r, group: oneGroup}).goOn(t.Context())
		if (err == nil) != row.trust || row.trust == strings.Contains(w.left(), "worm/v1") {
			t.Errorf("others ahead by %v: %v, remaining %q", row.others, err, w.left())
		}
	}
}
