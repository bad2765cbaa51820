package repair

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// A scrub has two phases, so that a hard disk does not have to seek for each shard. First, every
// drive verifies its shards from front to back and stores their digests (see node.Scrubber). Then
// the scrub walks the data records and compares the digests of their shards.
//
// Digests can only confirm that data is intact. If a digest is missing or inconsistent, scrubData
// reads the shards of that data ID and determines which of them are corrupt.

const (
	// maxRemotePasses limits the number of passes on remote drives that a scrub runs concurrently.
	// The nodes that own the drives also advance these passes once their own scrubs start.
	maxRemotePasses = 64
	// passReusePercent is the maximum age of a pass that a periodic scrub may reuse, as a
	// percentage of the scrub interval. Nodes scrub at different times, but share one pass per
	// interval.
	passReusePercent = 90
	// passTimeout is the timeout for one step of a pass. A step can include a shard of 5 GiB, which
	// takes minutes to read while the drive yields to clients.
	passTimeout = 10 * time.Minute
	// digestTimeout is the timeout for fetching the digests for one page of records from a drive.
	digestTimeout = time.Minute
	// maxStepAttempts is the number of consecutive failures after which a pass is abandoned.
	maxStepAttempts = 3
	// digestCostBytes is the number of bytes counted against the scrub's rate limit for each digest
	// that is fetched.
	digestCostBytes = 1 << 10
	// passProgressShare is the part of a scrub's reported progress that the passes account for.
	passProgressShare = 0.9
)

// drivePass is the outcome of a drive's pass.
type drivePass struct {
	number  uint64 // 0 if the pass did not complete
	offline bool   // the pass did not complete because the drive was unreachable
}

// runPasses ensures that every drive has completed a sufficiently recent pass. It returns nil if
// passes cannot be used. A deep scrub does not use passes. It compares the shards using new random
// weights instead, which also detects the rare corruption that a digest misses.
func (r *scrubber) runPasses(ctx context.Context, pos *scrubPosition, reportProgress func(part float64)) map[id.Drive]drivePass {
	view := r.driveSet().View
	if pos.Deep || view.Level < release.DrivePasses {
		return nil
	}
	var local, remote []id.Drive
	for i := range view.Drives {
		switch d := &view.Drives[i]; {
		case r.isLost(d.ID) || d.Metadata:
		case d.Local:
			local = append(local, d.ID)
		default:
			remote = append(remote, d.ID)
		}
	}
	var (
		drives   = slices.Concat(local, remote)
		tasks    errgroup.Group
		mu       sync.Mutex
		passes   = map[id.Drive]drivePass{}
		progress float64
	)
	tasks.SetLimit(len(local) + maxRemotePasses)
	for _, d := range drives {
		tasks.Go(func() error {
			reported := 0.0
			number := r.runPass(ctx, d, pos, func(fraction float64) {
				mu.Lock()
				defer mu.Unlock()
				if fraction > reported {
					progress, reported = progress+(fraction-reported)/float64(len(drives)), fraction
					reportProgress(progress)
				}
			})
			mu.Lock()
			defer mu.Unlock()
			if offline := number == 0 && !r.reachable(d); offline || number != 0 {
				passes[d] = drivePass{number: number, offline: offline}
			}
			return nil
		})
	}
	_ = tasks.Wait()
	for _, p := range passes {
		if p.number != 0 {
			return passes
		}
	}
	return nil
}

// runPass advances the pass of one drive until it is complete, and returns its number. It returns 0
// if the drive cannot complete a pass.
func (r *scrubber) runPass(ctx context.Context, d id.Drive, pos *scrubPosition, reportProgress func(fraction float64)) uint64 {
	var number uint64
	var pause time.Duration
	for failures := 0; ; {
		canceled := jobs.Pace(ctx, pause) != nil
		drive, ok := r.drive(d)
		if !ok || !r.reachable(d) || canceled {
			return 0
		}
		req := node.ScrubRequest{Pass: number, MaxAge: r.maxPassAge(pos), Finish: pos.Requested.IsZero(), BytesPerSecond: r.driveScrubRate()}
		var step node.ScrubStep
		err := r.hung.Call(ctx, d, passTimeout, func(ctx context.Context) (err error) {
			step, err = drive.ScrubStep(ctx, req)
			return err
		})
		if err != nil {
			if failures++; failures == maxStepAttempts {
				r.cfg.Logger.Info("cannot scrub a drive sequentially; checking its shards one by one", "drive", d, "error", err)
				return 0
			}
			pause = time.Second
			continue
		}
		failures, number = 0, step.Pass
		reportProgress(step.Fraction)
		// In a periodic scrub, report corrupt shards now, because their groups may not be scrubbed
		// for weeks. A requested scrub checks the groups right after the passes, and counts the
		// damage at that point.
		if pos.Requested.IsZero() {
			for _, s := range step.Corrupt {
				r.updateStats(func(st *Stats) { st.Damaged++ })
				r.repairer.ReportDamage(s, d, errBadShard)
			}
		}
		if step.Complete {
			return number
		}
		pause = min(step.Wait, pollInterval) // the rate may be raised meanwhile
	}
}

