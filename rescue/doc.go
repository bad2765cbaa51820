// Package rescue recovers objects from the drives of a stopped cluster, without a server or a
// quorum. It recovers every version that has metadata on at least one drive and enough intact
// shards.
//
// # Steps
//
//  1. Package disk opens the drives read-only.
//  2. The copies of each metadata group (replicas, directories that were set aside, and backups) are
//     grouped by history (branches.go). The latest state of each history is selected (sources.go),
//     and package history reconstructs its versions.
//  3. Each version is read from its shards and verified: blocks by checksum, encrypted parts by
//     authentication tag, and unencrypted parts by MD5 (reader.go).
//  4. The version is written to a Target, which is a directory (folder.go) or another S3 store
//     (store.go).
//  5. The version list records the outcome for every version. Later runs skip the versions that
//     were already recovered (list.go), using indexes in temporary files (diskmap.go).
//
// Steps 3 to 5 are repeated for each history other than the current one, with a separate target and
// list, and only for the versions that the current history lacks (histories.go).
//
// # Version states
//
//	came       recovered: the version is in the target and was fully verified
//	sealed     the encryption key is missing; a directory target holds the ciphertext
//	damaged    enough shards exist, but too few of them are intact
//	lost       too few shards exist
//	elsewhere  an import had not yet copied the data to this cluster
//	deleted    the version exists on an older replica, but not on the latest
//	refused    the target rejected the version
package rescue
