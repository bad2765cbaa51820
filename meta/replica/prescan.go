package replica

import (
	"slices"
	"strings"
	"time"

	"holdfast/internal/wait"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// Prescanning of deleted keys. The first listing that has to skip many deleted objects is slow.
// After that, the KV has cached the span as empty. To keep this cost away from clients, the leader
// of a group periodically runs such a listing itself while objects are being deleted.

const (
	// prescanSampleRate is the number of deletions in a group that trigger one prescan. A prescan
	// costs a few short listings.
	prescanSampleRate = 16
	// prescanIdleFactor is the ratio of the pause after a scan to the duration of that scan. It
	// limits the cost of the long scans that occur when clients delete keys in many parts of a
	// bucket concurrently.
	prescanIdleFactor = 9
	// maxQueuedPrescans is the maximum number of queued deletions. Further ones can be dropped,
	// because later scans cover them.
	maxQueuedPrescans = 64
	// maxScanStarts is the maximum number of runs of deleted keys tracked per bucket. It is about
	// the number of clients that delete concurrently.
	maxScanStarts = 64
	// maxTrackedBuckets is the maximum number of tracked pairs of group and bucket.
	maxTrackedBuckets = 128
	// prescanQuietPeriod is the time without deletions after which all runs are scanned again.
	prescanQuietPeriod = 20 * time.Millisecond
)

// deletion identifies a sampled deleted key. Its neighbors have probably been deleted too.
type deletion struct {
	group       uint32
	bucket, key string
}

// prescanner holds the state of the goroutine that scans runs of deleted keys.
type prescanner struct {
	queue   chan deletion              // capacity maxQueuedPrescans
	buckets map[deletion]*deletionRuns // keyed by group and bucket
}

// deletionRuns tracks the runs of deleted keys in one bucket.
type deletionRuns struct {
	starts []string // first deleted key of each run, in ascending order
	scans  int      // number of scans since the last rescanAllRuns
}

// sampleDeletion selects one in every prescanSampleRate deletions for a prescan, together with the
// lowest key deleted so far. It runs on the applier before the transaction commits.
func (a *applier) sampleDeletion(r *replica, cmd *metapb.Command) {
	if cmd.GetDeleteVersion() == nil {
		return
	}
	if d := &r.firstDeleted; d.bucket != string(cmd.Bucket) || cmd.Key < d.key {
		*d, r.firstIsNew = deletion{r.group, string(cmd.Bucket), cmd.Key}, true
	}
	if r.deletions++; r.deletions%prescanSampleRate != 0 {
		return
	}
	if lead := a.l.host.localLeader(r.group); lead != nil && lead.r == r {
		if r.firstIsNew {
			r.firstIsNew = false
			a.sampled = append(a.sampled, r.firstDeleted)
		}
		a.sampled = append(a.sampled, deletion{r.group, string(cmd.Bucket), cmd.Key})
	}
}

// queuePrescans queues the sampled deletions after their transaction has committed.
func (a *applier) queuePrescans() {
	for _, d := range a.sampled {
		trySend(a.l.host.prescan.queue, d)
	}
	a.sampled = a.sampled[:0]
}

// runPrescanner processes queued deletions until the host is closed.
func (h *Host) runPrescanner() {
	for queue := h.prescan.queue; h.ctx.Err() == nil; {
		select {
		case <-h.ctx.Done():
		case d := <-queue:
			start := time.Now()
			h.prescanDeletion(d)
			_ = wait.Sleep(h.ctx, prescanIdleFactor*time.Since(start))
		}
		// no new deletions were queued during the quiet period
		if len(queue) == 0 && wait.Sleep(h.ctx, prescanQuietPeriod) == nil && len(queue) == 0 {
			h.rescanAllRuns()
		}
	}
}

// runsFor returns the runs for the group and bucket of d. Only the prescanner goroutine may call
// it.
func (p *prescanner) runsFor(d deletion) *deletionRuns {
	d.key = ""
	if t := p.buckets[d]; t != nil {
		return t
	}
	if p.buckets == nil || len(p.buckets) >= maxTrackedBuckets {
		p.buckets = map[deletion]*deletionRuns{}
	}
	t := &deletionRuns{}
	p.buckets[d] = t
	return t
}

// prescanDeletion scans the deleted keys around d. It extends the preceding run if no object lies
// in between, and otherwise starts a new run.
func (h *Host) prescanDeletion(d deletion) {
	t := h.prescan.runsFor(d)
	t.scans++
	n, found := slices.BinarySearch(t.starts, d.key)
	if !found && n > 0 {
		if next, ok := h.scanRun(d, t, n-1); !ok || next == "" || next > d.key {
			return
		}
	}
	if !found {
		if len(t.starts) >= maxScanStarts { // a scan from the first run rediscovers the others
			t.starts = t.starts[:1]
			n = min(n, 1)
		}
		t.starts = slices.Insert(t.starts, n, strings.Clone(d.key))
	}
	h.scanRun(d, t, n)
}

// rescanAllRuns scans every run again once deletions have stopped, because the last deletions may
// not have been sampled. It does at most one scan per sampled deletion.
func (h *Host) rescanAllRuns() {
	for d, t := range h.prescan.buckets {
		for n := 0; n < min(len(t.starts), t.scans) && h.ctx.Err() == nil; n++ {
			h.scanRun(d, t, n)
		}
		t.scans = 0
	}
}

// scanRun scans from the start of the run at runIndex to the next existing object, and merges the
// runs in between. ok is false if the read failed.
func (h *Host) scanRun(d deletion, runs *deletionRuns, runIndex int) (next string, ok bool) {
	if next, ok = h.nextObjectAfter(d, runs.starts[runIndex]); !ok {
		return "", false
	}
	to := len(runs.starts)
	if next != "" {
		to, _ = slices.BinarySearch(runs.starts, next)
	}
	runs.starts = slices.Delete(runs.starts, runIndex+1, max(runIndex+1, to))
	return next, true
}

// nextObjectAfter returns the key of the first object after key, or "" if there is none. ok is
// false if the read failed.
func (h *Host) nextObjectAfter(d deletion, key string) (next string, ok bool) {
	lead := h.localLeader(d.group)
	if lead == nil {
		return "", false
	}
	err := lead.l.viewRange(lead.r, func(r fsm.Reader) error {
		bucket := []byte(d.bucket)
		a, err := h.cfg.Answer(r, d.group, &metapb.Query{Bucket: bucket, Op: &metapb.Query_ListObjects{
			ListObjects: &metapb.ListObjects{After: key, Limit: 1}}})
		if err != nil {
			return err
		}
		if len(a.Entries) > 0 {
			next = a.Entries[0].Key
		}
		_, err = h.cfg.Answer(r, d.group, &metapb.Query{Bucket: bucket, Op: &metapb.Query_ListVersions{
			ListVersions: &metapb.ListVersions{KeyAfter: key, Limit: 1}}})
		return err
	})
	return next, err == nil
}
