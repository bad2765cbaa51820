package raftstate

import (
	"context"
	"errors"

	"holdfast/meta/fsm"
)

// ErrTxnTooBig is returned if a write does not fit in the transaction. The caller must discard the
// transaction and redo its writes in smaller ones.
var ErrTxnTooBig = errors.New("replica: transaction too big")

// KV is the ordered key-value store that holds the state of a drive's replicas. It is implemented
// by Badger (package store), and by a map in tests. A committed transaction is not durable until
// Flushed has reached its version. After a crash, the store holds all transactions up to some point
// in commit order, and no later ones. A transaction is never partially applied.
type KV interface {
	// Begin starts a transaction. A write transaction sees its own writes. Conflicts are not
	// detected, so concurrent writers must use disjoint keys.
	Begin(write bool) Txn
	// Flushed returns the highest version up to which every transaction survives a power failure.
	Flushed() uint64
	// Flush makes all transactions up to version durable, and waits for that to complete.
	Flush(ctx context.Context, version uint64) error
}

// Txn is a transaction on a KV. Slices passed to it must not be modified until it is committed or
// discarded.
type Txn interface {
	fsm.Store
	// Version returns a version at least as high as that of every transaction committed before
	// Begin.
	Version() uint64
	// Err returns a non-nil error if the transaction's reads cannot be trusted, for example because
	// an iterator stopped early. Such an error invalidates everything that the transaction has
	// read.
	Err() error
	// Commit commits the transaction, making its writes visible to later transactions. It fails if
	// Err is not nil.
	Commit() error
	// Discard aborts the transaction. It has no effect after Commit.
	Discard()
}

// LatestVersion returns a KV version that includes every transaction committed so far.
func LatestVersion(kv KV) uint64 {
	txn := kv.Begin(false)
	defer txn.Discard()
	return txn.Version()
}

// ReadTxn is the read-only part of Txn.
type ReadTxn interface {
	fsm.Reader
	Err() error
	Discard()
}

// Update runs write in a transaction, and commits the transaction unless write fails.
func Update(kv KV, write func(Txn) error) error {
	txn := kv.Begin(true)
	defer txn.Discard()
	if err := write(txn); err != nil {
		return err
	}
	return txn.Commit()
}
