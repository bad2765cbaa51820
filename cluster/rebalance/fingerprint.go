package rebalance

import (
	"hash/maphash"

	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
)

// fingerprint is a hash of the cluster state. It covers the state that determines where shards
// belong and whether they can move there. As long as the fingerprint is unchanged, a new survey
// would give the same result as the last one.
type fingerprint struct {
	topology uint64 // hash of the scheme policy, the drives, their dispositions and their liveness
	writable uint64 // hash of the drives that accept shards
}

// driveSnapshot holds a fingerprint together with the hash of each drive.
type driveSnapshot struct {
	key    fingerprint
	drives map[id.Drive]uint64 // hash of each drive's state
}

func (r *Rebalancer) currentFingerprint() fingerprint { return r.snapshotDrives().key }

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
	disposition         shardmove.Disposition
	// since is when the drive last went online or offline. It is hashed so that even a brief outage
	// changes the fingerprint, because shards may have been written to other drives during the
	// outage.
	since int64
}

func (r *Rebalancer) snapshotDrives() driveSnapshot {
	f := r.driveSets.Current()
	p, accepts := driveSnapshot{drives: map[id.Drive]uint64{}}, r.acceptsShardsFunc(f)
	p.key.topology = maphash.Comparable(r.seed, f.View.SchemePolicy())
	for _, c := range append(f.Candidates(f.Alive), f.View.MetadataCandidates()...) {
		sum := maphash.Comparable(r.seed, fingerprintInput{c, f.Disposition(c.ID), f.Drive(c.ID).Since.UnixNano()})
		p.key.topology += sum
		if accepts(c.ID) {
			p.key.writable += sum
			sum = ^sum
		}
		p.drives[c.ID] = sum
	}
	return p
}
