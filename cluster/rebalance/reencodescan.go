package rebalance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

const (
	// reencodeWindow limits the combined stripe size of all concurrent attempts. Each attempt
	// buffers up to two stripes of each generation. maxReencodings limits the number of concurrent
	// attempts. Concurrency helps with small objects, because concurrent commits share a disk sync.
	reencodeWindow = 16 << 20
	maxReencodings = 32
	// maxStandbyLag is the standby lag above which re-encoding pauses in a group. Old shards are
	// kept until a standby has the new layout, so without a pause they would fill the drives.
	maxStandbyLag = time.Minute
)

var (
	errDataChanged = errors.New("rebalance: re-encoding was superseded, or the data was deleted")
	errScanDone    = errors.New("rebalance: scan is complete")
)

// reencodeResult counts the data IDs that a scan has processed.
type reencodeResult struct {
	done, waiting, failed int64
	lastError             error
}

// reencodeScan re-encodes the pending data of one group. Its memory is limited to one page of
// records and the attempts in progress.
type reencodeScan struct {
	r      *Rebalancer
	group  uint32
	policy erasure.Policy
	window *semaphore.Weighted
	tasks  sync.WaitGroup

	batch      []reencoding // attempts that have no generation yet
	batchBytes int64

	mu     sync.Mutex
	result reencodeResult
}

// reencodeGroup scans a group and re-encodes the data that usage reports as pending. The scan
// starts at the lowest pending data ID, and stops once it has found the reported amount of data.
// Data that was written during a short outage therefore requires only a short scan.
func (r *Rebalancer) reencodeGroup(ctx context.Context, group uint32, policy erasure.Policy, usage shardmove.SchemeUsage) (reencodeResult, error) {
	var first []byte
	var left int64
	for _, c := range usage.Classes {
		if shardmove.IsPending(c, policy) {
			if left += int64(c.Count); first == nil || bytes.Compare(c.FirstDataId, first) < 0 {
				first = c.FirstDataId
			}
		}
	}
	s := &reencodeScan{r: r, group: group, policy: policy, window: semaphore.NewWeighted(reencodeWindow)}
	start := first[:min(len(first), id.Size-1)] // a prefix sorts before the ID
	scan := shardmove.NewDataScan(id.Drive{}).StartingAfter(start)
	err := shardmove.EachPage(ctx, r.cfg.Metadata, group, scan, func(page []*metapb.DataRecord) error {
		pending, err := s.processPage(ctx, page)
		if left -= pending; err == nil && left <= 0 {
			return errScanDone
		} else if err != nil {
			return err
		}
		return wait.Sleep(ctx, time.Duration(len(page))*time.Second/time.Duration(r.cfg.recordsPerSecond))
	})
	s.tasks.Wait()
	if errors.Is(err, errScanDone) {
		err = nil
	}
	if err == nil {
		err = s.checkInterrupted()
	}
	return s.result, err
}

// checkInterrupted returns an error if the scan and its attempts must stop.
func (s *reencodeScan) checkInterrupted() error {
	switch {
	case !s.r.leads(s.group):
		return errNotLeader
	case s.r.paused() || s.r.policy() != s.policy:
		return errLayoutChanged
	}
	return nil
}

// processPage starts an attempt for each pending record whose drives are available, and returns the
// number of pending records.
func (s *reencodeScan) processPage(ctx context.Context, page []*metapb.DataRecord) (pending int64, err error) {
	drives := s.r.driveSets.Current()
	p := newPlanner(drives, s.r.acceptsShardsFunc(drives))
	lagging := s.r.cfg.StandbyLag(s.group) > maxStandbyLag
	lastRollback := sync.OnceValues(func() (time.Time, error) { return cluster.LastRollback(ctx, s.r.cfg.Metadata) })
	for _, rec := range page {
		ref, err := shardmove.RefFromRecord(rec)
		if err != nil || s.policy.Accepts(ref.Layout.Scheme, ref.Layout.Length) {
			continue // the survey reports corrupt records
		}
		pending++
		job, ok := p.planReencoding(ref, s.policy.SchemeFor(ref.Layout.Length))
		// After a rollback, the data may already have been re-encoded. Repair adopts those shards,
		// which is slow once a later generation has been reserved.
		if at, _ := lastRollback(); ok && !at.IsZero() {
			_, err := s.r.coordinator().Stat(ctx, ref.Drives[0], ref.Layout.Shard(ref.Data, 0))
			ok = !kind.Is(err, kind.NotFound)
		}
		if !ok || lagging {
			s.mu.Lock()
			s.result.waiting++
			s.mu.Unlock()
			continue
		}
		s.batch, s.batchBytes = append(s.batch, job), s.batchBytes+ref.Layout.Length
		if len(s.batch) == maxReencodings || s.batchBytes >= reencodeWindow {
			if err := s.startBatch(ctx); err != nil {
				return pending, err
			}
		}
	}
	return pending, s.startBatch(ctx)
}

// startBatch reserves generations for the batch with one command, and starts its attempts.
func (s *reencodeScan) startBatch(ctx context.Context) error {
	batch := s.batch
	s.batch, s.batchBytes = nil, 0
	if err := s.checkInterrupted(); err != nil || len(batch) == 0 {
		return err
	}
	ids := make([][]byte, len(batch))
	for i := range batch {
		ids[i] = batch[i].from.Data[:]
	}
	generations, err := s.r.coordinator().ReserveGenerations(ctx, s.group, ids)
	if err != nil {
		return err
	}
	for i, job := range batch {
		if generations[i] == 0 {
			continue
		}
		job.to.Layout.Generation = uint16(generations[i])
		weight := s.weight(&job)
		if err := s.window.Acquire(ctx, weight); err != nil {
			return err
		}
		s.tasks.Go(func() {
			defer s.window.Release(weight)
			if err := s.r.reencode(ctx, job, s.checkInterrupted); err == nil || ctx.Err() == nil {
				s.recordOutcome(&job, err)
			}
		})
	}
	return nil
}

// weight returns the share of reencodeWindow that an attempt occupies. Under a low rate limit, the
// weight is scaled up so that the window holds only one second of work. Otherwise shard moves could
// time out while waiting for the rate limiter.
func (s *reencodeScan) weight(job *reencoding) int64 {
	from, to := job.from.Layout, job.to.Layout
	stripe := int64(max(from.BlockSize(0)*from.Shards(), to.BlockSize(0)*to.Shards()))
	stripe = stripe * reencodeWindow / min(reencodeWindow, s.r.rateLimit())
	return min(reencodeWindow, max(stripe, reencodeWindow/maxReencodings))
}

// recordOutcome counts the outcome of an attempt. It logs only the first failure of a scan as a
// warning, because one bad drive can make most attempts fail.
func (s *reencodeScan) recordOutcome(job *reencoding, err error) {
	if errors.Is(err, errDataChanged) || errors.Is(err, errLayoutChanged) || errors.Is(err, errNotLeader) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.result.done++
		s.r.recordReencoded(job.targetBytes())
		return
	}
	log := s.r.cfg.Logger.Debug
	if s.result.failed == 0 {
		log = s.r.cfg.Logger.Warn
	}
	log("cannot re-encode data; will retry", "data", job.from.Data, "scheme", job.to.Layout.Scheme.String(), "error", err)
	s.result.failed, s.result.lastError = s.result.failed+1, fmt.Errorf("data %s: %w", job.from.Data, err)
}

func (r *Rebalancer) recordReencoded(newBytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Reencode.Count++
	r.progress.Reencode.Bytes += newBytes
}
