// Package lock parses the object lock documents and headers: a bucket's ObjectLockConfiguration,
// and a version's Retention and LegalHold. Locks are enforced in package fsm, where versions are
// modified.
//
// A default retention period starts at the current time or at the latest time observed so far,
// whichever is later, so a clock that is behind cannot shorten it. See Default.Retention.
package lock
