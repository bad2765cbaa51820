package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/vfs"
	"holdfast/node/drive/log"
)

// openedDrive is a drive whose log has been replayed but whose replicas have not been created yet.
type openedDrive struct {
	l      *loop
	rec    *recovery
	kv     map[uint32]*kvState
	ranges []uint64
}

// openDrive reads the replica states from a drive's KV and replays its log.
func openDrive(h *Host, d DriveHandle) (*openedDrive, error) {
	l := newLoop(h, d)
	kv, ranges, err := loadAllStates(d.KV, h.cfg.Groups)
	if err != nil {
		return nil, fmt.Errorf("replica: drive %s: read state: %w", d.ID, err)
	}
	rec := newRecovery(kv, h.cfg.CacheBytes)
	if d.ResumeLog != nil {
		l.log = d.ResumeLog(rec.loadSummary)
	}
	if l.log == nil {
		rec = newRecovery(kv, h.cfg.CacheBytes) // discard any partial state from a rejected summary
		if l.log, err = d.OpenLog(rec.replayRecord); err != nil {
			if l.log, err = l.replaceLog(rec, err); err != nil {
				return nil, err
			}
		}
	}
	maps.Copy(l.tombstones, rec.tombstones)    // at most one of the two maps has entries; see replaceLog
	if len(rec.groups)+len(l.tombstones) > 0 { // a new drive has not acknowledged anything
		l.startVoteDelay()
	}
	return &openedDrive{l, rec, kv, ranges}, nil
}

// hasStarted reports whether the drive holds anything other than bootstrap records.
func (o *openedDrive) hasStarted() bool {
	for _, g := range o.rec.groups {
		if g.hasStarted() {
			return true
		}
	}
	return len(o.l.tombstones) > 0 || len(o.kv) > 0
}

// restoreReplicas creates the drive's replicas from the recovered state. If the drive fails during
// this step, restoreReplicas creates no replicas and writes no tombstones, so the next start can
// still recover every replica.
func (o *openedDrive) restoreReplicas() {
	l := o.l
	for _, rangeID := range o.ranges {
		l.nextRange.Store(max(l.nextRange.Load(), rangeID))
	}
	for _, st := range o.kv {
		l.nextRange.Store(max(l.nextRange.Load(), st.rangeID))
	}
	states, lost := map[uint32]*kvState{}, map[uint32]error{}
	for group, g := range o.rec.groups {
		st, err := g.reconcile(o.kv[group])
		states[group], lost[group] = st, err
		if err != nil || st.rangeID != 0 || g.stateLost {
			continue
		}
		// The KV has no state for this replica, because the replica is new or its state was never
		// flushed.
		st.rangeID = l.newRangeID()
		if err := l.storeState(group, *st); err != nil {
			// Report a drive error, which stops the loop before it does any work.
			l.apply.reportResult(applyResult{driveErr: fmt.Errorf("replica: drive %s: store replica state: %w", l.drive.ID, err)})
			return
		}
	}
	for group, g := range o.rec.groups {
		err := lost[group]
		if err == nil {
			err = l.restoreReplica(group, g, states[group])
		}
		if err != nil {
			l.markReplicaLost(group, g.raftID, err)
		}
	}
	owned := map[uint64]bool{}
	for _, r := range l.replicas {
		owned[r.rangeID.Load()] = true
	}
	for group, st := range o.kv {
		if r := l.replicas[group]; r != nil && r.id >= st.raftID {
			continue
		}
		if d := l.tombstones[group]; d.raftID >= st.raftID && !d.lost {
			l.deleteReplicaState(group, st.raftID) // the replica was dropped, but the deletion was not flushed
			continue
		}
		owned[st.rangeID] = true
		l.markReplicaLost(group, st.raftID, fmt.Errorf("%w: the replica's log is missing", errReplicaLost))
	}
	l.orphans = slices.DeleteFunc(o.ranges, func(r uint64) bool { return owned[r] })
}

