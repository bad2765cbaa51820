// Package miniodisk reads the drives of a stopped MinIO server.
//
// A volume consists of pools, a pool of erasure sets, and a set of drives. Each key is stored in
// one set per pool. On each drive of that set, the file BUCKET/KEY/xl.meta has one record per
// version. The drive's shard of a version is either inline, at the end of that file, or in the
// files BUCKET/KEY/DATA-DIRECTORY/part.N. Users and settings are objects of the bucket .minio.sys.
//
// A drive that was offline keeps old records, so the drives of a set vote. A record without a
// quorum is debris if the healthy drives prove that it was deleted or never acknowledged.
// Otherwise, its key has an error.
//
// # Invariants
//
//   - Only Retire and RemoveKey write, and RemoveKey works only after Retire.
//   - A key is reported as absent only if enough drives prove it.
//   - Unknown formats and unreadable files cause errors that name them. Symbolic links inside a
//     drive are reported as unreadable, and are never followed.
//   - Each block is checked against its hash. The hash does not cover the block's position, so
//     callers must also check an ETag or the parity before they delete a source.
//
// The package contains none of MinIO's code.
package miniodisk
