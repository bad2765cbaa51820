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

// maxHolds is the maximum number of candidate transactions kept open.
const maxHolds = 16

// addVersionHold opens a candidate transaction for a future table set. If there are too many, every
// second one is discarded. d.refreshing must be held.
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

// takeVersionHold returns the newest hold at or below version since, possibly that of the current
// set, and discards older candidates. It returns nil if Badger was opened with existing memtables
// and no hold is old enough. d.refreshing must be held.
func (d *DB) takeVersionHold(since uint64) *versionHold {
	newest, taken := d.current.hold, 0
	for ; taken < len(d.holds) && d.holds[taken].txn.ReadTs() <= since; taken++ {
		if taken > 0 {
			newest.txn.Discard()
		}
		newest = d.holds[taken]
	}
	d.holds = append(d.holds[:0], d.holds[taken:]...)
	return newest
}

// releaseVersionHolds discards all candidate transactions.
func (d *DB) releaseVersionHolds() {
	for _, h := range d.holds {
		h.txn.Discard()
	}
	d.holds = nil
}