func (r *scrubber) drive(d id.Drive) (node.Scrubber, bool) {
	drive, _ := r.cfg.Drives.Drive(d)
	s, ok := drive.(node.Scrubber)
	return s, ok
}

// maxPassAge returns the age of the oldest pass that a scrub may rely on. A requested scrub must
// find all damage that existed at the time of the request.
func (r *scrubber) maxPassAge(pos *scrubPosition) time.Duration {
	age := r.scrubPeriod() / 100 * passReusePercent
	if !pos.Requested.IsZero() {
		age = min(age, r.cfg.Now().Sub(pos.Requested))
	}
	return age
}

// digestSet holds the digests for one page of data records.
type digestSet struct {
	passes  map[id.Drive]drivePass
	digests map[node.Shard]node.ShardDigest
}

// fetchDigests queries each drive once for the digests of its shards in a page of records. It omits
// the drives that do not respond.
func (r *scrubber) fetchDigests(ctx context.Context, passes map[id.Drive]drivePass, page []*metapb.DataRecord) digestSet {
	byDrive := map[id.Drive][]node.Shard{}
	for _, rec := range page {
		ref, _ := shardmove.RefFromRecord(rec) // scrubData reports invalid records
		for i, d := range ref.Drives {
			if passes[d].number != 0 && !r.isLost(d) {
				byDrive[d] = append(byDrive[d], ref.Layout.Shard(ref.Data, i))
			}
		}
	}
	set := digestSet{passes: passes, digests: map[node.Shard]node.ShardDigest{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for name, shards := range byDrive {
		drive, ok := r.drive(name)
		if !ok {
			continue
		}
		wg.Go(func() {
			var found []node.ShardDigest
			err := r.hung.Call(ctx, name, digestTimeout, func(ctx context.Context) (err error) {
				found, err = drive.Digests(ctx, passes[name].number, shards)
				return err
			})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for i, s := range shards {
				set.digests[s] = found[i]
			}
		})
	}
	wg.Wait()
	if n := len(set.digests); n > 0 {
		r.throttleScrub(ctx, float64(n*digestCostBytes))
	}
	return set
}

// confirmByDigests reports whether the digests prove that none of a record's shards needs to be
// read again. If so, it adds the shards to the stats. Shards on offline drives count as unread.
// Shards that were written after their drive's pass started are left to the next scrub.
func (r *scrubber) confirmByDigests(set digestSet, rec *metapb.DataRecord) bool {
	ref, err := shardmove.RefFromRecord(rec)
	if err != nil || set.passes == nil {
		return false
	}
	sketches := fanout.NewSketches(ref, false)
	var verified, unread int64
	for i, d := range ref.Drives {
		want := ref.Layout.Spec(ref.Data, i)
		switch got, fetched := set.digests[want.Shard]; {
		case d.IsZero() || r.isLost(d):
			return false
		case set.passes[d].offline || !fetched && !r.reachable(d):
			unread++
		case got.Spec != want || got.State == node.DigestMissing:
			return false
		case got.State == node.DigestVerified:
			sketches[i] = sketch.FromDigest(got.Digest)
			verified++
		}
	}
	if corrupt, err := r.cfg.Shards.Compare(ref, sketches); err != nil || len(corrupt) > 0 {
		return false
	}
	r.updateStats(func(s *Stats) { s.Verified, s.Unread = s.Verified+verified, s.Unread+unread })
	return true
}
