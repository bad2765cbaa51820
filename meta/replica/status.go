package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/tracker"

	"holdfast/internal/id"
)

// GroupStatus is what the leader of a group says, and what the drives here do.
type GroupStatus struct {
	Group uint32
	// Leader is the zero ID if no drive here leads the group; the fields up to Members are unset then.
	Leader       id.Drive
	LeaderRaftID uint64
	Term         uint64
	Commit, Last uint64          // indexes
	Members      []MemberStatus  // ascending by raft ID
	Joint        bool            // the members are about to change
	Replicas     []ReplicaStatus // on the drives here
}

// MemberStatus is what a leader knows of a member.
type MemberStatus struct {
	RaftID uint64
	Drive  id.Drive
	Voter  bool
	Match  uint64 // index up to which its log is known to agree
	Active bool   // was heard of lately
	Lost   bool   // said that it has lost its log or state, or that the state makes no sense
	State  string // of replication: StateProbe, StateReplicate, StateSnapshot
	// Restoring: it has its log, votes, and waits for the state of another.
	Restoring bool
	// Uninformed: it has not caught up since the leader or the members changed, since it was away, or since its drive was let go.
	Uninformed bool
	// Reconfiguring is set if the member is Uninformed only because of a membership change.
	Reconfiguring bool
	// Abandoned is set if an operator declared the member lost in a forced quorum recovery.
	Abandoned bool
}

// Healthy is like Well, but ignores a membership change in progress.
func (m *MemberStatus) Healthy() bool {
	return m.Active && !m.Lost && !m.Restoring && (!m.Uninformed || m.Reconfiguring)
}

// Redundant reports whether the group has a leader and only healthy voters. Unlike Whole, it stays
// true while a healthy replica is moved.
func (g *GroupStatus) Redundant() bool {
	return !g.Leader.IsZero() && !slices.ContainsFunc(g.Members, func(m MemberStatus) bool { return m.Voter && !m.Healthy() })
}

// Well reports whether a member takes part and has all it should have.
func (m *MemberStatus) Well() bool { return m.Active && !m.Lost && !m.Restoring && !m.Uninformed }

// Missing returns why a member takes no part; "" if it does. MoveReplica gives it a successor, on the same drive if that is well.
func (m *MemberStatus) Missing() string {
	switch {
	case m.Lost:
		return "the drive has lost its replica, or cannot read it"
	case !m.Active:
		return "the replica is not responding"
	}
	return ""
}

func (m *MemberStatus) replicates() bool { return m.State == tracker.StateReplicate.String() }

// Whole reports whether a group has a leader and all its members, and these know each other: only then may one be taken out. A learner
// is not counted: it is what a move left that was interrupted.
func (g *GroupStatus) Whole() bool {
	return !g.Leader.IsZero() && !g.Joint && !slices.ContainsFunc(g.Members, func(m MemberStatus) bool { return m.Voter && !m.Well() })
}

// ReplicaStatus is what a drive here says of its replica.
type ReplicaStatus struct {
	Drive       id.Drive
	RaftID      uint64
	Leader      uint64 // raft ID that it follows, 0 = none
	Term        uint64
	Applied     uint64
	First, Last uint64     // indexes in its log
	LastTerm    uint64     // of its last entry
	Stateless   bool       // it has its log alone
	Voters      []id.Drive // those that it knows of
	VotesFor    []id.Drive // drives of the abandoned members that it votes for
	Gap         bool       // its log lacks entries, which restricts its votes; see gap.go
	Failed      string     // why it stopped
}

// CanElect reports whether the voters that are present are certain to elect a leader. A replica
// with a gap may deny its vote until all voters have reported their logs.
func (g *GroupStatus) CanElect(voters, present []id.Drive) bool {
	absent := func(d id.Drive) bool { return !slices.Contains(present, d) }
	if len(voters) > 0 && !slices.ContainsFunc(voters, absent) {
		return true
	}
	return majority(voters, func(d id.Drive) bool { return !absent(d) && !g.HasGap(d) })
}

// HasGap reports whether the log of the replica on a drive has a gap.
func (g *GroupStatus) HasGap(d id.Drive) bool {
	return slices.ContainsFunc(g.Replicas, func(r ReplicaStatus) bool { return r.Drive == d && r.Gap })
}

// Able reports whether a replica has its group's state.
func (r *ReplicaStatus) Able() bool { return r.Failed == "" && !r.Stateless && r.RaftID != 0 }

// Newer reports whether a replica has more of its group than another, by raft's own rule.
func (r *ReplicaStatus) Newer(than *ReplicaStatus) bool {
	return r.Able() && (than.RaftID == 0 || r.LastTerm > than.LastTerm || r.LastTerm == than.LastTerm && r.Last > than.Last)
}

// DriveStatus is a drive's part in the groups.
type DriveStatus struct {
	Drive    id.Drive
	Out      string // why it has no part
	LogBytes int64
}

// Status is a picture of all groups and of this process's drives.
type Status struct {
	Groups []GroupStatus
	Drives []DriveStatus
}

