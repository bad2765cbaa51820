package replica

import (
	"context"
	"errors"
	"maps"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/telemetry"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
)

// writeTombstone records in the log that a raft ID must never run on this drive again.
func (l *loop) writeTombstone(group uint32, raftID uint64, lost bool) {
	if raftID >= l.tombstones[group].RaftID {
		l.tombstones[group] = raftlog.Tombstone{RaftID: raftID, Lost: lost}
	}
	l.tombstoneSegment = 0
	b := l.currentBatch()
	b.urgent = true
	l.tombstones[group].Write(&b.record, group)
}

// deleteReplicaState writes a tombstone to the log. Once the tombstone is durable, it deletes the
// replica from the KV. Without the tombstone, recovery would assume that the replica had lost its
// state.
func (l *loop) deleteReplicaState(group uint32, raftID uint64) {
	l.writeTombstone(group, raftID, false)
	b := l.currentBatch()
	b.applyJobs = append(b.applyJobs, applyJob{r: &replica{group: group, id: raftID}, drop: true})
}

// dropReplica permanently removes a replica from this drive.
func (l *loop) dropReplica(r *replica, reason string) {
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "replica dropped", "drive", l.drive.ID, "group", r.group, "raft_id", r.id, "why", reason)
	l.stopReplica(r)
	l.deleteReplicaState(r.group, r.id)
}

// onRemovalNotice drops r if m reports its removal. r may be nil.
func (l *loop) onRemovalNotice(r *replica, m *Message) {
	peer, halted := l.cooperatingHistory(m), l.halted[m.Group]
	switch {
	case r == nil:
		if halted.raftID == m.Gone && peer != nil && isCovered(halted.history.Last, peer) {
			delete(l.halted, m.Group)
			l.deleteReplicaState(m.Group, halted.raftID)
		}
	// A notice has no stamp, so the leader sends its claim first.
	case r.id == m.Gone && (peer != nil || !history.IsRandomTerm(r.history.Last.Term)):
		l.dropIfSameGeneration(r, m.Generation, "removed from the group")
	}
}

// dropIfSameGeneration drops r at the request of a leader in the given generation, and reports whether
// it did. Different generations indicate a recovery by a release up to 0.5.0. It has left no lineage
// that could show what r has in addition, so an older r is kept.
func (l *loop) dropIfSameGeneration(r *replica, generation uint16, reason string) bool {
	switch own := history.Generation(r.hard.Term); {
	case generation < own:
		return false
	case generation > own && r.st.Last() > 1:
		l.yield(r.group, &history.History{}, func() {})
		return false
	}
	l.dropReplica(r, reason)
	return true
}

// stopReplica stops a replica and fails its pending requests. It does not delete any data.
func (l *loop) stopReplica(r *replica) {
	if r.isLeader() {
		l.host.clearLeader(l, r)
	}
	l.host.setLeaderHint(r, id.Drive{})
	r.failPendingRequests()
	for _, t := range r.sending {
		t.cancel(errObsolete)
	}
	r.stopped, r.state = true, 0
	if l.replicas[r.group] == r {
		delete(l.replicas, r.group)
		l.publishReplicas()
	}
}

// registerReplica adds r to the running replicas.
func (l *loop) registerReplica(r *replica) {
	l.replicas[r.group] = r
	l.publishReplicas()
}

func (l *loop) publishReplicas() {
	runs := maps.Clone(l.replicas)
	l.published.Store(&runs)
}

// runningReplica returns the running replica of a group, or nil. It is safe to call from any
// goroutine.
func (l *loop) runningReplica(group uint32) *replica { return (*l.published.Load())[group] }

// haltReplica stops a replica that has found corruption. The replica no longer votes and has to be
// replaced. Its data is kept, because the cause may be a software bug.
func (l *loop) haltReplica(r *replica, err error) {
	l.stopReplica(r)
	l.halted[r.group] = haltedReplica{raftID: r.id, err: err, history: r.history}
	if !errors.Is(err, fsm.ErrUnsupportedLevel) { // with fsm.ErrUnsupportedLevel the data is intact, and a newer release can use it
		l.host.notifyFailure(l.drive.ID, err)
	}
}

type haltedReplica struct {
	raftID  uint64
	err     error
	history history.History
	busy    bool // whether the replica is being frozen; see loop.freeze
}

// deleteState deletes a dropped replica from the KV, unless the stored state already belongs to a
// newer replica.
func (a *applier) deleteState(r *replica) error {
	txn := a.kv.Begin(true)
	defer txn.Discard()
	st, err := raftstate.Load(txn, r.group)
	if err != nil || st == nil || st.RaftID > r.id {
		return err
	}
	if err := raftstate.Delete(txn, r.group); err != nil {
		return err
	}
	if err := txn.Commit(); err != nil {
		return err
	}
	a.l.scheduleSweep(st.RangeID)
	return nil
}

// createLearner creates an empty replica if m is a message from a leader to a new learner.
// Otherwise it returns nil. old is the group's existing replica on this drive, if any, and has a
// lower raft ID than the learner.
func (l *loop) createLearner(m *Message, old *replica) *replica {
	to := m.Raft.GetTo()
	// The commit index in a heartbeat shows how much the learner has acknowledged. Create an empty
	// replica only if that index is zero. A nonzero index means that the learner existed before and
	// has lost acknowledged entries.
	if m.Raft.GetType() != pb.MsgHeartbeat || m.Raft.GetCommit() != 0 {
		return nil
	}
	// Never replace a leader, because it may hold the last copy of the state.
	if !m.Learner || to <= l.tombstones[m.Group].RaftID || m.Group > l.cfg.Groups || old != nil && old.isLeader() {
		return nil
	}
	if l.isQuarantined(m.Group) || old != nil && !l.dropIfSameGeneration(old, history.Generation(m.Raft.GetTerm()), "replaced by a new replica") {
		return nil
	}
	if h, ok := l.halted[m.Group]; ok {
		delete(l.halted, m.Group)
		l.deleteReplicaState(m.Group, h.raftID)
	}
	r := &replica{group: m.Group, id: to, config: raftgroup.EmptyConfig(), st: &raftlog.Storage{Log: l.log, CacheLimit: l.cfg.CacheBytes}}
	r.st.SnapshotFunc = r.snapshotMetadata
	if err := r.initRaftNode(l.cfg, 0); err != nil {
		l.cfg.Logger.Error("cannot create a replica", "drive", l.drive.ID, "group", m.Group, "error", err)
		return nil
	}
	l.registerReplica(r)
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "replica created", "drive", l.drive.ID, "group", m.Group, "raft_id", to)
	l.writeStorageMessage(r, &pb.Message{}, &history.EntryID{})
	return r
}
