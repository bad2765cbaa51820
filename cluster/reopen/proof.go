package reopen

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/node/drive"
)

const (
	// proofTimeout is how long CheckDispensable waits for its proof. The groups that the drive led
	// may still be electing their leaders.
	proofTimeout = 3 * time.Second
	// statusTimeout limits one query for the status of the groups.
	statusTimeout = 10 * time.Second
	// firstLogIndex is the index of the first entry in a Raft log that has never been truncated.
	firstLogIndex = 2
)

// CheckDispensable decides whether a drive may set aside a damaged database or Raft log. It
// implements drive.Config.CheckDispensable, and requires proof for every group (see
// raftgroup.Status.CheckDispensable). Before Start, the only possible proof is a complete Raft log.
// ApproveSetAside replaces the proof.
func (o *Opener) CheckDispensable(ctx context.Context, damage drive.Damage) error {
	if o.isApproved(damage.Path) {
		return nil
	}
	var coverage raftgroup.LogCoverage
	if damage.ReplayLog != nil {
		coverage, _ = raftlog.ReadLogCoverage(damage.ReplayLog) // an unreadable log covers nothing
	}
	for deadline := time.Now().Add(proofTimeout); ; {
		status := o.GroupStatus(ctx)
		var err error
		for group := uint32(0); group <= meta.DefaultGroups && err == nil; group++ {
			err = status.CheckDispensable(group, damage.Drive, coverage)
		}
		if err == nil || len(status.Drives) == 0 || time.Now().After(deadline) || wait.Sleep(ctx, proofTimeout/10) != nil {
			return err
		}
	}
}

// checkSoleVoters returns an error if an online drive is the only voter of a group, and
// CheckDispensable would not permit its repair. Closing the drive would then only cause an outage.
func (o *Opener) checkSoleVoters(ctx context.Context, t *recoveryTask) error {
	status := o.GroupStatus(ctx)
	for _, g := range status.Groups {
		for _, r := range g.Replicas {
			if r.Drive != t.drive || len(r.Voters) != 1 || r.Voters[0] != t.drive {
				continue
			}
			coverage := raftgroup.LogCoverage{g.Group: r.First - 1}
			if r.First <= firstLogIndex {
				coverage[g.Group] = 0
			}
			if errors.Is(t.cause, drive.ErrRaftLog) {
				coverage = nil
			}
			if err := status.CheckDispensable(g.Group, t.drive, coverage); err != nil {
				return err
			}
		}
	}
	return nil
}

// GroupStatus returns the status of the groups on all nodes. It is empty before Start.
func (o *Opener) GroupStatus(ctx context.Context) raftgroup.Status {
	o.mu.Lock()
	status := o.cfg.GroupStatus
	o.mu.Unlock()
	if status == nil {
		return raftgroup.Status{}
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return status(ctx)
}