// markReplicaLost prevents a replica from ever voting again, because the replica may have forgotten
// its votes or entries that it acknowledged. Its state stays in the KV until the replica is
// replaced, as a last resort for manual recovery.
func (l *loop) markReplicaLost(group uint32, raftID uint64, err error) {
	l.cfg.Logger.Error("metadata replica is lost; rebuilding it", "drive", l.drive.ID, "group", group, "raft_id", raftID, "error", err)
	l.halted[group] = haltedReplica{max(raftID, l.halted[group].raftID), err}
	l.writeTombstone(group, raftID, true)
}

// replaceLog replaces a corrupt log with an empty one. All replicas on the drive are marked as
// lost, because their earlier votes are no longer known.
func (l *loop) replaceLog(rec *recovery, cause error) (Log, error) {
	d := l.drive
	if d.ResetLog == nil || !errors.Is(cause, log.ErrCorrupt) && !errors.Is(cause, vfs.ErrUnreadable) {
		return nil, fmt.Errorf("replica: drive %s: open raft log: %w", d.ID, cause)
	}
	if err := d.ResetLog(); err != nil {
		return nil, fmt.Errorf("replica: drive %s: reset raft log: %w", d.ID, err)
	}
	l.cfg.Logger.Error("the raft log is corrupt; rebuilding its metadata replicas", "drive", d.ID, "error", cause)
	for group, g := range rec.groups {
		if kv := rec.kvStates[group]; kv == nil || kv.raftID < g.raftID {
			l.markReplicaLost(group, g.raftID, cause)
		}
	}
	for group, d := range rec.tombstones {
		if d.raftID > l.tombstones[group].raftID {
			l.writeTombstone(group, d.raftID, d.lost)
		}
	}
	rec.groups, rec.tombstones = map[uint32]*recoveredReplica{}, map[uint32]tombstone{}
	return d.OpenLog(rec.replayRecord)
}

func loadAllStates(kv KV, groups uint32) (map[uint32]*kvState, []uint64, error) {
	txn := kv.Begin(false)
	defer txn.Discard()
	states := map[uint32]*kvState{}
	for group := range groups + 1 {
		st, err := loadState(txn, group)
		if err != nil {
			return nil, nil, err
		}
		if st == nil {
			continue
		}
		if st.forced, err = loadLostMembers(txn, group, st); err != nil {
			return nil, nil, err
		}
		states[group] = st
	}
	return states, listRangeIDs(txn), txn.Err()
}

// restoreReplica creates and registers one replica from its recovered log and state.
func (l *loop) restoreReplica(group uint32, recovered *recoveredReplica, state *kvState) error {
	r := &replica{group: group, id: recovered.raftID, st: &recovered.st, hard: recovered.hard, persisted: recovered.hard, config: state.config, baseConfig: recovered.config}
	r.st.log, r.st.snapshot = l.log, r.snapshotMetadata
	if r.gap = recovered.gap; r.gap != nil {
		l.cfg.Logger.Warn("raft log has a gap after a failed write; dropped the later entries",
			"drive", l.drive.ID, "group", group, "last_kept", r.st.lastIndex(), "last_dropped", r.gap.floor.index)
	}
	if recovered.stateLost {
		return l.restoreWithoutState(r, state)
	}
	r.lostMembers = state.forced
	r.applied.Store(state.applied.index)
	r.raftApplied, r.installed = state.applied.index, state.installed
	r.rangeID.Store(state.rangeID)
	if err := r.initRaftNode(l.cfg, state.applied.index); err != nil {
		return err
	}
	l.registerReplica(r)
	if recovered.logBehindSnapshot {
		l.writeStorageMessage(r, &pb.Message{}, &state.applied)
	}
	l.markDirty(r)
	return nil
}

func (l *loop) storeState(group uint32, state kvState) error {
	txn := l.drive.KV.Begin(true)
	defer txn.Discard()
	if err := saveState(txn, group, state); err != nil {
		return err
	}
	return txn.Commit()
}
