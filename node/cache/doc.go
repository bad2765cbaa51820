// Package cache caches shard blocks from remote drives in memory, so that frequently read objects
// are not fetched repeatedly. The content of a data ID is immutable, so entries never become stale.
// Existence and permissions are still checked against the metadata on every request. Encrypted
// objects are cached as ciphertext.
package cache
