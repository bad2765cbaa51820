package replica

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/vfs"
	"holdfast/meta/history"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
	"holdfast/node/drive/log"
)

// openedDrive is a drive whose log has been replayed but whose replicas have not been created yet.
type openedDrive struct {
	l      *loop
	rec    *raftlog.Replayer
	kv     map[uint32]*raftstate.State
	ranges []uint64
}

// openDrive reads the replica states from a drive's KV and replays its log.
func openDrive(h *Host, d DriveHandle) (*openedDrive, error) {
	l := newLoop(h, d)
	kv, ranges, err := raftstate.LoadAll(d.KV, h.cfg.Groups)
	if err = cmp.Or(err, l.loadKept()); err != nil {
		return nil, fmt.Errorf("replica: drive %s: read state: %w", d.ID, err)
	}
	rec := raftlog.NewReplayer(kv, h.cfg.CacheBytes)
	if d.ResumeLog != nil {
		l.log = d.ResumeLog(rec.LoadSummary)
	}
	if l.log == nil {
		rec = raftlog.NewReplayer(kv, h.cfg.CacheBytes) // discard any partial state from a rejected summary
		if l.log, err = d.OpenLog(rec.ReplayRecord); err != nil {
			if l.log, err = l.replaceLog(rec, err); err != nil {
				return nil, err
			}
		}
	}
	maps.Copy(l.tombstones, rec.Tombstones)    // at most one of the two maps has entries; see replaceLog
	if len(rec.Groups)+len(l.tombstones) > 0 { // a new drive has not acknowledged anything
		l.startVoteDelay()
	}
	return &openedDrive{l, rec, kv, ranges}, nil
}

// hasStarted reports whether the drive holds anything other than bootstrap records.
func (o *openedDrive) hasStarted() bool {
	for _, g := range o.rec.Groups {
		if g.HasStarted() {
			return true
		}
	}
	return len(o.l.tombstones) > 0 || len(o.kv) > 0 || len(*o.l.kept.Load()) > 0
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
		l.nextRange.Store(max(l.nextRange.Load(), st.RangeID))
	}
	owned := map[uint64]bool{}
	for _, k := range *l.kept.Load() {
		l.logKept(&k)
		owned[k.Range], owned[k.LogRange] = true, true
		l.nextRange.Store(max(l.nextRange.Load(), k.LogRange))
		if g := o.rec.Groups[k.Group]; g != nil && g.RaftID == k.RaftID { // a crash preceded the tombstone
			delete(o.rec.Groups, k.Group)
			l.writeTombstone(k.Group, k.RaftID, true)
		}
	}
	states, lost := map[uint32]*raftstate.State{}, map[uint32]error{}
	for group, g := range o.rec.Groups {
		st, err := g.Reconcile(o.kv[group])
		states[group], lost[group] = st, err
		if err != nil || st.RangeID != 0 || g.StateLost {
			continue
		}
		// The KV has no state for this replica, because the replica is new or its state was never
		// flushed.
		st.RangeID = l.newRangeID()
		if err := l.storeState(group, *st); err != nil {
			// Report a drive error, which stops the loop before it does any work.
			l.apply.reportResult(applyResult{driveErr: fmt.Errorf("replica: drive %s: store replica state: %w", l.drive.ID, err)})
			return
		}
	}
	for group, g := range o.rec.Groups {
		err := lost[group]
		if err == nil {
			err = l.restoreReplica(group, g, states[group])
		}
		if err != nil {
			l.markReplicaLost(group, g.RaftID, history.History{}, err)
		}
	}
	for _, r := range l.replicas {
		owned[r.rangeID.Load()] = true
	}
	for group, st := range o.kv {
		if r := l.replicas[group]; r != nil && r.id >= st.RaftID {
			continue
		}
		if d := l.tombstones[group]; d.RaftID >= st.RaftID && !d.Lost {
			l.deleteReplicaState(group, st.RaftID) // the replica was dropped, but the deletion was not flushed
			continue
		}
		owned[st.RangeID] = true
		l.markReplicaLost(group, st.RaftID, st.History(), cmp.Or(lost[group], fmt.Errorf("%w: the replica's log is missing", raftlog.ErrReplicaLost)))
	}
	l.orphans = slices.DeleteFunc(o.ranges, func(r uint64) bool { return owned[r] })
}

