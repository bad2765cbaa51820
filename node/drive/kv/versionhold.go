package kv

import "github.com/dgraph-io/badger/v4"

// An Iterator reads versions up to a set's maxVersion from that set's tables, and newer versions
// from Badger. A compaction may drop a tombstone together with the deleted value once no older
// transaction is open. The set would then still hold the value while Badger has lost the tombstone,
// and the deleted key would reappear. To prevent this, each set keeps a transaction open that
// started at or below its maxVersion.
//
// That version is only known once the tables exist, so candidate transactions are opened
// periodically and kept until a set takes one.

// versionHold is an open read transaction that keeps Badger from dropping newer versions. Several
// table sets may share one.
type versionHold struct {
	txn  *badger.Txn
	refs int // guarded by DB.mu
}

// maxHolds is the maximum number of version holds kept open for future table sets.
const maxHolds = 16

// addVersionHold opens a version hold for a future table set. If there are more than maxHolds,
// every second one is discarded. d.refreshing must be held.
func (d *DB) addVersionHold() {
	txn := d.cfg.Badger.NewTransaction(false)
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

// takeVersionHold returns the newest hold at or below maxVersion, which may be the hold of the
// current table set, and discards older unused holds. It returns nil if no hold is old enough,
// which happens if Badger was opened with existing memtables. d.refreshing must be held.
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

// releaseVersionHolds discards all version holds that no table set has taken.
func (d *DB) releaseVersionHolds() {
	for _, h := range d.holds {
		h.txn.Discard()
	}
	d.holds = nil
}
