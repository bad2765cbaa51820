package replica

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/wait"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// applier applies the committed entries of all replicas on a drive, in order, on one goroutine.
type applier struct {
	l     *loop
	kv    raftstate.KV
	mu    sync.Mutex
	queue []applyJob
	spare []applyJob
	wake  chan struct{}
	done  chan struct{}

	results []*metapb.Result // results of the current transaction
	sampled []deletion
	shared  raftstate.SharedEffects
}

// applyJob is a unit of work for the applier. It usually holds either a snapshot to install or the
// committed entries from one raft.Ready.
type applyJob struct {
	r         *replica
	entries   []*pb.Entry
	configs   map[uint64]*raftgroup.Config // new configurations, keyed by entry index
	proposals []*proposal                  // parallel to entries, or nil
	responses []*pb.Message
	install   *installJob
	drop      bool         // delete the replica from the KV
	write     func() error // any other change to the KV

	next   int // position in entries of the first unapplied entry
	failed error
	// end is the position in entries that the current transaction has reached. posted holds the
	// events that the transaction wrote. publishResults consumes both fields.
	end    int
	posted []fsm.EventRecord
}

// applyResult reports a finished job to the loop.
type applyResult struct {
	r         *replica
	responses []*pb.Message
	install   *installJob
	next      func() // continuation of storeDurably
	err       error  // replica failure; the replica must stop
	driveErr  error  // KV failure; the drive must be taken offline
}

// maxTxnBytes is the size at which the applier commits a transaction and starts a new one. With 16
// MiB memtables, Badger allows about 2.4 MB per transaction, and a single command may write that
// much.
const maxTxnBytes = 1 << 20

