package replica

import (
	"slices"
	"strings"
	"time"

	"holdfast/internal/beat"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// Prescanning of deleted keys. The first listing that passes many deleted objects is slow. After
// that, the KV has cached the span as empty. To keep this cost away from clients, the leader of a
// group periodically runs such a listing itself while objects are being deleted.

const (
	// prescanSampleRate is the number of deletions in a group per prescan. A prescan costs a few
	// short listings.
	surveyEvery = 16
	// prescanIdleFactor is the ratio of idle time to scan time. It limits the cost when clients
	// delete in many places concurrently, which makes each scan long.
	surveyRest = 9
	// maxQueuedPrescans is the maximum number of queued deletions. Further ones can be dropped,
	// because later scans cover them.
	maxSurveys = 64
	// maxScanStarts is the maximum number of runs of deleted keys tracked per bucket. It is about
	// the number of clients that delete concurrently.
	maxStarts = 64
	// maxTrackedBuckets is the maximum number of tracked pairs of group and bucket.
	maxSurveyed = 128
	// prescanQuietPeriod is the time without deletions after which all runs are scanned again.
	quietFor = 20 * time.Millisecond
)

// deletion identifies a sampled deleted key. Its neighbors have probably been deleted too.
type deletion struct {
	group       uint32
	bucket, key string
}

// prescanner holds the state of the goroutine that scans runs of deleted keys.
type surveys struct {
	queue  chan deletion       // capacity maxQueuedPrescans
	trails map[deletion]*trail // keyed by group and bucket
}

// deletionRuns tracks the runs of deleted keys in one bucket.
type trail struct {
	starts []string // first deleted key of each run, in ascending order
	looks  int      // number of scans since the last rescanAllRuns
}

// sampleDeletion selects every prescanSampleRate-th deletion for a prescan, together with the
// lowest key deleted so far. It runs on the applier before the transaction commits.
func (a *applier) sample(r *replica, cmd *metapb.Command) {
	if cmd.GetDeleteVersion() == nil {
		return
	}
	if d := &r.firstDeleted; d.bucket != string(cmd.Bucket) || cmd.Key < d.key {
		*d, r.firstIsNew = deletion{r.group, string(cmd.Bucket), cmd.Key}, true
	}
	if r.deletions++; r.deletions%surveyEvery != 0 {
		return
	}
	if lead := a.l.host.leader(r.group); lead != nil && lead.r == r {
		if r.firstIsNew {
			r.firstIsNew = false
			a.sampled = append(a.sampled, r.firstDeleted)
		}
		a.sampled = append(a.sampled, deletion{r.group, string(cmd.Bucket), cmd.Key})
	}
}

// queuePrescans queues the sampled deletions after their transaction has committed.
func (a *applier) survey() {
	for _, d := range a.sampled {
		trySend(a.l.host.surveys.queue, d)
	}
	a.sampled = a.sampled[:0]
}

// runPrescanner processes queued deletions until the host is closed.
func (h *Host) surveyor() {
	for queue := h.surveys.queue; h.life.Err() == nil; {
		select {
		case <-h.life.Done():
		case d := <-queue:
			began := time.Now()
			h.lookBehind(d)
			_ = beat.Pause(h.life, surveyRest*time.Since(began))
		}
		// no new deletions were queued during the quiet period
		if len(queue) == 0 && beat.Pause(h.life, quietFor) == nil && len(queue) == 0 {
			h.lookAgain()
		}
	}
}

// runsFor returns the runs for the group and bucket of d. Only the prescanner goroutine may call
// it.
func (s *surveys) trail(d deletion) *trail {
	d.key = ""
	if t := s.trails[d]; t != nil {
		return t
	}
	if s.trails == nil || len(s.trails) >= maxSurveyed {
		s.trails = map[deletion]*trail{}
	}
	t := &trail{}
	s.trails[d] = t
	return t
}

// prescanDeletion scans the deleted keys around d. It extends the preceding run if no object lies
// in between, and otherwise starts a new run.
func (h *Host) lookBehind(d deletion) {
	t := h.surveys.trail(d)
	t.looks++
	n, found := slices.BinarySearch(t.starts, d.key)
	if !found && n > 0 {
		if next, ok := h.follow(d, t, n-1); !ok || next == "" || next > d.key {
			return
		}
	}
	if !found {
		if len(t.starts) >= maxStarts { // a scan from the first run rediscovers the others
			t.starts = t.starts[:1]
			n = min(n, 1)
		}
		t.starts = slices.Insert(t.starts, n, strings.Clone(d.key))
	}
	h.follow(d, t, n)
}

// rescanAllRuns scans every run again once deletions have stopped, because the last deletions may
// not have been sampled. It does at most one scan per sampled deletion.
func (h *Host) lookAgain() {
	for d, t := range h.surveys.trails {
		for n := 0; n < min(len(t.starts), t.looks) && h.life.Err() == nil; n++ {
			h.follow(d, t, n)
		}
		t.looks = 0
	}
}

// scanRun scans from the start of run n to the next existing object, and merges the runs in
// between. ok is false if the read failed.
func (h *Host) follow(d deletion, t *trail, n int) (next string, ok bool) {
	if next, ok = h.objectBehind(d, t.starts[n]); !ok {
		return "", false
	}
	to := len(t.starts)
	if next != "" {
		to, _ = slices.BinarySearch(t.starts, next)
	}
	t.starts = slices.Delete(t.starts, n+1, max(n+1, to))
	return next, true
}

// nextObjectAfter returns the key of the first object after key, or "" if there is none. ok is
// false if the read failed.
func (h *Host) objectBehind(d deletion, key string) (next string, ok bool) {
	lead := h.leader(d.group)
	if lead == nil {
		return "", false
	}
	err := lead.l.view(lead.r, func(r fsm.Reader) error {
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
