package census

import (
	"context"

	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

// checkReplicas counts the replicas of each group and checks that they are identical.
func (c *census) checkReplicas(ctx context.Context) error {
	want := 0
	groups := c.host.Status(ctx).Groups
	for _, g := range groups {
		want = max(want, countVoters(g))
	}
	c.report.Groups, c.report.Factor = len(groups), want
	for _, g := range groups {
		c.checkGroup(ctx, g, want)
	}
	return ctx.Err()
}

func countVoters(g raftgroup.GroupStatus) (n int) {
	for _, m := range g.Members {
		if m.Voter {
			n++
		}
	}
	return n
}

func (c *census) checkGroup(ctx context.Context, g raftgroup.GroupStatus, wantVoters int) {
	if n := countVoters(g); n < wantVoters || g.Joint {
		c.report.addFinding("replicas", "group %d has %d of %d voters; joint configuration: %v", g.Group, n, wantVoters, g.Joint)
	}
	type content struct{ index, sum uint64 }
	var first content
	drives := map[id.Drive]bool{}
	for _, m := range g.Members {
		if drives[m.Drive] {
			c.report.addFinding("replicas", "group %d has two replicas on drive %s", g.Group, m.Drive)
		}
		drives[m.Drive] = true
		index, sum, err := c.host.Hash(ctx, g.Group, m.Drive)
		switch {
		case err != nil:
			c.report.addFinding("replicas", "group %d, replica %d on drive %s: %v", g.Group, m.RaftID, m.Drive, err)
			continue
		case !m.Voter && !m.Standby:
			c.report.addFinding("replicas", "group %d, replica %d on drive %s is not a voter", g.Group, m.RaftID, m.Drive)
		case first == content{}:
			first = content{index, sum}
		case first.index != index:
			c.report.addFinding("replicas", "group %d: the replica on drive %s is at index %d, but another is at %d", g.Group, m.Drive, index, first.index)
		case first.sum != sum:
			c.report.addFinding("DIVERGED", "group %d: the replica on drive %s has hash %016x at index %d, but another has %016x", g.Group, m.Drive, sum, index, first.sum)
		}
		c.report.Replicas++
	}
	for _, r := range g.Replicas {
		if !drives[r.Drive] {
			c.report.StaleReplicas++ // the drive deletes the replica once it learns that the replica was removed
		}
	}
}
