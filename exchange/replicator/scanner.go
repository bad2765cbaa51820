package replicator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/bucket/replication"
	"holdfast/cluster/jobs"
	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const (
	// collection is the name of the document collection that stores scans, one per bucket.
	collection = "replication-scans"
	// scanPageSize is the number of versions enqueued at a time.
	scanPageSize = 1000
	// maxQueuedEvents is the queue length at which the scan of a bucket pauses. Pausing keeps the
	// outbox from overflowing and dropping events.
	maxQueuedEvents = 10_000
	// maxVersionsPerKeyBatch limits how many versions of one key are enqueued at a time, because
	// they all go to the same outbox.
	maxVersionsPerKeyBatch = 5000
	// maxPagesPerRound is the maximum number of pages that are read per bucket in one round, so that
	// a large bucket does not delay other scans.
	maxPagesPerRound = 100
	// busyPollDivisor shortens the poll interval while a scan is advancing.
	busyPollDivisor = 5
	// ruleGracePeriod is how long a new scan waits for the bucket's replication rules to appear.
	// The wait is needed because the scan is stored before the rules.
	ruleGracePeriod = time.Minute
	// stallAfter is how long the scans may wait for a delivery. One large object can take hours.
	stallAfter = 6 * time.Hour
)

// Scan tracks the replication of a bucket's existing versions.
type Scan struct {
	Bucket string    `json:"bucket"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended,omitzero"`
	After  string    `json:"after,omitempty"` // all keys up to and including this one have been enqueued
	// Version is set only if the next key to scan has too many versions for one batch. It is the ID
	// of that key's most recently enqueued version.
	Version  string `json:"version,omitempty"`
	Enqueued int64  `json:"seen"`            // versions enqueued or skipped
	Total    int64  `json:"total"`           // versions in the bucket when the scan started
	Bytes    int64  `json:"bytes,omitempty"` // total size of the enqueued versions
	// Skipped is the number of versions that a recovery scan did not need to enqueue.
	Skipped int64 `json:"skipped,omitempty"`
	// Since is the time at which replication started to lag. The scan's targets may be missing
	// versions written after this time.
	Since   time.Time `json:"since,omitzero"`
	Targets []string  `json:"targets,omitempty"`
	// Delivered is the time at which delivery of all enqueued versions finished.
	Delivered time.Time `json:"arrived,omitzero"`
	// Idle is true if the bucket's rules specify no target, so nothing is replicated.
	Idle bool `json:"idle,omitempty"`
	// Reopening is set until the scan starts to enqueue versions.
	Reopening *Reopening `json:"reopening,omitempty"`
	// History is nil if release 0.4.0 or earlier stored the scan.
	History *RuleHistory `json:"history,omitempty"`
	// Recovery is set if the scan only replaces dropped events. Repeat is set if another such scan must
	// follow, because events were dropped for keys that this scan has passed.
	Recovery *Recovery `json:"recovery,omitempty"`
	Repeat   *Recovery `json:"repeat,omitempty"`
	// Overflowed is the time of the last dropped event that the scan has taken into account.
	Overflowed time.Time `json:"overflowed,omitzero"`
	// Dropped is the total number of dropped events that the outboxes last reported.
	Dropped uint64 `json:"dropped,omitempty"`
	// Confirmed is the position up to which the scan's events have been delivered. Unconfirmed is the
	// next such position.
	Confirmed   Checkpoint `json:"confirmed,omitzero"`
	Unconfirmed Checkpoint `json:"unconfirmed,omitzero"`

	revision uint64 // document revision; 0 if the scan was not loaded from metadata
}

// Store is the subset of *object.Engine that the Scanner uses.
type Store interface {
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	ListBuckets(ctx context.Context, prefix, after string, limit int) ([]object.BucketInfo, bool, error)
	ListVersions(ctx context.Context, r object.ListVersionsRequest) (object.VersionsPage, error)
	QueueForReplication(ctx context.Context, bucket, store string, versions []object.VersionEntry) error
	EventsStatus(ctx context.Context) (object.EventsStatus, error)
	Usage(ctx context.Context, bucket string) (object.Usage, error)
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	TracksDeliveries() bool
	RecordReplicationStatus(ctx context.Context, bucket string, all []object.UpdateRequest) error
}

// ScannerConfig configures a Scanner.
type ScannerConfig struct {
	Store    Store
	Metadata documents.Group
	// Targets is used to check that a target exists; its Find method returns "" for an unknown
	// name. If Targets is nil, all targets are assumed to exist.
	Targets interface {
		Find(ctx context.Context, name string) (string, error)
	}
	// PollInterval is how often the Scanner checks for work. The default is 5 s.
	PollInterval time.Duration
	// StartDelay is the delay before a new scan starts. It gives all nodes time to load the new
	// rules. The default is 5 s.
	StartDelay time.Duration
	Now        func() time.Time
}