func newApplier(l *loop) *applier {
	return &applier{l: l, kv: l.drive.KV, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (a *applier) push(jobs ...applyJob) {
	a.mu.Lock()
	a.queue = append(a.queue, jobs...)
	a.mu.Unlock()
	wait.Signal(a.wake)
}

// close stops the applier and abandons its queued jobs. The loop must already have exited.
func (a *applier) close() {
	wait.Signal(a.wake)
	<-a.done
	abandonJobs(a.takeJobs()...)
}

func (a *applier) takeJobs() []applyJob {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queue, a.spare = clearForReuse(a.spare), a.queue
	return a.spare
}

func (a *applier) run() {
	defer close(a.done)
	for range a.wake {
		if a.l.exited.Load() {
			return
		}
		jobs := a.takeJobs()
		if err := a.runJobs(jobs); err != nil {
			a.reportResult(applyResult{driveErr: fmt.Errorf("replica: drive %s: apply: %w", a.l.drive.ID, err)})
			abandonJobs(jobs...)
			return
		}
	}
}

// needsOwnTxn reports whether the job cannot share a transaction with other jobs.
func (j *applyJob) needsOwnTxn() bool {
	return j.install != nil || j.drop || j.write != nil
}

// abandonJobs fails the proposals of jobs that will not be applied. The proposers receive an
// UnknownOutcomeError.
func abandonJobs(jobs ...applyJob) {
	for i := range jobs {
		for _, p := range jobs[i].proposals {
			if p != nil {
				p.failUnknown()
			}
		}
	}
}

func (a *applier) reportResult(result applyResult) {
	a.l.in.addWork(func(w *workSet) bool { w.applied = append(w.applied, result); return true })
}

// runJobs runs jobs in order, and combines consecutive jobs into one transaction where possible.
func (a *applier) runJobs(jobs []applyJob) (err error) {
	for len(jobs) > 0 && err == nil {
		n := 1
		switch j := &jobs[0]; {
		case j.drop:
			a.shared.Discard(j.r.group)
			err = a.deleteState(j.r)
		case j.write != nil:
			err = j.write()
		case j.install != nil:
			err = a.installRange(j)
		default:
			for n < len(jobs) && !jobs[n].needsOwnTxn() {
				n++
			}
			err = a.applyJobs(jobs[:n])
		}
		jobs = jobs[n:]
	}
	return err
}

// applyJobs applies the entries of jobs. If a command overflows the transaction, the commands
// before it are reapplied in a new transaction. This is safe because the state machine has no side
// effects outside the transaction.
func (a *applier) applyJobs(jobs []applyJob) error {
	limit := math.MaxInt
	for len(jobs) > 0 {
		if jobs[0].r.broken && jobs[0].failed == nil {
			abandonJobs(jobs[0])
			jobs = jobs[1:]
			continue
		}
		done, err := a.applyInTxn(jobs, limit)
		if errors.Is(err, raftstate.ErrTxnTooBig) && done > 0 {
			limit = done
			continue
		}
		if err != nil {
			return err
		}
		limit = math.MaxInt
		for len(jobs) > 0 && (jobs[0].next == len(jobs[0].entries) || jobs[0].failed != nil) {
			abandonJobs(jobs[0]) // only a failed job still has pending proposals
			a.reportResult(applyResult{r: jobs[0].r, responses: jobs[0].responses, err: jobs[0].failed})
			jobs = jobs[1:]
		}
	}
	return nil
}

// applyInTxn applies up to maxEntries entries in one transaction, and stops early if the
// transaction fills up. It commits the entries together with the applied index of each group, and
// returns the number of entries applied. If the error is ErrTxnTooBig, nothing was committed, and
// the count is the number of entries that would have fit.
func (a *applier) applyInTxn(jobs []applyJob, maxEntries int) (int, error) {
	txn := a.kv.Begin(true)
	committed := false
	defer func() {
		txn.Discard()
		for i := range jobs {
			if !committed {
				jobs[i].r.values.Reset()
			}
		}
	}()
	a.results = a.results[:0]
	written, n, started := 0, 0, 0 // counts of bytes, entries and jobs
	for i := range jobs {
		j := &jobs[i]
		if n >= maxEntries || written > maxTxnBytes || j.r.broken {
			break
		}
		s := &raftstate.RangeStore{Txn: txn, Prefix: raftstate.RangePrefix(j.r.rangeID.Load()), Cache: &j.r.values}
		k := j.next
		for k < len(j.entries) && n < maxEntries && (k == j.next || written+s.Written <= maxTxnBytes) {
			res, err := a.applyEntry(s, j, j.entries[k])
			if err != nil {
				// Commit the preceding entries first, then retry this one separately.
				if n > 0 && (errors.Is(err, raftstate.ErrTxnTooBig) || txn.Err() == nil) {
					return n, raftstate.ErrTxnTooBig
				}
				if txn.Err() != nil || !errors.Is(err, fsm.ErrCorrupt) && !errors.Is(err, fsm.ErrUnsupportedLevel) {
					return 0, err // a storage error fails the whole drive
				}
				j.r.broken = true
				j.failed = fmt.Errorf("replica: group %d: apply entry %d: %w", j.r.group, j.entries[k].GetIndex(), err)
				return 0, nil
			}
			a.results = append(a.results, res)
			k++
			n++
		}
		last := j.entries[k-1]
		if err := raftstate.SaveApplied(txn, j.r.group, j.r.id, history.EntryID{Index: last.GetIndex(), Term: last.GetTerm()}, j.r.lastAppliedTime()); err != nil {
			if errors.Is(err, raftstate.ErrTxnTooBig) && n > 1 {
				return n - 1, err
			}
			return 0, err
		}
		written += s.Written + raftstate.WriteOverhead
		j.end, j.posted = k, s.Posted
		started++
	}
	if err := txn.Commit(); err != nil {
		return 0, fmt.Errorf("commit: %w", err)
	}
	committed = true
	a.publishResults(jobs[:started])
	a.queuePrescans()
	return n, nil
}

// publishResults advances the applied indexes after a commit and completes the waiting proposals.
// It also forwards new outbox events, but only for replicas that lead their group.
func (a *applier) publishResults(jobs []applyJob) {
	results := a.results
	for i := range jobs {
		j := &jobs[i]
		if len(j.posted) > 0 && a.l.cfg.OnEvents != nil {
			if lead := a.l.host.localLeader(j.r.group); lead != nil && lead.r == j.r {
				a.l.cfg.OnEvents(j.r.group, j.posted)
			}
		}
		entries := j.entries[j.next:j.end]
		j.r.results.put(entries, results[:len(entries)])
		j.r.applied.Store(entries[len(entries)-1].GetIndex())
		if j.proposals != nil {
			for k := range entries {
				if p := j.proposals[j.next+k]; p != nil {
					p.finish(proposalResult{result: results[k]})
					j.proposals[j.next+k] = nil
				}
			}
		}
		results = results[len(entries):]
		j.next, j.posted = j.end, nil
	}
}

// applyEntry runs the state machine on one entry. It converts a panic into an error, so that only
// the affected replica stops. Otherwise the same entry would crash the process after every restart.
func (a *applier) applyEntry(s *raftstate.RangeStore, j *applyJob, e *pb.Entry) (res *metapb.Result, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: the state machine panicked: %v\n%s", fsm.ErrCorrupt, p, debug.Stack())
		}
	}()
	if c := j.configs[e.GetIndex()]; c != nil { // a membership change, or the empty first entry of a term
		return &metapb.Result{}, raftstate.SaveConfig(s.Txn, j.r.group, raftstate.State{
			RaftID: j.r.id, RangeID: j.r.rangeID.Load(), Installed: j.r.installed, Config: c,
		})
	}
	if e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 {
		return nil, nil
	}
	c, err := a.l.host.commands.Get(j.r.group, e)
	if err != nil {
		return nil, err
	}
	a.shared.Load(c, e.GetData())
	if res, err = c.ApplyTo(s, a.l.cfg.Apply); err == nil {
		a.shared.Publish(c, e.GetData())
		j.r.deleted.Observe(c.Cmd, res)
		a.sampleDeletion(j.r, c.Cmd)
		if isChange(j.r.group, c.Cmd) {
			j.r.lastChange.Store(c.Cmd.NowMs)
		}
	}
	return res, err
}
