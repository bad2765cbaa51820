package fanout

import (
	"fmt"
	"time"

	"holdfast/internal/budget"
	"holdfast/internal/kind"
	"holdfast/node"
)

// span is a byte range [from, to) within a block.
type span struct{ from, to int }

func (s span) empty() bool            { return s.from >= s.to }
func (s span) covers(other span) bool { return s.from <= other.from && other.to <= s.to }
func (s span) union(other span) span {
	if s.empty() {
		return other
	}
	return span{min(s.from, other.from), max(s.to, other.to)}
}

// stripeFetch is the state of reading one stripe. It fetches either specific spans of the data
// blocks, or a number of whole blocks from any shards. It is guarded by getOp.mu.
type stripeFetch struct {
	g    *getOp
	n    int                  // stripe number
	size int                  // block size
	want [node.MaxShards]span // wanted span of each data block; empty if none
	// decodeSpan is the smallest span that covers all wanted spans. To decode, this span must be
	// read from K blocks.
	decodeSpan  span
	quota       int // if nonzero, the number of shards from which to read decodeSpan
	reads       []*blockRead
	readsBuf    [8]*blockRead // backing array for reads
	unusedGrant int64         // bytes reserved for this stripe that have not been allocated yet
	err         error
	out         [node.MaxShards][]byte // result: the wanted bytes of each data block
	decoded     [node.MaxShards]lease  // buffers of the decoded blocks
}

// blockRead is a single ReadBlock call.
type blockRead struct {
	g        *getOp
	st       *stripeFetch // must not be accessed once detached is set
	n        int          // stripe number
	shard    int
	span     span
	buf      lease
	began    time.Time
	latency  time.Duration // set when the drive responds; 0 for a cache hit
	state    readState
	slow     bool // the read is late or only measures latency, so the fetch does not wait for it
	detached bool // the stripe was released, so the goroutine must free the buffer
}

type readState uint8

const (
	readPending readState = iota
	readArrived
	readFailed
)

func (r *blockRead) bytes() []byte { return (*r.buf.block)[:r.span.to-r.span.from] }

// startRead reads a span of a shard's block in a new goroutine.
func (st *stripeFetch) startRead(shard int, sp span) *blockRead {
	r := &blockRead{g: st.g, st: st, n: st.n, shard: shard, span: sp, buf: st.allocBuffer(sp.to - sp.from), began: time.Now()}
	st.reads = append(st.reads, r)
	st.g.f.background.Add(1)
	go r.run()
	return r
}

// allocBuffer allocates a block from the memory reserved for the stripe. Hedged reads and decoding
// can need up to M more blocks than were reserved. These extra blocks count against the memory
// budget, but allocBuffer does not wait for them.
func (st *stripeFetch) allocBuffer(size int) lease {
	b := lease{block: st.g.f.blocks.get(size)}
	if st.unusedGrant -= b.size(); st.unusedGrant < 0 {
		b.charge(st.g.budget)
	}
	return b
}

// lease holds a block buffer. If the buffer was allocated beyond its stripe's reservation, the
// lease also records which memory budget it counts against.
type lease struct {
	block   block // nil if the lease is empty
	charged *budget.Budget
}

func (l *lease) size() int64 { return int64(cap(*l.block)) }

func (l *lease) charge(account *budget.Budget) {
	if l.charged == nil {
		l.charged = account
		account.ForceAcquire(l.size())
	}
}

func (l *lease) free(g *getOp) {
	if l.charged != nil {
		l.charged.Release(l.size())
	}
	g.f.blocks.put(l.block)
	*l = lease{}
}

func (r *blockRead) run() {
	g := r.g
	defer g.f.background.Done()
	s := &g.shards[r.shard]
	fromDrive, err := r.fetch(s)
	took, canceled := time.Since(r.began), err != nil && g.ctx.Err() != nil
	g.mu.Lock()
	if fromDrive && (err == nil || canceled && r.slow) { // a read that was canceled early is not a valid sample
		if !node.IsBackground(g.ctx) { // background reads include the time that they yield to clients
			s.health.recordLatency(took)
		}
	}
	report := false
	if r.state = readArrived; fromDrive {
		r.latency = took
	}
	if err != nil {
		r.state = readFailed
		report = !canceled && s.recordError(err)
	}
	if r.detached {
		s.health.lateReads.Add(-1)
		r.buf.free(g)
	} else {
		r.st.issueReads()
		if r.st.ready() {
			g.notify()
		}
	}
	g.mu.Unlock()
	if report {
		g.reportDamage(r.shard, err)
	}
}

