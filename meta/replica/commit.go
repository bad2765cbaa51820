package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
)

// onStorageApply passes committed entries to the applier. Configuration changes are applied to Raft
// immediately, because they are already committed and durable on this drive. They reach the KV when
// the applier processes the entry.
func (l *loop) onStorageApply(r *replica, m *pb.Message) {
	if r.stateLost {
		l.skipApply(r, m)
		return
	}
	l.finishDiskLagSample(r, m.GetEntries())
	j := l.newApplyJob(r, m.GetEntries())
	j.responses = m.GetResponses()
	j.proposals = r.takeProposals(j.entries)
	if r.isLeader() || j.configs != nil || j.proposals != nil {
		l.applyNow(j)
		return
	}
	l.deferred.jobs = append(l.deferred.jobs, j)
	l.deferred.bytes += raftlog.DataBytes(j.entries)
	if l.deferred.bytes > maxDeferredApplyBytes {
		l.flushDeferredJobs()
	}
}

// newApplyJob returns the job that applies the next entries of r, and updates r.config to reflect them.
func (l *loop) newApplyJob(r *replica, entries []*pb.Entry) applyJob {
	j := applyJob{r: r, entries: entries}
	for _, e := range entries {
		before, h := r.config, history.History{Lineage: r.config.Lineage, Last: r.scheduled}
		if r.scheduled = (history.EntryID{Index: e.GetIndex(), Term: e.GetTerm()}); h.Advance(r.scheduled) {
			r.config = new(*r.config)
			r.config.Lineage = h.Lineage
		}
		if e.GetType() != pb.EntryNormal {
			l.applyConfChange(r, e)
		}
		if r.config != before {
			if j.configs == nil {
				j.configs = make(map[uint64]*raftgroup.Config)
			}
			j.configs[e.GetIndex()] = r.config
		}
	}
	return j
}

// deferredJobs collects the apply jobs of followers. No client waits for these jobs, so they run in
// bulk once per heartbeat interval. Most entries update the same few keys, such as the bucket usage
// and the applied index, and batching writes those keys only once per transaction.
type deferredJobs struct {
	jobs  []applyJob
	bytes int // total size of the entries
}

// maxDeferredApplyBytes is the maximum total size of the deferred entries in one loop. It is half
// the size of a transaction.
const maxDeferredApplyBytes = maxTxnBytes / 2

// flushDeferredJobs passes all deferred jobs to the applier.
func (l *loop) flushDeferredJobs() {
	if len(l.deferred.jobs) > 0 {
		l.apply.push(l.deferred.jobs...)
		l.deferred = deferredJobs{jobs: clearForReuse(l.deferred.jobs)}
	}
}

// applyNow passes j to the applier immediately. If any deferred job belongs to the same group as j,
// applyNow first flushes the deferred jobs to preserve their order.
func (l *loop) applyNow(j applyJob) {
	if slices.ContainsFunc(l.deferred.jobs, func(w applyJob) bool { return w.r.group == j.r.group }) {
		l.flushDeferredJobs()
	}
	l.apply.push(j)
}

// applyConfChange applies a committed configuration change to Raft and to r.config, unless the change
// is invalid. Every replica makes the same decision.
func (l *loop) applyConfChange(r *replica, e *pb.Entry) {
	cc := &pb.ConfChangeV2{}
	if e.GetType() != pb.EntryConfChangeV2 || proto.Unmarshal(e.GetData(), cc) != nil {
		return
	}
	addedMember, standby := raftgroup.CutStandbyMark(cc.GetContext())
	added, err := raftgroup.DecodeAddedMember(addedMember)
	if err != nil {
		return
	}
	for raftID := range added {
		if raftID < r.config.Next {
			return // two proposals chose the same ID, and the second is ignored
		}
	}
	for _, c := range cc.GetChanges() {
		if t := c.GetType(); t != pb.ConfChangeRemoveNode && !r.config.IsMember(c.GetNodeId()) {
			if _, ok := added[c.GetNodeId()]; !ok {
				return
			}
		}
	}
	old := r.config
	r.config = old.WithConfState(r.node.ApplyConfChange(cc), added)
	if standby {
		r.config.MarkStandbys(cc.GetChanges())
	}
	l.host.updateLeadership(r, func(now *leadership) { now.config = r.config })
	r.trackPlaceholders(old, added)
	r.onMembershipChange(old)
}

// onApplied handles the result of an apply job.
func (l *loop) onApplied(result *applyResult) error {
	if result.driveErr != nil {
		return result.driveErr
	}
	if result.next != nil {
		result.next()
		return nil
	}
	r := result.r
	if r.stopped {
		return nil
	}
	if result.err != nil {
		l.cfg.Logger.Error("metadata replica failed", "drive", l.drive.ID, "group", r.group, "error", result.err)
		l.haltReplica(r, result.err)
		return nil
	}
	if result.install != nil {
		l.finishInstall(r, result.install)
		return nil
	}
	for _, m := range result.responses {
		l.deliverResponse(r, m)
		if e := m.GetEntries(); len(e) > 0 {
			r.raftApplied = max(r.raftApplied, e[len(e)-1].GetIndex())
		}
	}
	r.finishAppliedReads()
	if r.termStart != 0 && r.applied.Load() >= r.termStart {
		r.termStart = 0
		l.host.updateLeadership(r, func(now *leadership) { now.ready = true })
		l.host.notifyLeaderChange()
	}
	return nil
}
