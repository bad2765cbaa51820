package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/jobs"
	"holdfast/exchange/miniodisk"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/object"
)

const (
	// A purge checks a batch of keys, records their names, and then deletes their files. The batch's
	// data must fit on the drives twice, and its names must fit in a document even if JSON escapes
	// every byte.
	maxBatchKeys, maxBatchBytes, maxBatchNameBytes = 256, 32 << 20, 12 << 10
	// maxIdleRounds is the number of rounds without a deletion after which a purge ends, although
	// the remaining keys failed for reasons that may be temporary.
	maxIdleRounds = 3
)

// Purge is the state of the deletion of MinIO's files. A purge consists of rounds over all buckets,
// because a key that does not fit, or whose shards are being repaired, may succeed later.
type Purge struct {
	Requested  time.Time `json:"requested"`
	Round      int       `json:"round"`
	IdleRounds int       `json:"idle_rounds,omitempty"`
	BackedUp   bool      `json:"backed_up,omitempty"` // the metadata was backed up before the first deletion
	// MissingDrives is the number of MinIO's drives that were missing at the request. Their files
	// are not deleted.
	MissingDrives int       `json:"missing_drives,omitempty"`
	Ended         time.Time `json:"ended,omitzero"`
	Canceled      bool      `json:"canceled,omitempty"`
}

// BucketPurge holds the progress of a purge in one bucket. Keys, Bytes and Digest cover all rounds.
type BucketPurge struct {
	Keys   int64  `json:"keys"` // keys whose files were deleted
	Bytes  int64  `json:"bytes"`
	Digest uint64 `json:"digest,string"` // see keyHistory.digest
	// Deleting lists the keys that were checked, and whose files may be partly deleted.
	Deleting []CheckedKey `json:"deleting,omitempty"`
	// Growth is the number of bytes converted less the number deleted, for the request at Requested.
	Growth    int64     `json:"growth,omitempty"`
	Requested time.Time `json:"requested"`

	Round      int       `json:"round"`
	After      string    `json:"after,omitempty"` // all keys up to and including this one were checked
	Progressed bool      `json:"progressed,omitempty"`
	Kept       int64     `json:"kept"`               // keys that did not pass the check
	Retry      bool      `json:"retry,omitempty"`    // some of them may pass later
	Failures   []Failure `json:"failures,omitempty"` // a sample of them
	Stale      int64     `json:"stale,omitempty"`    // keys that were deleted, but not on every drive
	Ended      time.Time `json:"ended,omitzero"`
}

// CheckedKey is a key whose files may be deleted.
type CheckedKey struct {
	Key    string `json:"key"`
	Bytes  int64  `json:"bytes"`
	Digest uint64 `json:"digest,string"`
}

// growthSince returns Growth if it belongs to the given purge.
func (p *BucketPurge) growthSince(purge *Purge) int64 {
	if p == nil || !p.Requested.Equal(purge.Requested) {
		return 0
	}
	return p.Growth
}

func (p *BucketPurge) isComplete() bool { return p != nil && !p.Ended.IsZero() && p.Kept+p.Stale == 0 }

func (j *Job) isPurging() bool {
	return j.Takeover != nil && j.Takeover.Purge != nil && j.Takeover.Purge.Ended.IsZero()
}

// Purge starts to delete the files of a MinIO that was taken over. MinIO can no longer start on the
// drives afterward. If a purge is running, it accepts the drives that are missing now.
func (i *Importer) Purge(ctx context.Context, source string) (*Job, error) {
	defer wait.Signal(i.wake)
	return i.modifyJob(ctx, source, func(j *Job) error {
		if j.Takeover == nil || j.State != Switched {
			return invalidArgument("Only MinIO's files on this cluster's own drives can be purged, and only after they have been scanned.")
		}
		from, err := i.connect(ctx, source)
		if err != nil {
			return err
		}
		if j.Takeover.hasRunSince(from.drives.volume.Marks(ctx)) {
			return j.Takeover.minioRanError()
		}
		if !j.isPurging() {
			j.Takeover.Purge = &Purge{Requested: time.Now().UTC(), Round: cmp.Or(j.Takeover.Purge, &Purge{}).Round + 1}
		}
		j.Takeover.Purge.MissingDrives = from.drives.volume.Missing()
		return nil
	})
}

