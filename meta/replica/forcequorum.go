package replica

import (
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
)

// Forced quorum recovery. A group that has permanently lost its quorum cannot elect a leader, even
// if a surviving voter or standby has its state. That replica then applies its whole log, and rewrites
// its configuration so that it is the only voter. The group grows again by ordinary membership changes.

// forceQuorum recovers a group from its running replica on this drive. It calls done once the result
// is durable.
func (l *loop) forceQuorum(request *RestoreRequest, done func(error)) {
	group := request.Source.Group
	switch r := l.replicas[group]; {
	case l.halted[group].busy:
		done(kind.New(kind.Unavailable, "replica: group %d is being changed on drive %s", group, l.drive.ID))
	case r == nil || !r.isIntactMember():
		done(kind.New(kind.Conflict, "replica: drive %s has no intact replica of group %d", l.drive.ID, group))
	case r.history.LastRecovery().ID == request.Recovery.ID: // the response to an earlier call was lost
		done(nil)
	case r.isLeader() || l.hasActiveLeader(r):
		done(kind.New(kind.Conflict, "replica: group %d already has a leader", group))
	default:
		l.becomeSoleVoter(r, func(h *history.History, config *raftgroup.Config) {
			request.MaxTerm, request.MaxRaftID = max(request.MaxTerm, r.hard.Term), max(request.MaxRaftID, config.Next)
			config.Next = request.recover(h)
		}, done)
	}
}

// becomeSoleVoter restarts r as the only member of its group. advance must extend the history by the
// entry at which the new log starts. The new state is stored like a snapshot, so that a crash leaves
// either the old configuration or the new one.
func (l *loop) becomeSoleVoter(r *replica, advance func(*history.History, *raftgroup.Config), done func(error)) {
	if _, err := l.freeze(r); err != nil {
		done(err)
		return
	}
	old := history.History{Lineage: r.config.Lineage, Last: r.scheduled}
	h, config := old, raftgroup.NewConfig(r.id, []id.Drive{l.drive.ID})
	config.Next = r.config.Next
	advance(&h, config)
	config.Lineage = h.Lineage
	st := &raftstate.State{RaftID: r.id, RangeID: r.rangeID.Load(), Applied: h.Last, Installed: h.Last.Index, Config: config}
	var err error
	l.storeDurably(func() error {
		if r.broken {
			err = kind.New(kind.Corrupt, "replica: cannot apply the log of group %d on drive %s", r.group, l.drive.ID)
			return nil
		}
		st.LastChange = r.lastAppliedTime()
		return l.storeState(r.group, *st)
	}, func() {
		if delete(l.halted, r.group); err == nil {
			err = l.restoreReplica(r.group, &raftlog.Replica{
				RaftID: r.id, Storage: raftlog.Storage{Base: h.Last, CacheLimit: l.cfg.CacheBytes},
				Hard: raftlog.HardState{Term: h.Last.Term, Commit: h.Last.Index}, LogBehindSnapshot: true,
			}, st)
		}
		if err != nil {
			l.halted[r.group] = haltedReplica{raftID: r.id, err: err, history: old}
		} else {
			l.announceRecovery(l.replicas[r.group])
		}
		done(err)
	})
}

// announceRecovery starts the election of a recovered replica, and notifies the other survivors.
func (l *loop) announceRecovery(r *replica) {
	recovery := r.history.LastRecovery()
	l.cfg.Logger.Warn("a metadata group continues from one replica", "group", r.group, "drive", l.drive.ID, "recovery", recovery.ID, "source", recovery.Source)
	r.campaignAt = l.tick + 1
	for _, d := range recovery.Survivors {
		l.sendClaim(r.group, d, ClaimReport)
	}
}

// abandonedContactTicks is how long after the start of its drive a leader contacts abandoned drives.
// It allows for the time until their addresses are known.
const abandonedContactTicks = 300

// contactAbandonedDrives makes a recovered leader compare histories with the drives that it abandoned.
// They may have been recovered too, and the two sides would then exchange no Raft messages.
func (l *loop) contactAbandonedDrives(r *replica) {
	if !r.isLeader() || l.tick > abandonedContactTicks {
		return
	}
	for _, recovery := range r.history.Recoveries {
		for _, d := range recovery.Abandoned {
			if l.claims[claimKey{r.group, d}].claim == nil {
				l.sendClaim(r.group, d, ClaimRequest)
			}
		}
	}
}

// finishOldRecovery converts a quorum that a release up to 0.5.0 has forced. There, r voted on behalf
// of the lost members until they were replaced. If the group still depends on those votes, nothing
// can have been committed without r, so it becomes the only voter without any loss.
func (l *loop) finishOldRecovery(r *replica) {
	if r.lostMembers == nil || r.scheduled.Index < r.hard.Commit { // the configuration may be outdated
		return
	}
	lost, conf := r.lostMembers, r.config.Conf
	r.lostMembers = nil
	exists := func(raftID uint64) bool { _, isLost := lost[raftID]; return !isLost }
	if !r.isIntactMember() || raftgroup.IsQuorum(conf.Voters, exists) && (!r.config.IsJoint() || raftgroup.IsQuorum(conf.VotersOutgoing, exists)) {
		return
	}
	l.becomeSoleVoter(r, func(h *history.History, _ *raftgroup.Config) {
		h.Advance(history.EntryID{Index: h.Last.Index + 1, Term: r.hard.Term + 1})
	}, func(err error) {
		if err == nil { // otherwise the status reports the failure
			survivors := slices.DeleteFunc(slices.Collect(maps.Keys(r.config.Members)), func(raftID uint64) bool { return !exists(raftID) })
			l.replicas[r.group].oldSurvivors = r.config.MemberDrives(survivors)
		}
	})
}

// trackPlaceholders completes r.lostMembers while the log of an old release is applied. That release
// replaced each lost member with a voter on the same drive that had no storage.
func (r *replica) trackPlaceholders(old *raftgroup.Config, added map[uint64]id.Drive) {
	for raftID, drive := range added {
		if _, lost := r.lostMembers[old.VoterOnDrive(drive)]; lost && r.config.IsVoter(raftID) {
			r.lostMembers[raftID] = false
		}
	}
}

// isFromOldGeneration reports whether m comes from a non-member that a recovery has excluded. It covers
// the senders and the recoveries of releases up to 0.5.0, which have no lineage. A replica without state
// does not know that the sender was removed, and its response would raise the sender's term into the
// new generation. Snapshots are exempt, because a refill has the initial term.
func (r *replica) isFromOldGeneration(m *pb.Message) bool {
	return history.Generation(m.GetTerm()) < history.Generation(r.hard.Term) && !r.config.IsMember(m.GetFrom()) && m.GetType() != pb.MsgSnap
}
