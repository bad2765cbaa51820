package replica

import (
	"context"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
)

// Restoring a group from a Source. The source is read as a snapshot stream, and refills a replica
// that has no state (see refill.go). There are two cases:
//
//   - The log of an existing replica continues from the source. That replica is refilled and applies
//     the rest of its log. Raft's guarantees hold, and the group elects a leader as usual.
//   - No such log exists. The group is rolled back: a new replica is created on the source's drive,
//     and votes for placeholders of the other voters (see forcequorum.go). All earlier raft IDs count
//     as removed, so no old replica can rejoin.

// RollbackIndexJump skips the indexes that the group may have used after the source was written.
// Indexes serve as revisions and as the sequence numbers of versions and events, so they must not
// repeat.
const RollbackIndexJump = 1 << 36

// rollbackTermJump and rollbackRaftIDJump skip the terms and raft IDs of any forced quorums after the
// source was written.
const rollbackTermJump, rollbackRaftIDJump = 64 * forcedTermJump, 1 << 32

// RestoreRequest specifies how to restore a group.
type RestoreRequest struct {
	Source Source
	// Target and TargetRaftID identify a replica whose log continues from the source. If Target is
	// zero, the group is rolled back.
	Target       id.Drive
	TargetRaftID uint64
	// MaxRaftID, MaxTerm and MaxIndex are the highest values that the group is known to have used.
	MaxRaftID, MaxTerm, MaxIndex uint64
}

// Restore reads a source on a local drive into a replica. Nothing is replaced until the entire
// source has been read and verified. If it cannot be read, Sources reports the failure from then
// on. The state is durable once the replica is no longer reported as stateless.
//
// A rollback must be requested on only one drive, or the group would have two leaders.
func (h *Host) Restore(ctx context.Context, request RestoreRequest) error {
	s := &request.Source
	l := h.driveLoop(s.Drive)
	if l == nil || !l.enter() {
		return kind.New(kind.NotFound, "replica: drive %s not found on this host", s.Drive)
	}
	defer l.leave()
	found, err := l.findSources()
	if err != nil {
		return err
	}
	if int(s.Group) >= len(h.groups) || !slices.ContainsFunc(found, func(f Source) bool { return f.Key() == s.Key() && f.Error == "" }) {
		return kind.New(kind.NotFound, "replica: drive %s has no usable copy of group %d at index %d", s.Drive, s.Group, s.Index)
	}
	if !trySend(h.groups[s.Group].moving, struct{}{}) {
		return kind.New(kind.Conflict, "replica: group %d is already being restored", s.Group)
	}
	defer func() { <-h.groups[s.Group].moving }()
	return l.restore(ctx, &request)
}

func (l *loop) restore(ctx context.Context, request *RestoreRequest) error {
	s := &request.Source
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(ErrClosed) })()
	recordFailure := func(err error) error {
		if err != nil && err != io.EOF && ctx.Err() == nil {
			l.sources.recordFailure(s, err)
		}
		return err
	}
	stream, err := l.openSource(ctx, s)
	if err != nil {
		return recordFailure(err)
	}
	defer stream.close()
	watchdog := time.AfterFunc(transferStallTimeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	nextChunk := func() ([]byte, error) {
		watchdog.Reset(transferStallTimeout)
		chunk, err := stream.nextChunk()
		return chunk, recordFailure(err)
	}
	if !request.Target.IsZero() {
		m := newRefillMessage(request.TargetRaftID, request.TargetRaftID)
		m.Snapshot = newSnapshot(stream.at, stream.config)
		return l.host.transport.Stream(ctx, SnapshotHeader{Group: s.Group, From: s.Drive, To: request.Target, Message: m}, nextChunk)
	}
	staged := &stagedRange{l.newRangeID(), history.EntryID{
		Index: max(stream.at.Index, request.MaxIndex) + RollbackIndexJump, Term: max(stream.at.Term, request.MaxTerm) + rollbackTermJump,
	}}
	if err := l.stageSnapshot(ctx, SnapshotHeader{Group: s.Group}, staged, nextChunk); err != nil {
		l.scheduleSweep(staged.rangeID)
		return err
	}
	config := rollbackConfig(stream.config, s.Drive, request.MaxRaftID)
	err, ok := runOnLoop(ctx, l, func(l *loop) error {
		err := ctx.Err() // the caller may have chosen another drive by now
		if err == nil {
			err = l.rollBack(s.Group, staged, config)
		}
		if err != nil {
			l.scheduleSweep(staged.rangeID)
		}
		return err
	})
	if !ok {
		return kind.New(kind.Unavailable, "replica: drive %s is not responding", s.Drive)
	}
	return err
}

// rollbackConfig returns a configuration with new raft IDs and as many voters as old. The first
// voter is on the given drive.
func rollbackConfig(old *raftgroup.Config, first id.Drive, maxRaftID uint64) *raftgroup.Config {
	drives := []id.Drive{first}
	for _, d := range old.MemberDrives(old.Conf.Voters) {
		if len(drives) < len(old.Conf.Voters) && !slices.Contains(drives, d) {
			drives = append(drives, d)
		}
	}
	return raftgroup.NewConfig(max(old.Next, maxRaftID)+rollbackRaftIDJump, drives)
}

// rollBack replaces the group's replica on this drive, if any, with the first voter of config. After
// a crash, the new replica either is complete or has no state, and the old state is then unchanged.
func (l *loop) rollBack(group uint32, staged *stagedRange, config *raftgroup.Config) error {
	old, raftID := l.replicas[group], config.Conf.Voters[0]
	if raftID <= l.tombstones[group].RaftID || old != nil && (old.id >= raftID || old.isIntactMember() || old.refilling || l.hasActiveLeader(old)) {
		return kind.New(kind.Conflict, "replica: group %d has changed on drive %s since the restore was planned", group, l.drive.ID)
	}
	r := &replica{
		group: group, id: raftID, config: raftgroup.EmptyConfig(), lostMembers: map[uint64]bool{},
		hard: raftlog.HardState{Term: staged.at.Term, Commit: staged.at.Index},
		st:   &raftlog.Storage{Log: l.log, CacheLimit: l.cfg.CacheBytes, Base: staged.at},
	}
	r.st.SnapshotFunc = r.snapshotMetadata
	if old != nil {
		l.stopReplica(old)
	}
	// The range of the old state becomes an orphan, and is deleted after the next start.
	if err := l.restoreWithoutState(r, &raftstate.State{}); err != nil {
		return err
	}
	delete(l.halted, group)
	l.writeStorageMessage(r, &pb.Message{}, &staged.at)
	for _, placeholder := range config.Conf.Voters[1:] {
		r.lostMembers[placeholder] = false
	}
	l.saveLostMembers(r, nil) // flushed together with the state
	r.refilling = true
	l.queueInstall(r, &installJob{staged: staged, config: config})
	return nil
}

// isIntactMember reports whether r is a voter or a standby, and has its state.
func (r *replica) isIntactMember() bool {
	return !r.stateLost && (r.config.IsVoter(r.id) || r.config.IsStandby(r.id))
}
