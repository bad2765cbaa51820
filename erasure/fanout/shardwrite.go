package fanout

import (
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/node"
)

// shardWrite is the state of one shard of a write. It is guarded by putOp.mu.
type shardWrite struct {
	state        shardState
	pos          int      // number of stripes written
	next         id.Drive // drive to try next; zero means use a spare
	drive        id.Drive // drive that holds the shard or is writing it
	health       *driveHealth
	commitCalled bool    // Commit was called, so the shard may be durable on drive
	busy         *stripe // stripe whose block the drive is currently writing
	owned        block   // block that an abandoned write still uses and must free
	err          error   // most recent failure
}

type shardState uint8

const (
	shardWriting shardState = iota
	shardCommitted
	shardLost      // no drive accepted the shard
	shardAbandoned // the drive was too slow; the goroutine may still be blocked
)

// runShard writes shard i to its drive, falling back to spares on failure.
func (p *putOp) runShard(i int) {
	defer p.onShardExit(i)
	s := &p.shards[i]
	for {
		drive := p.nextDrive(s)
		if drive == nil {
			return
		}
		p.detectHardDisk(s, drive)
		err := p.writeToDrive(i, drive)
		if p.recordResult(i, drive, err) {
			return
		}
	}
}

// detectHardDisk extends the write's grace period if the drive that nextDrive chose for s is on a
// hard disk.
func (p *putOp) detectHardDisk(s *shardWrite, drive node.Drive) {
	if s.health.isRotational(drive) { // only this goroutine modifies s.health
		p.rotational.Store(true)
	}
}

func (p *putOp) onShardExit(i int) {
	p.mu.Lock()
	p.running--
	if s := &p.shards[i]; s.state == shardWriting {
		s.state = shardLost
	}
	p.notify()
	p.mu.Unlock()
	p.f.background.Done()
}

// nextDrive returns the next drive to try for s, or nil if none is left or the write has finished.
func (p *putOp) nextDrive(s *shardWrite) node.Drive {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.finished && s.state == shardWriting {
		want := s.next
		if s.next = (id.Drive{}); want.IsZero() {
			if len(p.spares) == 0 {
				p.markLost(s)
				return nil
			}
			want, p.spares = p.spares[0], p.spares[1:]
			p.f.stats.spared.Add(1)
		}
		health := p.f.health.forDrive(want)
		drive, ok := p.f.cfg.Drives.Drive(want)
		switch {
		case !ok:
			s.err = kind.New(kind.Unavailable, "drive %s is unreachable", want)
		case int(health.abandonedWrites.Load()) >= maxStuck:
			s.err = kind.New(kind.Unavailable, "drive %s is not responding", want)
		default:
			s.drive, s.health, s.pos, s.commitCalled = want, health, 0, false
			return traceDrive(trace.FromContext(p.ctx), want, drive)
		}
	}
	return nil
}

// markLost marks a shard as permanently failed.
func (p *putOp) markLost(s *shardWrite) {
	if s.state != shardWriting {
		return
	}
	s.state, s.drive = shardLost, id.Drive{}
	p.notify()
}

// writeToDrive writes all stripes of shard i to one drive and commits the shard.
func (p *putOp) writeToDrive(i int, drive node.Drive) error {
	w, err := drive.Create(p.ctx, p.layout.Spec(p.spec.Data, i))
	if err != nil {
		return err
	}
	for n := range p.numStripes {
		block, sum := p.borrowBlock(i, n)
		if block == nil {
			w.Abort()
			return errWriteFinished
		}
		err := w.WriteBlock(p.ctx, block, sum)
		if alive := p.returnBlock(i, err == nil); !alive || err != nil {
			w.Abort()
			return err
		}
	}
	if !p.beginCommit(i) {
		w.Abort()
		return errWriteFinished
	}
	if err := w.Commit(p.ctx); err != nil {
		w.Abort()
		return err
	}
	return nil
}

// errWriteFinished stops a shard goroutine after its write has finished. It is never returned to
// the caller.
var errWriteFinished = fmt.Errorf("fanout: write has already finished")

// borrowBlock waits until the given stripe is encoded, and returns the shard's block together with
// the block's checksum. It returns nil if the shard should no longer be written. It does not return
// the whole stripe, because the stripe may be reused as soon as the lock is released.
func (p *putOp) borrowBlock(shardIndex, stripeIndex int) (block []byte, sum uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.encoded <= stripeIndex && !p.finished && p.shards[shardIndex].state == shardWriting {
		p.writeCond.Wait()
	}
	if p.finished || p.shards[shardIndex].state != shardWriting {
		return nil, 0
	}
	st := p.findStripe(stripeIndex)
	p.shards[shardIndex].busy = st
	return st.slices[shardIndex], st.sums[shardIndex]
}

// returnBlock ends the use of a block obtained from borrowBlock. It returns false if the shard was
// abandoned or the write finished in the meantime.
func (p *putOp) returnBlock(i int, written bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.shards[i]
	s.busy = nil
	if s.owned != nil {
		p.f.putBudget.Release(int64(cap(*s.owned)))
		p.f.blocks.put(s.owned)
		s.owned = nil
	}
	if p.finished || s.state != shardWriting {
		return false
	}
	if !written {
		return true
	}
	s.pos++
	// Wake the goroutine running Put if a stripe has become free, or if only slow drives are
	// delaying the write.
	if p.minStripesWritten() == s.pos || p.isLagging() {
		p.notify()
	}
	return true
}

