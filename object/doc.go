// Package object implements the object storage engine. It is the only package that combines object
// data with metadata, and it does not depend on HTTP.
//
// An Engine commits and queries versions and uploads. It delegates the rest to four components, none
// of which calls the Engine: bucketCatalog (bucket records and the protocol level), quotaManager
// (usage and quotas), dataWriter (bodies to shards) and dataReader (shards to bytes).
//
// # Writes
//
// A PUT takes the bucket's record from a cache and reads the body once, directly into shard blocks.
// The blocks are encrypted in place (package seal), extended with parity (package erasure) and
// written to the drives. A body of at most inlineLimit bytes of ciphertext is stored in the
// manifest instead. The MD5 and the requested checksum are computed in the same pass.
//
// Once k+margin shards are durable, a single command in the key's group makes the version visible.
// Conditional headers are evaluated when that command is applied. This has three consequences:
//
//   - A version is never visible before its shards are durable.
//   - A truncated body, a checksum mismatch, a bad signature or a client disconnect leaves no
//     version, and the shards are deleted immediately.
//   - If the outcome of the command is unknown, the shards are kept and the orphan sweep queries
//     the group later. Deleting them could destroy an acknowledged object.
//
// If drives become unreachable during a write and only k shards remain, the write continues on
// those. The data is then read back and written with a new placement (see rewriteShards).
//
// # Reads
//
// One linearizable query returns the manifest, the shard placement and any inline data. An object
// with thousands of parts needs further queries for its placements. The SSE-C key is verified
// before conditional headers are evaluated, so a caller without the key learns neither the ETag nor
// whether a condition matches.
//
// The requested ranges of the parts are then streamed. Package fanout fetches the ciphertext, and
// package seal authenticates each chunk before any of it is sent. During the read,
// Engine.FilterInUse reports the object's data IDs, which prevents their deletion.
//
// # Invariants
//
//   - A data key encrypts exactly one stream. Every PUT, copy and part attempt generates a new key.
//   - A manifest is immutable. Rewrapping a key creates a new version that shares the data records.
//   - The engine holds an SSE-C key only for the duration of the request, and logs only the kind of
//     an error from package seal.
package object
