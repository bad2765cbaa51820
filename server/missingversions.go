package server

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/rescue/setaside"
)

// A version is missing if a rollback has discarded it. Its name may survive in the metadata that the
// local drives have set aside. Reading that metadata can take longer than a request may, so a
// background scan collects the candidates, and each request looks up one page of them.

const (
	// maxCandidates limits the memory of a scan. Further candidates need another scan.
	maxCandidates = 100_000
	// candidatePageSize is the number of candidates that one request looks up.
	candidatePageSize = 250
	// maxScanWait is how long a request waits for the scan before it returns an empty page.
	maxScanWait = 5 * time.Second
	// scanIdleTimeout is how long a scan and its results are kept without a request.
	scanIdleTimeout = time.Minute
	// maxCommitDelay is how much older than a rollback's source a discarded write can appear, because
	// concurrent commands do not commit in the order of their timestamps.
	maxCommitDelay = 10 * time.Second
)

// candidateSet holds the versions with the lowest positions after a cursor.
type candidateSet struct {
	after    string
	limit    int
	last     string // highest position that is kept; empty unless versions were dropped
	versions map[string]setaside.Version
}

// add adds v to the set. Of the null versions of a key, the set keeps the newest.
func (c *candidateSet) add(v setaside.Version) {
	position := string(v.Bucket[:]) + v.Key + "\x00" + formatCandidateID(&v)
	if old, found := c.versions[position]; position <= c.after || c.last != "" && position > c.last || found && !v.Written.After(old.Written) {
		return
	}
	if c.versions[position] = v; len(c.versions) > c.limit {
		c.last = slices.Sorted(maps.Keys(c.versions))[c.limit*3/4]
		maps.DeleteFunc(c.versions, func(position string, _ setaside.Version) bool { return position > c.last })
	}
}

func formatCandidateID(v *setaside.Version) string {
	if v.Null {
		return "null"
	}
	return hex.EncodeToString(v.ID[:])
}

// candidateScan is one pass over the set-aside metadata. The fields after done are valid once it is
// closed.
type candidateScan struct {
	rollback time.Time // Rollback.To
	after    string
	idle     *time.Timer
	done     chan struct{}

	set       candidateSet
	positions []string             // sorted
	buckets   map[id.Bucket]string // includes the buckets that exist only in the set-aside metadata
	live      map[id.Bucket]string
	err       error
}

// missingVersions finds the missing versions. It runs at most one scan at a time.
type missingVersions struct {
	mu   sync.Mutex
	scan *candidateScan
}

// covers reports whether a finished scan has the candidates that follow a position.
func (c *candidateScan) covers(r *operations.Rollback, after string) bool {
	return c.rollback.Equal(r.To) && c.after <= after && (c.set.last == "" || after < c.set.last)
}

