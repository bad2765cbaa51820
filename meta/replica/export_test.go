package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/fsm"
)

// SwapThenTransfer proposes, at the leader, to put the learner on one drive into the place of the voter on
// another, and in the same breath to hand over to a third.
func (h *Host) SwapThenTransfer(group uint32, in, out, to id.Drive) bool {
	lead := h.leader(group)
	if lead == nil {
		return false
	}
	done, _ := onLoop(h.life, lead.l, func(l *loop) bool {
		r := l.replicas[group]
		p := newProposal(group, nil)
		p.conf = &pb.ConfChangeV2{
			Transition: pb.ConfChangeTransitionAuto.Enum(),
			Changes: slices.Concat(change(pb.ConfChangeAddNode, r.config.learnerOn(in)),
				change(pb.ConfChangeRemoveNode, r.config.voterOn(out))),
		}
		l.proposeChange(p)
		r.node.TransferLeader(r.config.voterOn(to))
		l.touch(r)
		return true
	})
	return done
}

// RemoveDriveAtOnce is RemoveDrive without the attempt to hand over.
func (h *Host) RemoveDriveAtOnce(drive id.Drive) error { return h.remove(drive) }

// TransferTo has the leader hand over to the member on a drive.
func (h *Host) TransferTo(group uint32, drive id.Drive) {
	if lead := h.leader(group); lead != nil {
		lead.l.in.call(func(l *loop) {
			if r := l.replicas[group]; r != nil {
				r.node.TransferLeader(r.config.voterOn(drive))
				l.touch(r)
			}
		})
	}
}

// LastInLog is the index at which a start would find that the log of a group's replica ends.
func LastInLog(group uint32, replay func(Replay) error) (uint64, error) {
	rec := &recovery{groups: map[uint32]*found{}, dead: map[uint32]deadReplica{}}
	if err := replay(rec.record); err != nil {
		return 0, err
	}
	g := rec.groups[group]
	if g == nil {
		return 0, fmt.Errorf("there is no replica of group %d", group)
	}
	for i := range g.st.refs {
		if at := g.st.refs[i].pos; at.Less(g.st.oldest()) {
			return 0, fmt.Errorf("an entry is at %s, and the log may be cut at %s", at, g.st.oldest())
		}
	}
	return g.st.last(), nil
}

// Surveyed returns up to which key of the store a group's leader knows that there is nothing to list behind another. It waits some
// seconds for that to reach want: deletions are looked at in the background.
func (h *Host) Surveyed(group uint32, key, want []byte) (to []byte) {
	lead := h.leader(group)
	for begin := time.Now(); bytes.Compare(to, want) < 0 && time.Since(begin) < 20*time.Second; runtime.Gosched() {
		_ = lead.l.view(lead.r, func(r fsm.Reader) error {
			to, _ = r.(fsm.Skipper).Skip(key)
			return nil
		})
	}
	return to
}

// Sparing is how many questions of the replica on a drive wait for the leader's answer.
func (h *Host) Sparing(group uint32, drive id.Drive) int {
	n, _ := onLoop(h.life, h.loopOf(drive), func(l *loop) int { return len(l.replicas[group].sparing) })
	return n
}

// SurveyEvery is after how many deletions one is looked at.
const SurveyEvery = surveyEvery

// CheckSummary compares a summary of a raft log with what a replay of it finds.
func CheckSummary(summary []byte, replay func(Replay) error) error {
	short, long := newRecovery(nil, 0), newRecovery(nil, 0)
	if err := errors.Join(short.summary(summary), replay(long.record)); err != nil {
		return err
	}
	if !maps.Equal(short.dead, long.dead) || len(short.groups) != len(long.groups) {
		return fmt.Errorf("%d replicas and %v dead, want %d and %v", len(short.groups), short.dead, len(long.groups), long.dead)
	}
	for group, want := range long.groups {
		got := short.groups[group]
		if got == nil || got.raftID != want.raftID || got.hard != want.hard || got.started() != want.started() || got.st.hardPos != want.st.hardPos {
			return fmt.Errorf("group %d: %+v, want %+v", group, got, want)
		}
		if got.st.base.index < want.st.base.index || got.st.last() != want.st.last() {
			return fmt.Errorf("group %d: entries from %d to %d, want %d to %d", group, got.st.base.index, got.st.last(), want.st.base.index, want.st.last())
		}
		if !slices.Equal(got.st.refs, want.st.refs[got.st.base.index-want.st.base.index:]) {
			return fmt.Errorf("group %d: its entries are elsewhere", group)
		}
	}
	return nil
}

// RemoveDriveAsLoopsTick is RemoveDriveAtOnce where the news of it and the next tick reach the other loops in one turn, as they do when
// these are busy for a moment. It does what remove and abandon do.
func (h *Host) RemoveDriveAsLoopsTick(drive id.Drive) error {
	l := h.loopOf(drive)
	h.edit(func(m map[id.Drive]*loop) { delete(m, drive) })
	l.in.call(func(l *loop) { l.stopping = true })
	<-l.stopped
	out := map[id.Drive]bool{drive: true}
	for _, d := range h.drives {
		other := h.loopOf(d)
		if other == nil {
			continue
		}
		synctest.Wait() // the loop before has campaigned in vain: this one still believed in its leader
		other.in.put(func(w *work) bool {
			w.calls = append(w.calls, func(l *loop) {
				for _, r := range l.replicas {
					l.abandonLeader(r, out)
				}
			})
			w.ticks = min(w.ticks+1, 2) // inbox.tick
			return true
		})
	}
	return l.end()
}

// MissingReplica is a member of a group that takes no part.
type MissingReplica struct {
	MemberStatus
	Group uint32
}

// Missing lists those of the groups that are led here.
func (h *Host) Missing(ctx context.Context) (out []MissingReplica) {
	for _, g := range h.Status(ctx).Groups {
		for _, m := range g.Members {
			if m.Voter && m.Missing() != "" {
				out = append(out, MissingReplica{m, g.Group})
			}
		}
	}
	return out
}

// NearLeader tells from now on whether members here confirm the leader that a group has now.
func (h *Host) NearLeader(group uint32) func() bool {
	lead := h.leader(group)
	return func() bool { return h.near(lead) }
}

// Leaders is the drive that leads each group from here, the zero ID where there is none.
func (h *Host) Leaders() []id.Drive {
	out := make([]id.Drive, len(h.groups))
	for i := range h.groups {
		if lead := h.groups[i].leader.Load(); lead != nil {
			out[i] = lead.l.drive.ID
		}
	}
	return out
}

// MakeSenseless has the replica on a drive find that its state makes no sense.
func (h *Host) MakeSenseless(group uint32, drive id.Drive) {
	h.loopOf(drive).running(group).suspect.Store(new(time.Now()))
}
