package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// onStorageApply hands committed entries to the applier. Changes of configuration take effect on
// raft here, being committed and durable on this drive, and in the KV when the applier gets there.
func (l *loop) onStorageApply(r *replica, m *pb.Message) {
	if r.stateless {
		l.passOver(r, m)
		return
	}
	j := applyJob{r: r, entries: m.GetEntries(), responses: m.GetResponses()}
	l.catchesUp(r, j.entries)
	for _, e := range j.entries {
		if e.GetType() == pb.EntryNormal {
			continue
		}
		if c := l.changeConfig(r, e); c != nil {
			if j.configs == nil {
				j.configs = make(map[uint64]*groupConfig)
			}
			j.configs[e.GetIndex()] = c
		}
	}
	j.proposals = r.claim(j.entries)
	if r.leads() || j.configs != nil || j.proposals != nil {
		l.applyNow(j)
		return
	}
	l.later.jobs = append(l.later.jobs, j)
	l.later.bytes += dataBytes(j.entries)
	if l.later.bytes > maxLaterBytes {
		l.applyLater()
	}
}

// laterJobs is what followers have to apply. Nobody waits for that: it is done about when a heartbeat is due, many entries in one
// transaction, in which what they all change (a bucket's usage, the applied index) is written once.
type laterJobs struct {
	jobs  []applyJob
	bytes int // of entries
}

// maxLaterBytes bounds what waits in one loop, in bytes of entries: half a transaction.
const maxLaterBytes = maxTxnBytes / 2

// applyLater hands the applier what has waited.
func (l *loop) applyLater() {
	if len(l.later.jobs) > 0 {
		l.apply.push(l.later.jobs...)
		l.later = laterJobs{jobs: emptied(l.later.jobs)}
	}
}

// applyNow hands the applier a job that does not wait, behind those of its replica that do.
func (l *loop) applyNow(j applyJob) {
	if slices.ContainsFunc(l.later.jobs, func(w applyJob) bool { return w.r.group == j.r.group }) {
		l.applyLater()
	}
	l.apply.push(j)
}

// changeConfig applies a committed change of configuration to raft. It returns nil for one that is
// refused, by the same rule on every replica.
func (l *loop) changeConfig(r *replica, e *pb.Entry) *groupConfig {
	cc := &pb.ConfChangeV2{}
	if e.GetType() != pb.EntryConfChangeV2 || proto.Unmarshal(e.GetData(), cc) != nil {
		return nil
	}
	added, err := decodeAdded(cc.GetContext())
	if err != nil {
		return nil
	}
	for raftID := range added {
		if raftID < r.config.next {
			return nil // two proposers took the same ID; the second loses
		}
	}
	for _, c := range cc.GetChanges() {
		if t := c.GetType(); t != pb.ConfChangeRemoveNode && !r.config.has(c.GetNodeId()) {
			if _, ok := added[c.GetNodeId()]; !ok {
				return nil
			}
		}
	}
	old := r.config
	r.config = old.with(r.node.ApplyConfChange(cc), added)
	l.host.learn(r, func(now *leadership) { now.config = r.config })
	if r.replaced(old, added) {
		l.saveForced(r, nil) // ahead of the change, so the KV never has a stand-in that it does not list
	}
	r.noteRemoved(old)
	return r.config
}

// onApplied goes on after the applier.
func (l *loop) onApplied(d *applyDone) error {
	if d.driveErr != nil {
		return d.driveErr
	}
	r := d.r
	if r.gone {
		return nil
	}
	if d.err != nil {
		l.cfg.Logger.Error("a metadata replica failed", "drive", l.drive.ID, "group", r.group, "error", d.err)
		l.halt(r, d.err)
		return nil
	}
	if d.install != nil {
		l.installed(r, d.install)
		return nil
	}
	for _, m := range d.responses {
		l.respond(r, m)
		if e := m.GetEntries(); len(e) > 0 {
			r.stepped = max(r.stepped, e[len(e)-1].GetIndex())
		}
	}
	r.releaseReads()
	if r.termStart != 0 && r.applied.Load() >= r.termStart {
		r.termStart = 0
		l.host.learn(r, func(now *leadership) { now.settled = true })
		l.host.broadcast()
	}
	return nil
}