// Scanner enqueues the existing versions of buckets for replication.
type Scanner struct {
	cfg  ScannerConfig
	mu   sync.Mutex
	lags map[string]time.Time // result of LagStartTimes for the scans running on this node

	delivered uint64 // sum of the outbox positions in the last call to reportProgress
	// oldestQueued holds, by bucket, the time of the oldest queued event in the last round. An event
	// that has been dropped since then cannot be older.
	oldestQueued map[string]time.Time
}

// NewScanner returns a Scanner. Pass its Job to a jobs.Runner to start it.
func NewScanner(cfg ScannerConfig) (*Scanner, error) {
	if err := kind.Require("replicator", cfg, "Store", "Metadata"); err != nil {
		return nil, err
	}
	cfg.PollInterval = cmp.Or(cfg.PollInterval, 5*time.Second)
	cfg.StartDelay = cmp.Or(cfg.StartDelay, 5*time.Second)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Scanner{cfg: cfg, oldestQueued: map[string]time.Time{}}, nil
}

// Begin schedules a scan of a bucket whose replication rules have changed. If includeExisting is
// false, the scan sends only versions whose status is pending or failed from earlier rules. In that
// case, a bucket without earlier rules is not scanned at all.
func (s *Scanner) Begin(ctx context.Context, bucket string, includeExisting bool) error {
	now := s.cfg.Now().UTC()
	scan := &Scan{Bucket: bucket, Began: now, Since: now}
	all, err := s.Scans(ctx)
	if err != nil {
		return err
	}
	previous := findScan(all, bucket)
	if scan.History, err = s.nextHistory(ctx, bucket, previous); err != nil {
		return err
	}
	switch {
	case previous == nil && !includeExisting:
		scan.Ended, scan.Delivered = now, now
	case previous != nil && includeExisting:
		if scan.Reopening, err = s.newReopening(ctx, previous); err != nil {
			return err
		}
	}
	return s.save(ctx, scan)
}

// Rescan schedules a scan of a bucket whose rules are unchanged, which retries its failed versions.
func Rescan(ctx context.Context, metadata documents.Group, bucket string, now time.Time) error {
	all, err := LoadScans(ctx, metadata)
	if err != nil {
		return err
	}
	scan := &Scan{Bucket: bucket, Began: now.UTC(), Since: now.UTC()}
	if previous := findScan(all, bucket); previous != nil {
		scan.Reopening, scan.History = previous.Reopening, previous.history()
	}
	return documents.Put(ctx, metadata, collection, bucket, scan)
}

// findScan returns the scan of a bucket, or nil.
func findScan(all []Scan, bucket string) *Scan {
	if at := slices.IndexFunc(all, func(one Scan) bool { return one.Bucket == bucket }); at >= 0 {
		return &all[at]
	}
	return nil
}

// save stores a scan. It returns kind.Conflict if a rule change has replaced the scan since it was
// loaded.
func (s *Scanner) save(ctx context.Context, scan *Scan) error {
	value, err := json.Marshal(scan)
	if err != nil {
		return err
	}
	revision, err := documents.ApplyChanges(ctx, s.cfg.Metadata, &metapb.DocumentChange{Collection: collection, Name: scan.Bucket, Value: value, IfRevision: scan.revision})
	if err == nil {
		scan.revision = revision
	}
	return err
}

// Job returns the job that processes the scans on the leader of the system group.
func (s *Scanner) Job() jobs.Job {
	task := jobs.Task{Step: s.runRound, Stop: func() { s.recordLags(nil) }}
	return jobs.Job{
		Name: "replication-scan", Unit: "version", Scope: jobs.SystemGroup, Interval: s.cfg.PollInterval, StallAfter: stallAfter,
		Start: func(uint32) jobs.Task { return task },
	}
}

