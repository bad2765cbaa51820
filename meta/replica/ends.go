package replica

import (
	"context"
	"errors"
	"maps"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/loglevel"
	"holdfast/meta/fsm"
)

// writeTombstone records in the log that a raft ID must never run on this drive again.
func (l *loop) writeDead(group uint32, raftID uint64, lost bool) {
	if raftID >= l.dead[group].raftID {
		l.dead[group] = deadReplica{raftID, lost}
	}
	l.deadPos = 0
	l.dead[group].write(&l.current().record, group)
}

func (d deadReplica) write(w *recordWriter, group uint32) {
	s := section{flags: isDead, group: group, raftID: d.raftID}
	if d.lost {
		s.flags |= isLost
	}
	w.begin(&s, 0)
}

// deleteReplicaState writes a tombstone and deletes the replica from the KV once the tombstone is
// durable. Without the tombstone, recovery would assume that the replica had lost its state.
func (l *loop) bury(group uint32, raftID uint64) {
	l.writeDead(group, raftID, false)
	b := l.current()
	b.then = append(b.then, applyJob{r: &replica{group: group, id: raftID}, drop: true})
}

// dropReplica permanently removes a replica from this drive.
func (l *loop) drop(r *replica, why string) {
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "replica dropped", "drive", l.drive.ID, "group", r.group, "raft_id", r.id, "why", why)
	l.silence(r)
	l.bury(r.group, r.id)
}

// stopReplica stops a replica and fails its pending requests. It does not delete any data.
func (l *loop) silence(r *replica) {
	if r.leads() {
		l.host.resigns(l, r)
	}
	l.host.hint(r, id.Drive{})
	r.abandon()
	for _, t := range r.sending {
		t.cancel(errObsolete)
	}
	r.gone, r.state = true, 0
	if l.replicas[r.group] == r {
		delete(l.replicas, r.group)
		l.publishRuns()
	}
}

// registerReplica adds r to the running replicas.
func (l *loop) place(r *replica) {
	l.replicas[r.group] = r
	l.publishRuns()
}

func (l *loop) publishRuns() {
	runs := maps.Clone(l.replicas)
	l.runs.Store(&runs)
}

// runningReplica returns the running replica of a group, or nil. It is safe to call from any
// goroutine.
func (l *loop) running(group uint32) *replica { return (*l.runs.Load())[group] }

// haltReplica stops a replica that has found corruption. The replica no longer votes and has to be
// replaced. Its data is kept, because the cause may be a software bug.
func (l *loop) halt(r *replica, err error) {
	l.silence(r)
	l.halted[r.group] = haltedReplica{r.id, err}
	if !errors.Is(err, fsm.ErrNewer) { // with fsm.ErrNewer the data is intact, and a newer release can use it
		l.host.damaged(l.drive.ID, err)
	}
}

type haltedReplica struct {
	raftID uint64
	err    error
}

// deleteState deletes a dropped replica from the KV, unless the stored state already belongs to a
// newer replica.
func (a *applier) forget(r *replica) error {
	txn := a.kv.Begin(true)
	defer txn.Discard()
	st, err := loadState(txn, r.group)
	if err != nil || st == nil || st.raftID > r.id {
		return err
	}
	for _, key := range [][]byte{configKey(r.group), appliedKey(r.group), forcedKey(r.group)} {
		if err := txn.Delete(key); err != nil {
			return err
		}
	}
	if err := txn.Commit(); err != nil {
		return err
	}
	a.l.sweep(st.rangeID)
	return nil
}

// createLearner creates an empty replica if m is from a leader to a new learner, and otherwise
// returns nil. old is the group's existing replica on this drive, if any, which has a lower raft
// ID.
func (l *loop) begin(m *Message, old *replica) *replica {
	to := m.Raft.GetTo()
	// The commit index in a heartbeat shows how much the learner has acknowledged. Create an empty
	// replica only if it is zero. Otherwise the learner existed before and has lost acknowledged
	// entries.
	if m.Raft.GetType() != pb.MsgHeartbeat || m.Raft.GetCommit() != 0 {
		return nil
	}
	// a leader may hold the last copy
	if !m.Learner || to <= l.dead[m.Group].raftID || m.Group > l.cfg.Groups || old != nil && old.leads() {
		return nil
	}
	if old != nil {
		l.drop(old, "replaced by a new replica")
	}
	if h, ok := l.halted[m.Group]; ok {
		delete(l.halted, m.Group)
		l.bury(m.Group, h.raftID)
	}
	r := &replica{group: m.Group, id: to, config: emptyConfig(), st: &storage{log: l.log, cacheLimit: l.cfg.CacheBytes}}
	r.st.snapshot = r.makeSnapshot
	if err := r.newNode(l.cfg, 0); err != nil {
		l.cfg.Logger.Error("failed to create replica", "drive", l.drive.ID, "group", m.Group, "error", err)
		return nil
	}
	l.place(r)
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "replica created", "drive", l.drive.ID, "group", m.Group, "raft_id", to)
	l.write(r, &pb.Message{}, &entryID{})
	return r
}