// fetch reads the span from the cache or, on a miss, from the drive.
func (r *blockRead) fetch(s *shardSource) (fromDrive bool, err error) {
	dst := r.bytes()
	if s.cached && r.g.f.cfg.Cache.Read(r.g.ref.Drives[r.shard], s.spec.Shard, r.n, r.span.from, dst) {
		return false, nil
	}
	_, err = s.drive.ReadBlock(r.g.ctx, s.spec, r.n, r.span.from, dst)
	if err == nil {
		s.health.recordProgress()
	}
	if s.cached && err == nil && r.coversBlock(s) {
		r.g.f.cfg.Cache.Offer(r.g.ref.Drives[r.shard], s.spec.Shard, r.n, dst)
	}
	return true, err
}

// coversBlock reports whether the read covers the whole block, ignoring padding.
func (r *blockRead) coversBlock(s *shardSource) bool {
	size := s.spec.BlockSize(r.n)
	if l := &r.g.layout; r.shard < l.K {
		_, size = l.Span(r.n, r.shard, 0, l.Length)
	}
	return r.span.from == 0 && r.span.to >= size
}

// start issues the initial reads.
func (st *stripeFetch) start() {
	st.unusedGrant = st.g.stripeBytes
	direct := st.quota == 0
	for i := range st.want {
		if !st.want[i].empty() {
			st.decodeSpan = st.decodeSpan.union(st.want[i])
			direct = direct && st.g.shards[i].isPreferred()
		}
	}
	for i := range st.want {
		if st.want[i].empty() || !st.g.shards[i].isPreferred() {
			continue
		}
		if direct {
			st.startRead(i, st.want[i])
		} else {
			st.startRead(i, st.decodeSpan) // decoding needs the same span of every block
		}
	}
	for i := range st.g.shards {
		if s := &st.g.shards[i]; s.probe && !st.want[i].empty() {
			s.probe = false
			st.startRead(i, st.decodeSpan).slow = true
		}
	}
	st.issueReads()
}

// ready reports whether the fetch has finished. It has finished if the wanted spans have arrived,
// if they can be decoded, or if the fetch has failed.
func (st *stripeFetch) ready() bool {
	if st.err != nil {
		return true
	}
	if st.quota == 0 && st.allWantedSpansArrived() {
		return true
	}
	return st.countShards(readArrived) >= max(st.quota, st.g.layout.K)
}

// allWantedSpansArrived reports whether every wanted span has been read directly, so that no
// decoding is needed.
func (st *stripeFetch) allWantedSpansArrived() bool {
	for i := range st.want {
		if !st.want[i].empty() && st.findRead(i, st.want[i], readArrived) == nil {
			return false
		}
	}
	return true
}

// findRead returns a read of the shard that is in the given state and covers the span sp. It
// returns nil if there is no such read.
func (st *stripeFetch) findRead(shard int, sp span, state readState) *blockRead {
	for _, r := range st.reads {
		if r.shard == shard && r.state == state && r.span.covers(sp) {
			return r
		}
	}
	return nil
}

// countShards returns the number of shards that have a read of st.decodeSpan in the given state.
// Slow reads do not count as pending.
func (st *stripeFetch) countShards(state readState) int {
	n := 0
	for i := range st.g.shards {
		if r := st.findRead(i, st.decodeSpan, state); r != nil && !(state == readPending && r.slow) {
			n++
		}
	}
	return n
}

// allWantedSpansInFlight reports whether every wanted span either has arrived or has a pending read
// that is not slow. If so, no further reads are needed.
func (st *stripeFetch) allWantedSpansInFlight() bool {
	if st.quota > 0 {
		return false
	}
	for i := range st.want {
		if st.want[i].empty() || st.findRead(i, st.want[i], readArrived) != nil {
			continue
		}
		if r := st.findRead(i, st.want[i], readPending); r == nil || r.slow {
			return false
		}
	}
	return true
}

// issueReads starts more reads if the reads in flight cannot complete the stripe. It fails the
// fetch if no shards are left to try.
func (st *stripeFetch) issueReads() {
	if st.err != nil || st.ready() || st.allWantedSpansInFlight() {
		return
	}
	goal := max(st.quota, st.g.layout.K)
	for st.countShards(readArrived)+st.countShards(readPending) < goal {
		shard := st.nextCandidate()
		if shard < 0 {
			break
		}
		st.startRead(shard, st.decodeSpan)
	}
	for _, r := range st.reads {
		if r.state == readPending {
			return
		}
	}
	switch have := st.countShards(readArrived); {
	case have >= goal:
	case have >= st.g.layout.K:
		st.quota = min(st.quota, have) // an extra block was requested, but none is available
	default:
		st.err = st.g.tooFewBlocksError(st.n, have)
	}
}

