package server

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"holdfast/erasure"
	"holdfast/meta/raftstate"
	"holdfast/meta/replica"
	"holdfast/node/drive"
)

// initialMembership returns the initial membership of the Raft groups if the cluster is new, and
// nil otherwise. A cluster also counts as new if its first start was interrupted before anything
// was stored.
func (s *storage) initialMembership(plan drivePlan) (*replica.Bootstrap, error) {
	if s.setup != nil {
		return s.setup.bootstrap, nil
	}
	if !plan.fresh && !s.allDrivesUnused() {
		return nil, nil
	}
	scheme, err := s.initialScheme()
	if err != nil {
		return nil, err
	}
	drives := s.dataDriveIDs()
	return &replica.Bootstrap{Drives: drives, Replicas: replica.ReplicationFactor(len(drives), scheme.M)}, nil
}

// initialScheme returns the erasure coding scheme for a new cluster.
func (s *storage) initialScheme() (erasure.Scheme, error) {
	if s.cfg.Scheme != (erasure.Scheme{}) {
		return s.cfg.Scheme, nil
	}
	return erasure.Default(len(s.dataDriveIDs()))
}

// allDrivesUnused reports whether all drives are open and none holds shards or metadata.
func (s *storage) allDrivesUnused() bool {
	return len(s.drives) == len(s.cfg.driveDirs()) && !slices.ContainsFunc(s.drives, isDriveUsed)
}

func isDriveUsed(d *drive.Drive) bool {
	return d.Status().Shards > 0 || hasAnyKeys(d.KV().Badger()) || hasStoredCopies(d)
}

// hasStoredCopies reports whether a drive may hold metadata that the revive command can restore.
func hasStoredCopies(d *drive.Drive) bool {
	backups, err := driveArchive(d).Backups()
	return len(backups) > 0 || err != nil || len(d.Quarantined()) > 0
}

// hasAnyKeys reports whether db contains at least one key. It checks the replica state first,
// because other key ranges may start with millions of tombstones that Badger would have to skip.
func hasAnyKeys(db *badger.DB) (found bool) {
	err := db.View(func(txn *badger.Txn) error {
		for _, prefix := range []string{raftstate.StatePrefix, ""} {
			options := badger.DefaultIteratorOptions
			options.PrefetchValues, options.Prefix = false, []byte(prefix)
			it := txn.NewIterator(options)
			it.Rewind()
			found = it.Valid()
			it.Close()
			if found {
				break
			}
		}
		return nil
	})
	return found || err != nil
}