// runRound advances every scan by one step.
func (s *Scanner) runRound(ctx context.Context) error {
	scans, err := s.Scans(ctx)
	if err != nil {
		return err
	}
	if len(scans) == 0 {
		s.reportProgress(ctx, nil, nil)
		return nil
	}
	listed := s.cfg.Now().UTC()
	events, err := s.cfg.Store.EventsStatus(ctx)
	if err != nil {
		return err
	}
	var errs []error
	next := s.cfg.PollInterval
	for i := range scans {
		before := scans[i].Enqueued
		// on conflict, the next round picks up the new scan
		if err := s.processScan(ctx, &scans[i], events.Outboxes, listed); err != nil && !kind.Is(err, kind.Conflict) {
			errs = append(errs, fmt.Errorf("bucket %s: %w", scans[i].Bucket, err))
		}
		if scans[i].Enqueued > before {
			next = s.cfg.PollInterval / busyPollDivisor
		}
	}
	s.recordLags(scans)
	s.reportProgress(ctx, scans, events.Outboxes)
	jobs.RunAgainIn(ctx, next) // a backoff would slow down the scans of the other buckets
	return errors.Join(errs...)
}

// reportProgress reports the progress of the unfinished scans to the job runner. A scan waits for
// its outboxes, so their deliveries also count as progress.
func (s *Scanner) reportProgress(ctx context.Context, scans []Scan, outboxes []*metapb.Outbox) {
	var done, total int64
	var delivered uint64
	for i := range scans {
		scan := &scans[i]
		if !scan.Ended.IsZero() || scan.Total == 0 {
			continue
		}
		done, total = done+scan.Enqueued, total+max(scan.Total, scan.Enqueued+1) // the bucket may have grown
		for _, box := range outboxes {
			if box.BucketName == scan.Bucket && slices.Contains(scan.Targets, box.Target) {
				delivered += box.Next - box.Len()
			}
		}
	}
	jobs.SetProgress(ctx, done, total)
	if delivered != s.delivered {
		s.delivered = delivered
		jobs.Advance(ctx, 0)
	}
}

// processScan updates the state of a scan and advances it if the outboxes have capacity.
func (s *Scanner) processScan(ctx context.Context, scan *Scan, outboxes []*metapb.Outbox, listed time.Time) error {
	b, err := s.cfg.Store.HeadBucket(ctx, scan.Bucket)
	switch {
	// the bucket may have just been created
	case kind.Is(err, kind.NoSuchBucket) && s.cfg.Now().Sub(scan.Began) < ruleGracePeriod:
		return nil
	case kind.Is(err, kind.NoSuchBucket):
		delete(s.oldestQueued, scan.Bucket)
		_, err = documents.ApplyChanges(ctx, s.cfg.Metadata, &metapb.DocumentChange{Collection: collection, Name: scan.Bucket, IfRevision: scan.revision})
		return err
	case err != nil:
		return err
	}
	stores, _, err := enabledTargets(&b)
	if err != nil {
		return err
	}
	noted, changed := s.noteTracking(scan), !slices.Equal(scan.Targets, stores)
	// Restart the scan, because it began before the bucket's rules were stored.
	if changed && len(scan.Targets) > 0 && scan.After+scan.Version != "" {
		scan.returnTo(Checkpoint{})
	}
	if changed { // a new target needs all versions
		scan.Recovery = nil
	}
	scan.Targets = stores
	queue := scan.queueState(outboxes, listed)
	if updated := scan.updateFromQueue(queue, s.oldestQueued[scan.Bucket], s.cfg.Now().UTC()); noted || changed || updated {
		if err := s.save(ctx, scan); err != nil {
			return err
		}
	}
	s.oldestQueued[scan.Bucket] = queue.oldest
	if !scan.Ended.IsZero() || queue.events >= maxQueuedEvents && scan.Reopening == nil {
		return nil
	}
	return s.advance(ctx, scan)
}

// advance enqueues versions until the scan ends, about maxQueuedEvents have been added, or
// maxPagesPerRound pages have been read.
func (s *Scanner) advance(ctx context.Context, scan *Scan) error {
	switch age := s.cfg.Now().Sub(scan.Began); {
	// End the scan but keep its record. If rules are added later, the record causes Begin to scan
	// for pending versions.
	case len(scan.Targets) == 0 && age > ruleGracePeriod:
		scan.Ended = s.cfg.Now().UTC()
		scan.Delivered = scan.Ended
		return s.save(ctx, scan)
	case len(scan.Targets) == 0 || age < s.cfg.StartDelay:
		return nil
	}
	if scan.Reopening != nil {
		return s.reopen(ctx, scan)
	}
	// Pause the scan if a target has been removed. Events for that target would be dropped, and
	// each drop would trigger another scan.
	for _, store := range scan.Targets {
		if s.cfg.Targets == nil {
			break
		}
		if name, err := s.cfg.Targets.Find(ctx, store); err != nil || name == "" {
			return err
		}
	}
	if scan.Total == 0 {
		u, err := s.cfg.Store.Usage(ctx, scan.Bucket)
		if err != nil {
			return err
		}
		scan.Total = u.Versions + u.DeleteMarkers
	}
	limit := scan.Enqueued - scan.Skipped + maxQueuedEvents
	for n := 0; n < maxPagesPerRound && scan.Enqueued-scan.Skipped < limit && scan.Ended.IsZero(); n++ {
		if err := s.enqueuePage(ctx, scan); err != nil {
			return err
		}
		if scan.Version != "" { // continue with this key once the batch has been delivered
			break
		}
	}
	return nil
}

