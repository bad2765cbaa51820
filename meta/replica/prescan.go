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
// Later listings are fast, because the KV has cached that span of keys as empty. While objects are
// being deleted, the group's leader periodically runs such a listing itself to warm the cache.

const (
	// deletionsPerPrescan is the number of deletions in a group that trigger one prescan. A prescan
	// costs a few short listings.
	deletionsPerPrescan = 16
	// prescanIdleFactor sets the pause after each scan, as a multiple of the time that the scan
	// took. The pause limits the cost of long scans, which occur when clients delete keys in many
	// parts of a bucket concurrently.
	prescanIdleFactor = 9
	// maxQueuedPrescans is the maximum number of queued deletions. Further ones can be dropped,
	// because later scans cover them.
	maxQueuedPrescans = 64
	// maxRunsPerBucket limits how many runs of consecutive deleted keys are tracked in one bucket.
	// There is about one run for each client that is deleting objects.
	maxRunsPerBucket = 64
	// maxTrackedBuckets is the maximum number of buckets whose deletions are tracked. A bucket
	// counts once for each group.
	maxTrackedBuckets = 128
	// prescanQuietPeriod is how long the prescanner waits after the last deletion before it rescans
	// all runs of deleted keys.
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

// sampleDeletion selects one out of every deletionsPerPrescan deletions for a prescan. It also
// selects the lowest key deleted so far, if that key has not been selected yet. It runs on the
// applier's goroutine before the transaction commits.
func (a *applier) sampleDeletion(r *replica, cmd *metapb.Command) {
	if cmd.GetDeleteVersion() == nil {
		return
	}
	if d := &r.firstDeleted; d.bucket != string(cmd.Bucket) || cmd.Key < d.key {
		*d, r.firstNeedsPrescan = deletion{r.group, string(cmd.Bucket), cmd.Key}, true
	}
	if r.deletions++; r.deletions%deletionsPerPrescan != 0 {
		return
	}
	if lead := a.l.host.localLeader(r.group); lead != nil && lead.r == r {
		if r.firstNeedsPrescan {
			r.firstNeedsPrescan = false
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
		// No new deletions were queued during the quiet period.
		if len(queue) == 0 && wait.Sleep(h.ctx, prescanQuietPeriod) == nil && len(queue) == 0 {
			h.rescanAllRuns()
		}
	}
}

// runsFor returns the runs of deleted keys for the group and bucket of d. It must be called only
// from the prescanner goroutine.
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

// prescanDeletion scans the deleted keys around d. If no object lies between d and the preceding
// run of deleted keys, it extends that run. Otherwise it starts a new run.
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
		if len(t.starts) >= maxRunsPerBucket { // a scan from the first run rediscovers the others
			t.starts = t.starts[:1]
			n = min(n, 1)
		}
		t.starts = slices.Insert(t.starts, n, strings.Clone(d.key))
	}
	h.scanRun(d, t, n)
}

// rescanAllRuns scans every run of deleted keys again. It is called once deletions have stopped,
// because the last deletions may not have been sampled. It does at most one scan per sampled
// deletion.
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