// currentScan returns the scan in progress, or else a scan that covers the position.
func (m *missingVersions) currentScan(ctx context.Context, s *server, r *operations.Rollback, after string) *candidateScan {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.scan; c != nil && (!c.isDone() || c.covers(r, after)) && c.idle.Reset(scanIdleTimeout) {
		return c
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &candidateScan{rollback: r.To, after: after, done: make(chan struct{})}
	c.idle = time.AfterFunc(scanIdleTimeout, func() { cancel(); m.discard(c) })
	go func() {
		defer close(c.done)
		defer cancel()
		c.err = c.run(ctx, s, r)
	}()
	m.scan = c
	return c
}

func (m *missingVersions) discard(c *candidateScan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scan == c {
		m.scan = nil
	}
}

func (c *candidateScan) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (c *candidateScan) run(ctx context.Context, s *server, r *operations.Rollback) error {
	live, err := s.listBucketNames(ctx)
	if err != nil {
		return err
	}
	var dirs []string
	for _, d := range s.core.storage.listDrives() {
		dirs = append(dirs, d.Quarantined()...)
	}
	c.set = candidateSet{after: c.after, limit: maxCandidates, versions: map[string]setaside.Version{}}
	c.buckets, err = setaside.Scan(ctx, dirs, func(v setaside.Version) {
		from, rolledBack := r.Groups[meta.GroupForKey(s.core.meta.Groups(), v.Bucket, v.Key)]
		if systemFrom, ok := r.Groups[meta.SystemGroup]; ok && live[v.Bucket] == "" { // the bucket itself may be missing
			from, rolledBack = systemFrom, true
		}
		// An older version that the group lacks had been deleted.
		if rolledBack && v.WrittenSince(from.Add(-maxCommitDelay), r.To) {
			c.set.add(v)
		}
	})
	if err == nil {
		maps.Copy(c.buckets, live)
		c.positions, c.live = slices.Sorted(maps.Keys(c.set.versions)), live
	}
	return err
}

func (s *server) listBucketNames(ctx context.Context) (map[id.Bucket]string, error) {
	names := map[id.Bucket]string{}
	for q := (&metapb.ListBuckets{Limit: candidatePageSize}); ; {
		a, err := s.core.meta.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListBuckets{ListBuckets: q}})
		if err != nil {
			return nil, err
		}
		for _, b := range a.Buckets {
			names[id.Bucket(b.Id)], q.After = b.Name, b.Name
		}
		if !a.Truncated || len(a.Buckets) == 0 {
			return names, nil
		}
	}
}

// findMissingVersions returns the page of missing versions at the cursor. If bucket is empty, it
// covers all buckets.
func (s *server) findMissingVersions(ctx context.Context, bucket string, cursor *object.LostCursor, r *operations.Rollback) (*object.LostPage, error) {
	after, page := string(cursor.Missing), &object.LostPage{Next: cursor}
	c := s.missing.currentScan(ctx, s, r, after)
	select {
	case <-c.done:
	case <-time.After(maxScanWait):
		return page, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if c.err != nil {
		s.missing.discard(c)
		return nil, c.err
	}
	if !c.covers(r, after) { // another client has started this scan
		return page, nil
	}
	start, found := slices.BinarySearch(c.positions, after)
	if found {
		start++
	}
	end := min(start+candidatePageSize, len(c.positions))
	for _, position := range c.positions[start:end] {
		v := c.set.versions[position]
		name := cmp.Or(c.buckets[v.Bucket], "bucket-"+v.Bucket.String())
		if bucket != "" && name != bucket {
			continue
		}
		if exists, err := s.hasVersion(ctx, &v); err != nil {
			return nil, err
		} else if !exists || c.live[v.Bucket] == "" {
			page.Lost = append(page.Lost, object.LostVersion{Bucket: name, Key: v.Key, VersionID: formatCandidateID(&v), Size: v.Size, Modified: v.Modified, Missing: true})
		}
	}
	if end < len(c.positions) || c.set.last != "" {
		page.Next = &object.LostCursor{Missing: []byte(c.positions[end-1])}
	} else {
		page.Next = nil
		s.missing.discard(c)
	}
	return page, nil
}

// hasVersion reports whether the metadata has v, or a null version that has replaced it.
func (s *server) hasVersion(ctx context.Context, v *setaside.Version) (bool, error) {
	q := &metapb.GetVersion{NullVersion: v.Null, WithoutParts: true}
	if !v.Null {
		q.VersionId = v.ID[:]
	}
	group := meta.GroupForKey(s.core.meta.Groups(), v.Bucket, v.Key)
	a, err := s.core.meta.Query(ctx, group, &metapb.Query{Bucket: v.Bucket[:], Key: v.Key, Op: &metapb.Query_GetVersion{GetVersion: q}})
	if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) {
		return false, nil
	}
	m := a.GetManifest()
	return string(m.GetVersionId()) == string(v.ID[:]) || m.GetModifiedMs() > v.Modified.UnixMilli(), err
}