// markReplicaLost prevents a replica from ever voting again, because the replica may have forgotten
// its votes or entries that it acknowledged. Its state stays in the KV until the replica is
// replaced, as a last resort for manual recovery.
func (l *loop) markReplicaLost(group uint32, raftID uint64, h history.History, err error) {
	l.cfg.Logger.Error("metadata replica is lost; rebuilding it", "drive", l.drive.ID, "group", group, "raft_id", raftID, "error", err)
	l.halted[group] = haltedReplica{raftID: max(raftID, l.halted[group].raftID), err: err, history: h}
	l.writeTombstone(group, raftID, true)
}

// replaceLog replaces a corrupt log with an empty one. All replicas on the drive are marked as
// lost, because their earlier votes are no longer known.
func (l *loop) replaceLog(rec *raftlog.Replayer, cause error) (raftlog.Log, error) {
	d := l.drive
	if d.ResetLog == nil || !errors.Is(cause, log.ErrCorrupt) && !errors.Is(cause, vfs.ErrUnreadable) {
		return nil, fmt.Errorf("replica: drive %s: open raft log: %w", d.ID, cause)
	}
	if err := d.ResetLog(); err != nil {
		return nil, fmt.Errorf("replica: drive %s: reset raft log: %w", d.ID, err)
	}
	l.cfg.Logger.Error("the raft log is corrupt; rebuilding its metadata replicas", "drive", d.ID, "error", cause)
	for group, g := range rec.Groups {
		if kv := rec.States[group]; kv == nil || kv.RaftID < g.RaftID {
			l.markReplicaLost(group, g.RaftID, history.History{}, cause)
		}
	}
	for group, d := range rec.Tombstones {
		if d.RaftID > l.tombstones[group].RaftID {
			l.writeTombstone(group, d.RaftID, d.Lost)
		}
	}
	rec.Groups, rec.Tombstones = map[uint32]*raftlog.Replica{}, map[uint32]raftlog.Tombstone{}
	return d.OpenLog(rec.ReplayRecord)
}

// restoreReplica creates and registers one replica from its recovered log and state.
func (l *loop) restoreReplica(group uint32, recovered *raftlog.Replica, state *raftstate.State) error {
	r := &replica{group: group, id: recovered.RaftID, st: &recovered.Storage, hard: recovered.Hard, persisted: recovered.Hard, config: state.Config, baseConfig: recovered.Config}
	r.st.Log, r.st.SnapshotFunc = l.log, r.snapshotMetadata
	if r.gap = recovered.Gap; r.gap != nil {
		l.cfg.Logger.Warn("raft log has a gap after a failed write; dropped the later entries",
			"drive", l.drive.ID, "group", group, "last_kept", r.st.Last(), "last_dropped", r.gap.Floor.Index)
	}
	r.initialTail = r.tail()
	if recovered.StateLost {
		return l.restoreWithoutState(r, state)
	}
	r.lostMembers = state.Forced
	r.lastChange.Store(state.LastChange.UnixMilli())
	r.resetHistory(state.Applied)
	r.applied.Store(state.Applied.Index)
	r.raftApplied, r.installed = state.Applied.Index, state.Installed
	r.rangeID.Store(state.RangeID)
	if err := r.initRaftNode(l.cfg, state.Applied.Index); err != nil {
		return err
	}
	l.registerReplica(r)
	if recovered.LogBehindSnapshot {
		l.writeStorageMessage(r, &pb.Message{}, &state.Applied)
	}
	l.markDirty(r)
	return nil
}

func (l *loop) storeState(group uint32, state raftstate.State) error {
	return raftstate.Update(l.drive.KV, func(txn raftstate.Txn) error { return raftstate.Save(txn, group, state) })
}

func (l *loop) loadState(group uint32) (*raftstate.State, error) {
	txn := l.drive.KV.Begin(false)
	defer txn.Discard()
	st, err := raftstate.Load(txn, group)
	return st, cmp.Or(err, txn.Err())
}
