package shardmove

import (
	"hash/maphash"
	"time"

	"holdfast/cluster/placement"
	"holdfast/internal/id"
)

// Fingerprint is a hash of the cluster state. It covers the state that determines where shards
// belong and whether they can move there. As long as the fingerprint is unchanged, a new survey
// would give the same result as the last one.
type Fingerprint struct {
	Topology uint64 // hash of the scheme policy, the drives, their dispositions and their liveness
	Writable uint64 // hash of the drives that accept shards
}

// driveSnapshot holds a fingerprint together with the hash of each drive.
type driveSnapshot struct {
	key    Fingerprint
	drives map[id.Drive]uint64 // hash of each drive's state
}

// isSupersetOf reports whether s contains every drive of the old map, with the same hash. s may
// contain additional drives.
func (s *driveSnapshot) isSupersetOf(old map[id.Drive]uint64) bool {
	for d, sum := range old {
		if now, ok := s.drives[d]; !ok || now != sum {
			return false
		}
	}
	return true
}

// fingerprintInput is the state of one drive that is hashed into a fingerprint.
type fingerprintInput struct {
	placement.Candidate // Healthy means that the drive is online
	disposition         Disposition
	// since is when the drive last went online or offline. It is hashed so that even a brief outage
	// changes the fingerprint, because shards may have been written to other drives during the
	// outage.
	since int64
}

var fingerprintSeed = maphash.MakeSeed()

// Fingerprint returns the fingerprint of the drives. accepts reports whether a drive is writable.
func (s *DriveSet) Fingerprint(accepts func(id.Drive) bool) Fingerprint {
	return snapshotDrives(s, accepts).key
}

func snapshotDrives(f *DriveSet, accepts func(id.Drive) bool) driveSnapshot {
	p := driveSnapshot{drives: map[id.Drive]uint64{}}
	p.key.Topology = maphash.Comparable(fingerprintSeed, f.View.SchemePolicy())
	for _, c := range append(f.Candidates(f.Alive), f.View.MetadataCandidates()...) {
		sum := maphash.Comparable(fingerprintSeed, fingerprintInput{c, f.Disposition(c.ID), f.Drive(c.ID).Since.UnixNano()})
		p.key.Topology += sum
		if accepts(c.ID) {
			p.key.Writable += sum
			sum = ^sum
		}
		p.drives[c.ID] = sum
	}
	return p
}

const (
	// debounceDelay is how long the cluster must be unchanged before anything moves, so that a node
	// restart causes no moves. maxDebounceDelay limits the total wait, because a drive can flap or
	// fill up repeatedly.
	debounceDelay, maxDebounceDelay = 10 * time.Second, 100 * time.Second
	// newDriveDebounceDelay replaces debounceDelay if the only change is that drives were added.
	// Some delay is still needed, because the drives of a node register one after another.
	newDriveDebounceDelay = 3 * time.Second
)

// Debouncer detects when the cluster has been unchanged for debounceDelay. If the only change was
// that drives were added, it waits for newDriveDebounceDelay instead.
type Debouncer struct {
	key      Fingerprint
	SkipWait bool // end the delay on the next poll
	Changed  bool // the cluster has changed since the caller last reset this field
	// base holds the hash of each drive, as a baseline for detecting added drives. It is updated
	// when the cluster becomes stable and when an existing drive changes. It is nil before the
	// first poll.
	base     map[id.Drive]uint64
	until    time.Time // end of the current delay
	deadline time.Time // end of the wait regardless of further changes; zero while stable
}

// Poll returns the fingerprint of the drives, and reports whether the cluster is stable.
func (d *Debouncer) Poll(drives *DriveSet, accepts func(id.Drive) bool, now time.Time) (Fingerprint, bool) {
	p := snapshotDrives(drives, accepts)
	switch {
	case d.base == nil || p.key != d.key && !p.isSupersetOf(d.base):
		d.base, d.until, d.Changed = p.drives, now.Add(debounceDelay), true
	case p.key != d.key:
		d.Changed = true
		if wait := now.Add(newDriveDebounceDelay); wait.After(d.until) {
			d.until = wait
		}
	}
	if now.Before(d.until) && d.deadline.IsZero() {
		d.deadline = now.Add(maxDebounceDelay)
	}
	stable := d.SkipWait || !now.Before(d.until) || !now.Before(d.deadline)
	if stable {
		d.base, d.until, d.deadline = p.drives, now, time.Time{}
	}
	d.key, d.SkipWait = p.key, false
	return d.key, stable
}