// Status asks every loop.
func (h *Host) Status(ctx context.Context) Status {
	s := Status{Groups: make([]GroupStatus, len(h.groups))}
	for group := range s.Groups {
		s.Groups[group].Group = uint32(group)
	}
	h.mu.Lock()
	drives := slices.Clone(h.drives)
	h.mu.Unlock()
	s.Drives = make([]DriveStatus, len(drives))
	found := make([][]GroupStatus, len(drives))
	var asked sync.WaitGroup
	for i, drive := range drives {
		asked.Go(func() { s.Drives[i], found[i] = h.driveStatus(ctx, drive) })
	}
	asked.Wait()
	for _, groups := range found {
		for _, g := range groups {
			s.Groups[g.Group].merge(g)
		}
	}
	return s
}

// driveStatus asks the loop of a drive.
func (h *Host) driveStatus(ctx context.Context, drive id.Drive) (ds DriveStatus, found []GroupStatus) {
	ds.Drive = drive
	l := h.loopOf(drive)
	if err := h.endedWith(drive); err != nil {
		ds.Out = err.Error()
		return ds, nil
	}
	if l == nil || !l.enter() {
		ds.Out = "the drive is being added or removed"
		return ds, nil
	}
	defer l.leave()
	found, answered := onLoop(ctx, l, (*loop).report)
	if !answered {
		ds.Out = "its metadata replicas do not respond"
		return ds, nil
	}
	for _, seg := range l.log.Segments() {
		ds.LogBytes += seg.Bytes
	}
	return ds, found
}

// merge adds what one drive says of a group.
func (g *GroupStatus) merge(found GroupStatus) {
	replicas := append(g.Replicas, found.Replicas...)
	if !found.Leader.IsZero() {
		*g = found
	}
	g.Replicas = replicas
}

func (h *Host) endedWith(drive id.Drive) error {
	why, _ := h.ended.Load(drive)
	err, _ := why.(error)
	return err
}

// loopPatience is how long a loop may take for an answer. One that takes longer reads from a disk that hangs, and may do so for ever.
const loopPatience = 5 * time.Second

// onLoop runs f on a loop and waits for what it returns; false if the loop ended or hangs, or ctx ended.
func onLoop[T any](ctx context.Context, l *loop, f func(*loop) T) (T, bool) {
	ctx, cancel := context.WithTimeout(ctx, loopPatience)
	defer cancel()
	var none T
	done := make(chan T, 1)
	if !l.in.call(func(l *loop) { done <- f(l) }) {
		return none, false
	}
	select {
	case v := <-done:
		return v, true
	case <-l.stopped:
	case <-ctx.Done():
	}
	return none, false
}

func (l *loop) report() (all []GroupStatus) {
	for group, r := range l.replicas {
		g := GroupStatus{Group: group}
		if v := l.look(r); v != nil {
			g = v.GroupStatus
		}
		r.reviewGap()
		lastTerm, _ := r.st.Term(r.st.last()) // is always there
		g.Replicas = []ReplicaStatus{{
			Drive: l.drive.ID, RaftID: r.id, Leader: r.lead, Term: r.hard.term,
			Applied: r.applied.Load(), First: r.st.base.index + 1, Last: r.st.last(), LastTerm: lastTerm, Stateless: r.stateless, Voters: r.config.drives(r.config.voters()),
			VotesFor: r.config.drives(slices.DeleteFunc(r.config.voters(), func(v uint64) bool { return !r.speaksFor(v) })),
			Gap:      r.gap != nil,
		}}
		all = append(all, g)
	}
	for group, halted := range l.halted {
		failed := ReplicaStatus{Drive: l.drive.ID, RaftID: halted.raftID, Failed: halted.err.Error()}
		all = append(all, GroupStatus{Group: group, Replicas: []ReplicaStatus{failed}})
	}
	return all
}

// Troubles lists the groups led here that are not whole or have a learner still, and those of which the replicas here know no leader.
func (h *Host) Troubles(ctx context.Context) []GroupStatus {
	return slices.DeleteFunc(h.Status(ctx).Groups, func(g GroupStatus) bool {
		if !g.Leader.IsZero() {
			return g.Whole() && !slices.ContainsFunc(g.Members, func(m MemberStatus) bool { return !m.Voter })
		}
		drive, led := h.LeaderHint(g.Group)
		return h.cfg.Transport != nil && (led && h.loopOf(drive) == nil || !h.hosts(g.Group))
	})
}

// Hash is the XXH3 of a group's keys and values on a drive here, and the index at which it was
// taken: replicas at the same index must have the same.
func (h *Host) Hash(ctx context.Context, group uint32, drive id.Drive) (index, sum uint64, err error) {
	l := h.loopOf(drive)
	if l == nil || !l.enter() {
		return 0, 0, fmt.Errorf("replica: no drive %s here", drive)
	}
	defer l.leave()
	if l.running(group) == nil {
		return 0, 0, fmt.Errorf("replica: no replica of group %d on drive %s", group, drive)
	}
	txn := l.drive.KV.Begin(false)
	defer txn.Discard()
	st, err := loadState(txn, group)
	if err != nil || st == nil {
		return 0, 0, fmt.Errorf("replica: no state of group %d on drive %s: %w", group, drive, err)
	}
	prefix := rangePrefix(st.rangeID)
	it := txn.Iterate(prefix)
	defer it.Close()
	var w chunkWriter
	for it.Seek(prefix); it.Valid() && err == nil; {
		err = cmp.Or(ctx.Err(), w.fill(it, h.cfg.ChunkBytes))
	}
	return st.applied.index, w.sum.Sum64(), errors.Join(err, txn.Err())
}