// nextCandidate returns the best-ranked shard from which st.decodeSpan has not been requested yet.
// It returns -1 if there is none.
func (st *stripeFetch) nextCandidate() int {
	best, bestRank := -1, rankNever
	for i := range st.g.shards {
		if st.alreadyTried(i) {
			continue
		}
		rank := st.g.shards[i].rank()
		if st.hasLateRead(i) && rank < rankNever {
			rank = rankSuspect // use only as a last resort
		}
		if rank < bestRank {
			best, bestRank = i, rank
		}
	}
	return best
}

// hasLateRead reports whether the shard already has a late read, in which case another read would
// probably be late too.
func (st *stripeFetch) hasLateRead(shard int) bool {
	for _, r := range st.reads {
		if r.shard == shard && r.state == readPending && r.slow {
			return true
		}
	}
	return false
}

func (st *stripeFetch) alreadyTried(shard int) bool {
	for _, r := range st.reads {
		if r.shard == shard && (r.state == readFailed || r.span.covers(st.decodeSpan)) {
			return true
		}
	}
	return false
}

// assemble stores the wanted spans of a ready stripe in st.out, decoding them if necessary. The
// caller must not hold getOp.mu. Decoding without the lock is safe because pending reads use other
// buffers.
func (st *stripeFetch) assemble() error {
	g := st.g
	g.mu.Lock()
	if st.err != nil {
		g.mu.Unlock()
		return st.err
	}
	var blocks [node.MaxShards][]byte
	var missing [node.MaxShards]bool
	decode := st.quota > 0
	for i := range g.shards {
		if r := st.findRead(i, st.decodeSpan, readArrived); r != nil {
			blocks[i] = r.bytes()
		}
		if st.want[i].empty() {
			continue
		}
		if r := st.findRead(i, st.want[i], readArrived); r != nil {
			st.out[i] = r.bytes()[st.want[i].from-r.span.from : st.want[i].to-r.span.from]
			continue
		}
		missing[i], decode = true, true
		if st.findRead(i, st.want[i], readPending) != nil {
			g.f.stats.hedgeWon.Add(1)
		}
	}
	g.mu.Unlock()
	if !decode || st.quota > 0 {
		return nil
	}
	g.f.stats.decoded.Add(1)
	return st.decode(blocks[:len(g.shards)], missing[:len(g.shards)])
}

// decode reconstructs the byte range st.decodeSpan of each missing data block.
func (st *stripeFetch) decode(blocks [][]byte, missing []bool) error {
	g := st.g
	size := st.decodeSpan.to - st.decodeSpan.from
	for i := range missing {
		if missing[i] {
			st.decoded[i] = st.allocBuffer(size)
			blocks[i] = *st.decoded[i].block
		}
	}
	if err := g.codec.Reconstruct(blocks, missing); err != nil {
		return kind.Wrap(kind.Corrupt, err, "fanout: decode stripe %d of %s", st.n, g.ref.Data)
	}
	for i := range missing {
		if missing[i] {
			st.out[i] = blocks[i][st.want[i].from-st.decodeSpan.from : st.want[i].to-st.decodeSpan.from]
		}
	}
	return nil
}

// release frees the buffers of the stripe. Pending reads free their buffers when they complete.
func (st *stripeFetch) release() {
	st.g.mu.Lock()
	st.releaseExcept(-1)
	st.g.mu.Unlock()
}

// releaseExcept frees all buffers except the one that backs out[keep].
func (st *stripeFetch) releaseExcept(keep int) {
	g := st.g
	reads := st.reads
	st.reads = reads[:0]
	for _, r := range reads {
		switch {
		case r.state == readPending:
			r.detached = true
			g.shards[r.shard].health.lateReads.Add(1)
			r.buf.charge(g.budget) // charge the buffer separately, because the next stripe reuses the reservation
		case r.shard == keep && r.state == readArrived && st.decoded[keep].block == nil:
			st.reads = append(st.reads, r)
		default:
			r.buf.free(g)
		}
	}
	for i := range st.decoded {
		if i != keep && st.decoded[i].block != nil {
			st.decoded[i].free(g)
		}
	}
}

func (g *getOp) reportDamage(shard int, err error) {
	s := &g.shards[shard]
	g.f.stats.damaged.Add(1)
	g.f.cfg.Logger.Warn("shard is corrupt or missing", "shard", s.spec.Shard, "drive", g.ref.Drives[shard], "error", err)
	g.f.cfg.OnDamage(s.spec.Shard, g.ref.Drives[shard], fmt.Errorf("drive %s: %w", g.ref.Drives[shard], err))
}
