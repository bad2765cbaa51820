package formation

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
)

// Releases have different default schemes. The plan must use the coordinator's default, even if the
// coordinator was upgraded after storing the plan.
func TestPlanKeepsSchemeOfEarlierRelease(t *testing.T) {
	earlier := ClusterParams{Scheme: erasure.Scheme{K: 6, M: 2}, Groups: 16, Replicas: 5}
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		defer p.stopAll()
		upgraded := false
		hosts := []*host{p.addHost(1, func(c *Config) {
			if !upgraded {
				c.ChooseParams = func([]int, erasure.Scheme) (ClusterParams, error) { return earlier, nil }
			}
		}, 1)}
		for n := 2; n <= 4; n++ {
			hosts = append(hosts, p.addHost(n, nil, 1))
		}
		for range 2 { // MarkJoined is not called, so the second start resumes the stored plan.
			p.bootAll()
			p.waitFor(time.Minute, "the cluster forms", p.allFormed(hosts...))
			if plan := checkSingleCluster(t, 4, hosts...); plan.Scheme != earlier.Scheme || plan.Replicas != earlier.Replicas {
				t.Errorf("got %s with %d replicas, want %+v", plan.Scheme, plan.Replicas, earlier)
			}
			p.stopAll()
			upgraded = true
		}
	})
}
