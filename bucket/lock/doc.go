// Package lock parses the object lock documents and headers: a bucket's ObjectLockConfiguration,
// and a version's Retention and LegalHold. Locks are enforced in package fsm, where versions are
// modified.
//
// A default retention period starts no earlier than the latest time ever observed (see
// Default.Retention), so that a slow clock cannot shorten it.
package lock
