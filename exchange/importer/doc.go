// Package importer migrates buckets from another S3 store, such as MinIO, into this cluster.
//
//	Source    the remote store: its address and encrypted credentials
//	Job       the import of a set of buckets from a source, run by the system group leader
//	Pass      one scan of a source bucket, which copies the versions that are missing locally
//
// # How a bucket is imported
//
// The first pass creates the bucket with the source's settings and copies all versions, oldest
// first, preserving their IDs, timestamps, ETags, metadata, tags and locks. Later passes copy the
// changes. During this time clients keep using the source, and this cluster rejects writes to the
// bucket (see Setting). The switch runs a final pass and then opens the bucket for writes.
//
// # MinIO's drives
//
// A source can also be the drives of a stopped MinIO (see drivesource.go). If this cluster runs on
// those same drives, the import is a takeover. It starts with the final pass, called the scan, which
// stores every version as a stub while clients wait (takeover.go, scan.go). The data is converted
// afterward, and an operator can then purge MinIO's files (purge.go, purgecheck.go).
//
// # Invariants
//
//   - The source is never modified, except by a purge.
//   - Data is stored only if it is complete and matches its length and its ETag or checksum.
//   - A version becomes visible only after its data is stored, except in a takeover, for SSE-C
//     objects, and for large objects copied during the switch. These are first imported as stubs
//     without data, and reads are forwarded to the source (see stub.go and readthrough.go). A
//     Holdfast source provides SSE-C objects to its root user as ciphertext, so they need no stub
//     (see sealed.go).
//   - Progress is saved regularly, so a new leader resumes the job. Versions are matched by ID, so
//     a version that is copied twice is stored only once.
//   - After the final pass, the buckets are opened for writes one at a time. The start of this
//     phase is persisted first, so no later pass can overwrite client writes.
//   - An unreachable source is not a failure. The job waits and reports the reason in its status.
package importer
