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
// # Invariants
//
//   - The source is never modified.
//   - Data is stored only if it is complete and matches its length and its ETag or checksum.
//   - A version becomes visible only after its data is stored, with two exceptions: SSE-C objects,
//     and large objects copied during the switch. These are first imported as stubs without data,
//     and reads are forwarded to the source (see stub.go and readthrough.go). A Holdfast source
//     provides SSE-C objects to its root user as ciphertext, so they need no stub (see sealed.go).
//   - Progress is saved regularly, so a new leader resumes the job. Versions are matched by ID, so
//     a version that is copied twice is stored only once.
//   - After the final pass, the buckets are opened for writes one at a time. The start of this
//     phase is persisted first, so no later pass can overwrite client writes.
//   - An unreachable source is not a failure. The job waits and reports the reason in its status.
package importer
