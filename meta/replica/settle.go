package replica

import (
	"context"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/loglevel"
)

const (
	// jointTicks is how long a leader leaves it to raft to get its group out of a joint
	// configuration. Raft proposes that when it applies an entry; if it was dropped then, because
	// leadership was about to be handed over, and no other entry comes, nobody would.
	jointTicks = 10
	// learnerTicks is how long a learner may stay that no move cares about any more: longer
	// than it takes to call an interrupted MoveReplica again.
	learnerTicks = 300
)

// unsettled is what a leader remembers of changes of members.
type unsettled struct {
	joint, learner uint64 // ticks since when there are such; 0 = there are none
	// open: a majority of the voters may not know that the present configuration is in force.
	open    bool
	changed bool // since the last look
	// spread is the index of the first entry that cannot reach a follower without that news: it is appended after that was so.
	spread uint64
}

// noteRemoved remembers who left by a change of configuration.
func (r *replica) noteRemoved(old *groupConfig) {
	r.unsettled.open, r.unsettled.changed = true, true
	for raftID, drive := range old.members {
		if !r.config.has(raftID) {
			r.removed(raftID, drive)
		}
	}
}

// removed has a replica told that it left, when that may be.
func (r *replica) removed(raftID uint64, drive id.Drive) {
	if r.leads() {
		r.leaving[raftID] = drive
	}
}

// inform has the voters learn that the present configuration is in force, as it was committed before. The leader knows it first; should
// it vanish, those who think that the old one still counts would need the votes of members that are gone. An entry tells them: it carries
// the commit index. When a majority knows, the leader dismisses those who left, and they drop themselves.
func (l *loop) inform(r *replica) {
	news := &r.unsettled
	if !r.leads() || !news.open && len(r.leaving) == 0 {
		return
	}
	if news.changed {
		l.drain() // everything that was appended before is in r.st
		news.changed, news.spread = false, r.st.last()+1
	}
	if r.config.joint() || !r.leads() {
		return
	}
	if r.st.last() < news.spread {
		_ = l.appendNothing(r)
		return
	}
	progress := r.node.Status().Progress
	if !majority(r.config.conf.Voters, func(voter uint64) bool { return progress[voter].Match >= news.spread }) {
		return
	}
	news.open = false
	for raftID, drive := range r.leaving {
		l.out.add(Message{Group: r.group, From: l.drive.ID, To: drive, Gone: raftID})
	}
	clear(r.leaving) // should the message get lost, they will ask
}

// settleMembers ends, at the leader, what an interrupted change of members left.
func (l *loop) settleMembers(r *replica) {
	if !r.leads() {
		return
	}
	l.standIn(r)
	now, since := l.tick, &r.unsettled
	switch {
	case !r.config.joint():
		since.joint = 0
	case since.joint == 0:
		since.joint = now
	case now-since.joint >= jointTicks:
		since.joint = now
		if r.config.conf.GetAutoLeave() || slices.Contains(r.config.conf.Voters, r.id) {
			l.leaveJoint(r)
		} else {
			// The successor must complete the change. If this leader removed itself and the
			// successor missed the commit, neither of them could win an election.
			l.chooseLeader(r, "its replica is being moved")
		}
	}
	switch {
	case len(r.config.conf.Learners) == 0:
		since.learner = 0
	case since.learner == 0 || len(l.host.groups[r.group].moving) > 0:
		since.learner = now
	case now-since.learner >= learnerTicks:
		since.learner = now
		learner := r.config.conf.Learners[0]
		l.cfg.Logger.Warn("a learner that nobody needs is removed", "group", r.group, "raft_id", learner, "drive", r.config.members[learner])
		l.proposeChange(newChange(r.group, change(pb.ConfChangeRemoveNode, learner), nil))
	}
}

// leaveJoint proposes what raft itself proposes: raft refuses it while another change is on its way.
func (l *loop) leaveJoint(r *replica) {
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "leaving a joint configuration", "drive", l.drive.ID, "group", r.group)
	_ = r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{{Type: pb.EntryConfChangeV2.Enum()}}})
	l.touch(r)
}
