package miniodisk

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

var errHealing = fmt.Errorf("%w: MinIO had not finished healing a drive", ErrCorrupt)

// Key holds the versions of an object. Callers must not modify it, because it can be shared.
type Key struct {
	Name     string
	Versions []*Version // oldest first
	// Err reports unreadable metadata, an undecided vote or an old format. Versions then holds only
	// the versions that are certain.
	Err error
}

// candidate holds the records that the drives of one set have of one write.
type candidate struct {
	writeID
	records []*record   // by position; nil if the drive has none
	files   []*metaFile // by position
	winner  *record     // nil if the vote is undecided
	err     error       // the reason for an undecided vote
}

// tally is the outcome of the votes on one key.
type tally struct {
	candidates []*candidate // without debris
	err        error        // further versions may exist
	outvoted   bool         // some records were debris
}

// preferRetry returns one of two errors. It prefers ErrUnavailable, because a retry can change
// the outcome.
func preferRetry(a, b error) error {
	if a == nil || errors.Is(b, ErrUnavailable) && !errors.Is(a, ErrUnavailable) {
		return b
	}
	return a
}

// add counts the votes of one set. The files are indexed by position.
func (t *tally) add(s *erasureSet, files []*metaFile) {
	var (
		candidates []*candidate
		byWrite    = map[writeID]*candidate{}
		unknown    []int // the drives on which a missing record proves nothing
		cause      error
	)
	for i, f := range files {
		if f != nil && f.err != nil {
			unknown, cause = append(unknown, i), preferRetry(cause, f.err)
		} else if s.members[i].info.Healing {
			unknown, cause = append(unknown, i), preferRetry(cause, errHealing)
		}
		if f == nil {
			continue
		}
		for _, r := range f.records {
			c := byWrite[r.writeID]
			if c == nil {
				c = &candidate{writeID: r.writeID, records: make([]*record, len(files)), files: files}
				byWrite[r.writeID], candidates = c, append(candidates, c)
			}
			c.records[i] = r
		}
	}
	if s.canHide(len(unknown)) {
		t.err = preferRetry(t.err, cause)
	}
	before := len(t.candidates)
	for _, c := range candidates {
		if c.decide(s, unknown, cause); c.winner != nil || c.err != nil {
			t.candidates = append(t.candidates, c)
		} else {
			t.outvoted = true
		}
	}
	// Half of the drives are enough for MinIO to serve a file that this package cannot read.
	if len(t.candidates) == before && len(unknown) >= s.half() {
		for _, f := range files {
			if f != nil && f.err != nil && !errors.Is(f.err, ErrUnavailable) {
				t.err = preferRetry(t.err, preferRetry(f.err, cause))
			}
		}
	}
}

// decide sets the winner or the error, unless the candidate is debris. Tags and locks change
// without a new write, so the content of the records needs a separate vote.
func (c *candidate) decide(s *erasureSet, unknown []int, cause error) {
	quorum := int(c.dataShards)
	if c.marker {
		quorum = s.half()
	}
	var (
		votes         [maxSetSize]int // by the position of the first record with that content
		present, open int
	)
	for i, r := range c.records {
		if r != nil {
			present++
			votes[slices.IndexFunc(c.records, r.sameContent)]++
		} else if slices.Contains(unknown, i) {
			open++
		}
	}
	most := slices.Max(votes[:])
	best := slices.Index(votes[:], most)
	votes[best] = 0
	lead := most - slices.Max(votes[:])
	switch {
	case present+open < quorum && s.canHide(present): // a deletion would have left fewer records
		c.err = fmt.Errorf("%w: version %s is on %d drives, and needs %d", ErrCorrupt, c.versionID(), present, quorum)
	case present+open < quorum:
	case present < quorum && !s.canHide(present+open) && len(unknown) == s.incomplete():
		// Half of the drives are healthy and lack the record, so it was deleted or never
		// acknowledged. Waiting for a lost drive would block a volume that MinIO can serve.
	case present < quorum:
		c.err = fmt.Errorf("version %s is on %d readable drives, and needs %d: %w", c.versionID(), present, quorum, cause)
	case lead > open || lead > 0 && most >= quorum:
		c.winner = c.records[best]
	default:
		c.err = fmt.Errorf("the vote on the metadata of version %s is tied: %w", c.versionID(), cmp.Or(cause, ErrCorrupt))
	}
}

// sameLayout reports whether two records of one write describe the same shards.
func (r *record) sameLayout(other *record) bool {
	return other != nil && r.coding == other.coding && r.hashing == other.hashing && r.stripeSize == other.stripeSize &&
		slices.Equal(r.distribution, other.distribution) &&
		slices.Equal(r.partNumbers, other.partNumbers) && slices.Equal(r.storedSizes, other.storedSizes)
}

func (r *record) sameContent(other *record) bool {
	return r.sameLayout(other) && slices.Equal(r.actualSizes, other.actualSizes) && r.metaDigest == other.metaDigest
}

// newKey keeps the newest write of each version ID. Writes with equal times keep the order of the
// file.
func (v *Volume) newKey(bucket, name string, t tally) *Key {
	k := &Key{Name: name, Err: t.err}
	slices.SortStableFunc(t.candidates, func(a, b *candidate) int { return cmp.Compare(b.modified, a.modified) })
	seen := map[uuid]bool{}
	for _, c := range t.candidates {
		if seen[c.id] {
			continue
		}
		seen[c.id] = true
		if c.err != nil {
			k.Err = preferRetry(k.Err, c.err)
		} else if meta := c.winner.metadata(); !meta.deleted() {
			k.Versions = append(k.Versions, newVersion(bucket, name, c, meta, v.masterKey))
		}
	}
	slices.Reverse(k.Versions)
	return k
}