func (p *putOp) beginCommit(i int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.shards[i]
	s.commitCalled = !p.finished && s.state == shardWriting
	return s.commitCalled
}

// recordResult records the outcome of writing shard i to a drive. It returns false if the shard
// should be retried on another drive.
//
// An abandoned shard may still commit later. If the write has failed, the shard is deleted, because
// nothing will ever reference it. If the write succeeded, the shard is kept, because a repair may
// have rebuilt it on the same drive and added it to the record. If the repair chose another drive,
// the sweep deletes the shard as an orphan.
func (p *putOp) recordResult(i int, drive node.Drive, err error) bool {
	p.mu.Lock()
	s := &p.shards[i]
	if p.finished || s.state != shardWriting {
		if s.state == shardAbandoned {
			s.health.abandonedWrites.Add(-1)
		} else if s.state == shardWriting {
			// Mark the shard as lost before the deletion below, which can be slow. Otherwise
			// p.abandon could count this finished write as outstanding.
			s.state = shardLost
		}
		late := s.commitCalled
		if late && !p.failed { // if the write fails later, rollback deletes this shard too
			p.uncertain = append(p.uncertain, uncertainShard{drive: drive, shard: p.shardID(i)})
			late = false
		}
		p.mu.Unlock()
		if late {
			p.f.deleteUnusedShard(p.ctx, drive, p.shardID(i))
		}
		return true
	}
	defer p.mu.Unlock()
	if err == nil {
		s.state = shardCommitted
		p.notify()
		return true
	}
	s.err = fmt.Errorf("drive %s: %w", s.drive, err)
	p.f.cfg.Logger.Warn("shard write failed on a drive", "shard", p.shardID(i), "drive", s.drive, "error", err)
	if s.commitCalled {
		p.uncertain = append(p.uncertain, uncertainShard{drive: drive, shard: p.shardID(i)})
	}
	// A spare drive must receive every stripe, so retry only if the first stripe is still buffered.
	if s.pos == 0 || p.numStripes == 1 {
		s.pos, s.health = 0, nil
		return false
	}
	p.markLost(s)
	return true
}

// The methods below are called by the goroutine running Put, with putOp.mu held.

func (p *putOp) countShards(state shardState) int {
	n := 0
	for i := range p.shards {
		if p.shards[i].state == state {
			n++
		}
	}
	return n
}

// fatalError returns a non-nil error if the write can no longer succeed.
func (p *putOp) fatalError() error {
	if p.err != nil {
		return p.err
	}
	if live := p.countShards(shardWriting) + p.countShards(shardCommitted); live < p.quorum && !p.canKeepPartial(live) {
		return p.quorumError()
	}
	return nil
}

// minStripesWritten returns the number of stripes that every live shard has written.
func (p *putOp) minStripesWritten() int {
	tail := p.numStripes
	for i := range p.shards {
		if p.shards[i].state == shardWriting {
			tail = min(tail, p.shards[i].pos)
		}
	}
	return tail
}

// isLagging reports whether only slow drives are delaying the write. This is the case if a quorum
// of drives has written all encoded stripes, and both the encoder and the inspector are ahead of
// the slowest drive.
//
// It is not enough for a drive to be one stripe behind the others. Even a marginally slower drive
// falls that far behind, and it causes little delay.
func (p *putOp) isLagging() bool {
	if p.processedStripes() <= p.minStripesWritten() {
		return false
	}
	idle := 0
	for i := range p.shards {
		if s := &p.shards[i]; s.state == shardWriting && s.pos == p.encoded || s.state == shardCommitted {
			idle++
		}
	}
	return idle >= p.quorum
}

// abandon stops waiting for the live shards for which match returns true.
func (p *putOp) abandon(match func(*shardWrite) bool) {
	for i := range p.shards {
		s := &p.shards[i]
		if s.state != shardWriting || !match(s) {
			continue
		}
		s.state = shardAbandoned
		s.err = kind.New(kind.Timeout, "drive %s is too slow", s.drive)
		p.f.stats.abandoned.Add(1)
		if s.health != nil {
			s.health.abandonedWrites.Add(1)
		}
		p.f.cfg.Logger.Warn("abandoned a shard write because the drive is too slow", "shard", p.shardID(i), "drive", s.drive)
	}
	p.writeCond.Broadcast()
}

// reclaimStripe prepares a stripe for reuse. If a slow drive is still using one of its blocks,
// ownership of that block passes to the drive's shardWrite, and the stripe gets a new block.
func (p *putOp) reclaimStripe(st *stripe) {
	for i := range p.shards {
		s := &p.shards[i]
		if s.busy != st || s.owned != nil {
			continue
		}
		s.owned = st.bufs[i]
		p.f.putBudget.ForceAcquire(int64(cap(*s.owned)))
		st.bufs[i] = p.f.blocks.get(p.layout.BlockSize(0))
	}
}
