package kv

import "github.com/dgraph-io/badger/v4"

// An Iterator reads versions up to a table set's maxVersion from the set's tables, and newer
// versions from Badger. Once no older transaction is open, a compaction may drop a tombstone
// together with the deleted value. The set would then still contain the value, but Badger would no
// longer have the tombstone, so the deleted key would reappear. To prevent this, each set keeps a
// transaction open that started at or below its maxVersion.
//
// A set's maxVersion is not known until its tables exist. DB therefore opens transactions
// periodically, and keeps them until a new set needs one.

// versionHold is an open read transaction that keeps Badger from dropping newer versions. Several
// table sets may share one.
type versionHold struct {
	txn  *badger.Txn
	refs int // guarded by DB.mu
}

// maxHolds is the maximum number of version holds kept open for future table sets.
const maxHolds = 16

// addVersionHold opens a versionHold for a future table set. If the number of holds then exceeds
// maxHolds, it discards every second hold. The caller must have locked d.refreshing.
func (d *DB) addVersionHold() {
	txn := d.badger.NewTransaction(false)
	if n := len(d.holds); n > 0 && d.holds[n-1].txn.ReadTs() == txn.ReadTs() {
		txn.Discard()
		return
	}
	d.holds = append(d.holds, &versionHold{txn: txn})
	if len(d.holds) <= maxHolds {
		return
	}
	kept := d.holds[:0]
	for n, h := range d.holds {
		if n%2 == 0 {
			kept = append(kept, h)
		} else {
			h.txn.Discard()
		}
	}
	d.holds = kept
}

// takeVersionHold returns the newest versionHold at or below maxVersion, and discards older ones
// that are unused. The result may be shared with the current table set. It is nil if no versionHold
// is old enough, which happens if Badger was opened with existing memtables. The caller must have
// locked d.refreshing.
func (d *DB) takeVersionHold(maxVersion uint64) *versionHold {
	newest, taken := d.current.hold, 0
	for ; taken < len(d.holds) && d.holds[taken].txn.ReadTs() <= maxVersion; taken++ {
		if taken > 0 {
			newest.txn.Discard()
		}
		newest = d.holds[taken]
	}
	d.holds = append(d.holds[:0], d.holds[taken:]...)
	return newest
}

// releaseVersionHolds discards every versionHold that is not used by a table set.
func (d *DB) releaseVersionHolds() {
	for _, h := range d.holds {
		h.txn.Discard()
	}
	d.holds = nil
}