// enqueuePage enqueues the next page of versions for every target and saves the scan.
func (s *Scanner) enqueuePage(ctx context.Context, scan *Scan) error {
	after := scan.After
	page, more, err := s.nextPage(ctx, scan)
	if err != nil {
		return err
	}
	if page = scan.limitBatch(page); scan.Version != "" {
		scan.After, more = after, true
	}
	for _, store := range scan.Targets {
		needed := slices.DeleteFunc(slices.Clone(page), func(v object.VersionEntry) bool { return !scan.Recovery.needsEvent(&v, store) })
		if err := s.cfg.Store.QueueForReplication(ctx, scan.Bucket, store, needed); err != nil {
			return err
		}
	}
	scan.Enqueued += int64(len(page))
	jobs.Advance(ctx, 0)
	for i := range page {
		if slices.ContainsFunc(scan.Targets, func(store string) bool { return scan.Recovery.needsEvent(&page[i], store) }) {
			scan.Bytes += page[i].Size
		} else {
			scan.Skipped++
		}
	}
	if !more {
		scan.Ended = s.cfg.Now().UTC()
	}
	return s.save(ctx, scan)
}

// nextPage returns the next page of keys after scan.After, with all of their versions, and advances
// scan.After. The versions of each key are ordered oldest first.
func (s *Scanner) nextPage(ctx context.Context, scan *Scan) (entries []object.VersionEntry, more bool, err error) {
	r := object.ListVersionsRequest{Bucket: scan.Bucket, KeyAfter: scan.After, Limit: scanPageSize, WithReplication: scan.Recovery != nil}
	for {
		page, err := s.cfg.Store.ListVersions(ctx, r)
		if err != nil {
			return nil, false, err
		}
		if end := slices.IndexFunc(page.Entries, func(e object.VersionEntry) bool { return e.Key != r.KeyAfter }); r.VersionAfter != "" && end >= 0 {
			entries, more = append(entries, page.Entries[:end]...), true // leave the remaining keys for the next call
			break
		}
		entries = append(entries, page.Entries...)
		if more = page.More; !more {
			break
		}
		last := page.Entries[len(page.Entries)-1]
		if end := slices.IndexFunc(entries, func(e object.VersionEntry) bool { return e.Key == last.Key }); end > 0 {
			entries = entries[:end] // the last key may continue on the next page
			break
		}
		r.KeyAfter, r.VersionAfter = last.Key, page.NextVersion // a single key spans several pages
	}
	if len(entries) > 0 {
		scan.After = entries[len(entries)-1].Key
	}
	slices.Reverse(entries)
	return entries, more, nil
}

// limitBatch returns the part of a page that can be enqueued in one batch. If the page consists of
// a single key with more than maxVersionsPerKeyBatch versions, it returns the oldest versions that
// have not been enqueued yet. Otherwise it returns the whole page.
func (s *Scan) limitBatch(page []object.VersionEntry) []object.VersionEntry {
	announced := s.Version
	s.Version = ""
	if len(page) <= maxVersionsPerKeyBatch {
		return page
	}
	page = page[slices.IndexFunc(page, func(e object.VersionEntry) bool { return e.VersionID == announced })+1:]
	if len(page) > maxVersionsPerKeyBatch {
		page = page[:maxVersionsPerKeyBatch]
		s.Version = page[maxVersionsPerKeyBatch-1].VersionID
	}
	return page
}

// enabledTargets returns the targets of a bucket's enabled rules. It also reports whether the
// bucket has any enabled rules.
func enabledTargets(bucket *object.BucketInfo) (names []string, anyEnabled bool, err error) {
	doc := bucket.Documents[object.DocumentReplication]
	if len(doc) == 0 {
		return nil, false, nil
	}
	config, err := replication.Parse(string(doc))
	if err != nil {
		return nil, false, err
	}
	for i := range config.Rules {
		if !config.Rules[i].Enabled {
			continue
		}
		anyEnabled = true
		store := cmp.Or(config.Rules[i].Destination.TargetName(), string(bucket.Documents[object.DocumentReplicaStore]))
		if store != "" && !slices.Contains(names, store) {
			names = append(names, store)
		}
	}
	return names, anyEnabled, nil
}
