package targets

import (
	"testing"
	"time"

	"holdfast/cluster/outbox"
	"holdfast/internal/health"
	"holdfast/proto/metapb"
)

func TestRecentDenialIsShownDespiteLaterSuccess(t *testing.T) {
	now := time.Now()
	for age, want := range map[time.Duration]bool{denialDisplayPeriod / 2: true, 2 * denialDisplayPeriod: false} {
		s := Status{Target: Target{Name: "x", Kind: S3}}
		state := &metapb.TargetState{Target: "x", SuccessMs: now.UnixMilli(), ErrorMs: now.Add(-age).UnixMilli(), Error: outbox.ErrDenied.Error() + " in bucket b"}
		if s.aggregate([]*metapb.TargetState{state}, nil, time.Time{}, now); s.Denied() != want {
			t.Errorf("%s after a denial, the last error is %q", age, s.LastError)
		}
		var problems health.List
		if s.addProblem(&problems); problems.Has(health.ReplicationDenied, "") != want {
			t.Errorf("%s after a denial, the problems are %#v", age, problems)
		}
	}
}
