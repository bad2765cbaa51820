package repair

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// queue is what the worker knows of the repair queue of a group led here; Repairer.mu guards it. A pass over the queue may take
// days, so it is made in turns.
type queue struct {
	after  []byte    // the last data ID that the pass has looked at; nil between passes
	passes int       // that have ended
	kept   int64     // data IDs that the pass has left on the queue
	length int64     // after the last turn; an estimate during a pass
	busy   bool      // the last turn repaired much, and the next follows at once
	next   time.Time // no turn begins before

	// postponed are data IDs that could not be repaired for now: a drive is missing that may come back, or that has to be bought. They
	// are not looked at in each pass, for a look reads every shard; they are when the set of drives changes, and now and then.
	postponed map[string]delay
	// The overflow is what postponed has no room for: of this pass, and of the one before.
	overflow, overflowBefore overflow
	// givenUp and givenUpBefore count the given-up data IDs that this pass and the previous one retained.
	givenUp, givenUpBefore int64
}

type delay struct {
	since time.Time // from when it waits for a comparison; zero: it does not
	until time.Time
	last  time.Duration
	pass  int    // the last that met it
	mark  uint64 // under which it was looked at
	why   error  // errLost, errStuck, errAwaited, erasure.ErrContradiction or nil
}

type overflow struct {
	since time.Time // of data that waits for a comparison; zero: there is none
	lost  int64
	bytes int64 // read in this turn
}

const (
	firstDelay = 2 * time.Second
	maxDelay   = 5 * time.Minute
	// stuckDelay is for data that only lacks a drive. It ends with a new drive or a new report, but reports of 0.2.0 have no mark to tell them by.
	stuckDelay = 24 * time.Hour
	// maxPostponed bounds what is remembered of all groups together.
	maxPostponed = 100_000
)

// recall begins a look: when other drives take shards than before, nothing is put off any more. Data of groups that are
// led elsewhere now is forgotten: their leader may repair it.
func (r *Repairer) recall() {
	var now []id.Drive
	for _, d := range r.cfg.Drives.All() {
		if st := d.Status(); !st.ReadOnly && r.takes(st.ID) {
			now = append(now, st.ID)
		}
	}
	slices.SortFunc(now, compareDrives)
	led := r.led()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.queues, func(g uint32, _ *queue) bool { return !slices.Contains(led, g) })
	if slices.Equal(now, r.takers) {
		return
	}
	r.takers = now
	for _, q := range r.queues {
		q.next = time.Time{}
		for data, p := range q.postponed {
			p.until, p.last = time.Time{}, 0
			q.postponed[data] = p
		}
	}
}

// queueOf is the queue of a group. The caller has the lock.
func (r *Repairer) queueOf(group uint32) *queue {
	if r.queues[group] == nil {
		r.queues[group] = &queue{postponed: map[string]delay{}}
	}
	return r.queues[group]
}

func groupOf(d *metapb.DataRecord) uint32 {
	data, _ := id.FromBytes[id.Data](d.DataId) // records have no other keys
	return data.Group()
}

func (r *Repairer) full(q *queue) bool {
	return len(q.postponed) >= maxPostponed/int(r.cfg.Metadata.Groups())
}

// due reports whether a data ID on the queue is to be looked at now.
func (r *Repairer) due(d *metapb.DataRecord) bool {
	stuck := r.stuck(d) > 0
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queueOf(groupOf(d))
	p, known := q.postponed[string(d.DataId)]
	if !known { // without a mark it was queued by its write, for the shards that its record lacks
		return !stuck || d.Mark != 0 || !r.full(q)
	}
	p.pass = q.passes
	q.postponed[string(d.DataId)] = p
	if stuck && p.why == errStuck && p.mark == d.Mark && r.cfg.Now().Sub(p.until) < stuckDelay {
		return false
	}
	return !r.cfg.Now().Before(p.until) || p.why == erasure.ErrContradiction && p.mark != d.Mark // a mended shard is reported again, with a new mark
}

// stuck is how many shards of a data ID have no drive, or a lost one, if its record shows that enough others are left and that
// no drive can take one; else 0. Reading such data repairs nothing, unless another of its shards is bad.
func (r *Repairer) stuck(d *metapb.DataRecord) int {
	ref, err := upkeep.RefOf(d)
	if err != nil {
		return 0
	}
	lacking := r.lacking(ref)
	if missing, _ := r.destinations(ref, lacking); len(missing) > 0 || len(lacking) > ref.Layout.M {
		return 0
	}
	return len(lacking)
}

// waiting is how many data IDs were put off for a reason.
func (q *queue) waiting(why error) (n int64) {
	for _, one := range q.postponed {
		if one.why == why {
			n++
		}
	}
	return n
}

// putOff has a data ID wait, twice as long each time.
func (r *Repairer) putOff(d *metapb.DataRecord, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q, now := r.queueOf(groupOf(d)), r.cfg.Now()
	p, known := q.postponed[string(d.DataId)]
	if !known { // it may have been in the overflow
		p.since = q.overflowBefore.since
	}
	if p.since = cmp.Or(p.since, now); why != errAwaited {
		p.since = time.Time{}
	}
	if known || !r.full(q) {
		p.last = min(maxDelay, max(firstDelay, 2*p.last))
		p.until, p.pass, p.mark, p.why = now.Add(p.last), q.passes, d.Mark, why
		q.postponed[string(d.DataId)] = p
		return
	}
	q.overflow.since = cmp.Or(q.overflow.since, p.since)
	if why == errLost {
		q.overflow.lost++
	} else if ref, err := upkeep.RefOf(d); err == nil {
		q.overflow.bytes += ref.Layout.ShardLen() * int64(len(ref.Drives))
	}
}

// delayed is for how long a data ID has waited for a comparison.
func (r *Repairer) delayed(data id.Data) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queueOf(data.Group())
	since := q.overflowBefore.since
	if p, ok := q.postponed[string(data[:])]; ok {
		since = p.since
	}
	if since.IsZero() {
		return 0
	}
	return r.cfg.Now().Sub(since)
}

func (r *Repairer) forget(d *metapb.DataRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.queueOf(groupOf(d)).postponed, string(d.DataId))
}

// maxGivenUp is the number of given-up data IDs that the queue of a group retains, because every
// pass reads them. The rest is removed from the queue, and the next scrub queues it again.
const maxGivenUp = 4 * pageSize

// retainGivenUp reports whether given-up data stays on the queue. There it counts as lost, but not
// as waiting for repair, until its object is deleted or overwritten.
func (r *Repairer) retainGivenUp(d *metapb.DataRecord) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queueOf(groupOf(d))
	if q.givenUp >= maxGivenUp {
		return false
	}
	delete(q.postponed, string(d.DataId))
	q.givenUp++
	return true
}

// endPass forgets postponed data that the pass has not met: it was deleted.
func (q *queue) endPass() {
	maps.DeleteFunc(q.postponed, func(_ string, p delay) bool { return p.pass != q.passes })
	q.after, q.kept, q.passes = nil, 0, q.passes+1
	q.overflowBefore, q.overflow = q.overflow, overflow{}
	q.givenUpBefore, q.givenUp = q.givenUp, 0
}