// purge runs or resumes one round.
func (r *jobRunner) purge(ctx context.Context) error {
	job, err := r.i.loadJob(ctx, TakeoverSource)
	if err != nil || !job.isPurging() {
		return err
	}
	if err := r.beginPurge(ctx, job); err != nil {
		return err
	}
	states, err := r.i.loadBucketStates(ctx, job.Source)
	if err != nil {
		return err
	}
	var retry, progressed bool
	var growth int64
	for _, s := range states {
		growth += s.Purge.growthSince(job.Takeover.Purge)
	}
	for _, name := range job.Buckets {
		state := cmp.Or(states[name], &BucketState{Source: job.Source, Bucket: name})
		growth -= state.Purge.growthSince(job.Takeover.Purge)
		if failed := r.purgeBucket(ctx, job, state, growth); failed != nil {
			err = cmp.Or(err, fmt.Errorf("bucket %s: %w", name, failed))
		}
		growth += state.Purge.Growth
		retry, progressed = retry || state.Purge.Retry, progressed || state.Purge.Progressed
	}
	if err != nil {
		return err
	}
	idle := job.Takeover.Purge.IdleRounds + 1
	if progressed {
		idle = 0
	}
	if retry && idle < maxIdleRounds {
		jobs.RunAgainIn(ctx, time.Duration(1+idle)*r.i.cfg.PassInterval/maxIdleRounds)
		return r.updatePurge(ctx, job, func(p *Purge) { p.Round, p.IdleRounds = p.Round+1, idle })
	}
	if err := r.i.cfg.Takeover.BackUpMetadata(ctx); err != nil {
		return fmt.Errorf("back up the metadata: %w", err)
	}
	return r.updatePurge(ctx, job, func(p *Purge) { p.Ended = time.Now().UTC() })
}

// updatePurge modifies the stored purge, unless it has moved past the round in job.
func (r *jobRunner) updatePurge(ctx context.Context, job *Job, modify func(*Purge)) error {
	_, err := r.i.modifyJob(ctx, job.Source, func(j *Job) error {
		if !j.isPurging() || j.Takeover.Purge.Round != job.Takeover.Purge.Round {
			return errors.New("the purge was canceled or restarted")
		}
		modify(j.Takeover.Purge)
		j.Takeover.Waiting = ""
		return nil
	})
	return err
}

// beginPurge checks that files may be deleted, and prevents MinIO from starting on the drives.
func (r *jobRunner) beginPurge(ctx context.Context, job *Job) error {
	if err := r.connect(ctx, job.Source); err != nil {
		return err
	}
	volume, node := r.from.drives.volume, &r.i.cfg.Takeover
	if n := volume.Missing(); n > job.Takeover.Purge.MissingDrives {
		return fmt.Errorf("%d of MinIO's drives are offline; bring them back, or repeat the command to continue without them", n)
	}
	if err := cmp.Or(volume.CheckComplete(ctx), node.CheckDeletion(ctx)); err != nil {
		return err
	}
	if !job.Takeover.Purge.BackedUp {
		if err := node.BackUpMetadata(ctx); err != nil {
			return fmt.Errorf("back up the metadata: %w", err)
		}
	}
	if job.Takeover.hasRunSince(volume.Marks(ctx)) {
		return job.Takeover.minioRanError()
	}
	if err := r.updatePurge(ctx, job, func(p *Purge) {
		if !p.BackedUp { // nothing is deleted yet, so a drive that has returned misses nothing
			p.BackedUp, p.MissingDrives = true, volume.Missing()
		}
	}); err != nil {
		return err
	}
	return volume.Retire(ctx)
}

// purger deletes the files of one bucket.
type purger struct {
	*copier
	i     *Importer
	job   *Job
	state *BucketState
	local localLister
	// recovered is set if versions may be missing locally because metadata was lost.
	recovered   bool
	compareOnce func() error // calls compareWithScan
	otherGrowth int64        // the Growth of all other buckets

	batch            []purgeCandidate
	bytes, nameBytes int64
}

type purgeCandidate struct {
	keyHistory
	local     []object.VersionEntry
	bytes     int64
	converted int64 // bytes
	result    error
}

func (r *jobRunner) purgeBucket(ctx context.Context, job *Job, state *BucketState, otherGrowth int64) error {
	if old := cmp.Or(state.Purge, &BucketPurge{}); old.Round != job.Takeover.Purge.Round {
		state.Purge = &BucketPurge{Keys: old.Keys, Bytes: old.Bytes, Digest: old.Digest, Deleting: old.Deleting, Round: job.Takeover.Purge.Round,
			Growth: old.growthSince(job.Takeover.Purge), Requested: job.Takeover.Purge.Requested}
	} else if !old.Ended.IsZero() {
		return nil
	}
	c, err := r.newCopier(ctx, job, state)
	if err == nil {
		err = r.abortStaleUploads(ctx, state.Bucket, r.started)
	}
	if err != nil && !kind.Is(err, kind.NoSuchBucket) {
		return err
	}
	p := &purger{copier: c, i: r.i, job: job, state: state, local: localLister{engine: c.to, bucket: c.bucket, after: state.Purge.After}}
	p.otherGrowth, p.compareOnce = otherGrowth, sync.OnceValue(func() error { return p.compareWithScan(ctx) })
	if err := p.resumeDeletion(ctx); err != nil {
		return err
	}
	err = c.from.drives.volume.Walk(ctx, c.bucket, "", state.Purge.After, func(k *miniodisk.Key) error { return p.add(ctx, newKeyHistory(k)) })
	if err == nil {
		err = p.flush(ctx)
	}
	if err != nil {
		return err
	}
	left, err := countStubs(ctx, c.to, c.bucket)
	if err != nil && !kind.Is(err, kind.NoSuchBucket) {
		return err
	}
	state.Remaining, state.WaitReason, state.Purge.Ended = &left, "", time.Now().UTC()
	return r.i.saveBucketState(ctx, state)
}

// resumeDeletion completes a batch that was interrupted. If metadata may have been lost since the
// takeover started, the batch's checks no longer hold, and the bucket is checked again instead.
func (p *purger) resumeDeletion(ctx context.Context) error {
	s := p.state.Purge
	if len(s.Deleting) == 0 {
		return nil
	}
	if recovered, err := p.i.cfg.Takeover.RecoveredSince(ctx, p.job.Started); err != nil {
		return err
	} else if recovered {
		*s, p.local.after = BucketPurge{Keys: s.Keys, Bytes: s.Bytes, Round: s.Round, Growth: s.Growth, Requested: s.Requested}, ""
	}
	return p.deleteFiles(ctx)
}

// add appends a key to the batch, and processes the batch if it is full.
func (p *purger) add(ctx context.Context, h keyHistory) error {
	k := purgeCandidate{keyHistory: h}
	for {
		local, err := p.local.peekVersions(ctx)
		if err != nil && !kind.Is(err, kind.NoSuchBucket) {
			return err
		}
		if len(local) == 0 || local[0].Key > h.key {
			break
		}
		if p.local.buffered = p.local.buffered[len(local):]; local[0].Key == h.key {
			k.local = local
		}
	}
	for n := range h.versions {
		k.bytes += h.versions[n].Size
	}
	p.batch, p.bytes, p.nameBytes = append(p.batch, k), p.bytes+k.bytes, p.nameBytes+int64(len(h.key))
	if len(p.batch) < maxBatchKeys && p.bytes < maxBatchBytes && p.nameBytes < maxBatchNameBytes {
		return nil
	}
	return p.flush(ctx)
}

// flush checks the keys of the batch, and deletes the files of those that pass.
func (p *purger) flush(ctx context.Context) (err error) {
	if p.recovered, err = p.i.cfg.Takeover.RecoveredSince(ctx, p.job.Started); err != nil {
		return err
	}
	var checks errgroup.Group
	checks.SetLimit(p.job.Parallel)
	for n := range p.batch {
		checks.Go(func() error {
			p.batch[n].result = p.checkKey(ctx, &p.batch[n])
			return ctx.Err()
		})
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	for n := range p.batch {
		p.state.Purge.record(&p.batch[n])
		jobs.Advance(ctx, len(p.batch[n].versions))
	}
	p.batch, p.bytes, p.nameBytes = nil, 0, 0
	// A key whose files are partly deleted cannot be checked again.
	if err := p.i.saveBucketState(ctx, p.state); err != nil {
		return err
	}
	return p.deleteFiles(ctx)
}

func (p *BucketPurge) record(k *purgeCandidate) {
	p.Growth += k.converted
	if utf8.ValidString(k.key) { // JSON would change any other key
		p.After = k.key
	}
	switch {
	case k.result != nil:
		p.keep(k.key, k.result)
		p.Retry = p.Retry || mayPassLater(k.result)
	case len(k.versions) == 0:
		p.Stale++
	default:
		p.Deleting = append(p.Deleting, CheckedKey{k.key, k.bytes, k.digest()})
	}
}

func (p *BucketPurge) keep(key string, reason error) {
	if p.Kept++; len(p.Failures) < maxFailures {
		p.Failures = append(p.Failures, Failure{Key: key, Reason: reason.Error()})
	}
}

// deleteFiles deletes the checked keys. It fails if a drive is offline, and reports the keys that a
// working drive cannot delete as kept.
func (p *purger) deleteFiles(ctx context.Context) error {
	if err := p.i.cfg.Takeover.CheckDeletion(ctx); err != nil {
		return err
	}
	s := p.state.Purge
	results := make([]error, len(s.Deleting))
	deletions, ctx := errgroup.WithContext(ctx)
	deletions.SetLimit(p.job.Parallel)
	for n, k := range s.Deleting {
		deletions.Go(func() error {
			if results[n] = p.from.drives.volume.RemoveKey(ctx, p.bucket, k.Key); errors.Is(results[n], miniodisk.ErrUnavailable) {
				return results[n]
			}
			return ctx.Err()
		})
	}
	if err := deletions.Wait(); err != nil {
		return err
	}
	for n, k := range s.Deleting {
		if results[n] != nil {
			s.keep(k.Key, results[n])
			continue
		}
		s.Keys++
		s.Bytes += k.Bytes
		s.Growth -= k.Bytes
		s.Digest += k.Digest
		s.Progressed = true
	}
	s.Deleting = nil
	return nil
}
