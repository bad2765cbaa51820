// Package buffer pools memory for data in transit: request bodies, shards, messages and records.
//
// A buffer has one owner, initially the caller of Get. The owner may read it, write it, lend it for
// the duration of a call, or transfer ownership to a function that documents this. The last owner
// calls Put exactly once, and must not use the buffer or any slice of it afterwards. Not calling
// Put only costs an allocation.
//
// Get does not zero the buffer. Callers must clear secrets before Put.
//
// Poisoning is enabled in tests, and in binaries linked with mode=hostile. The pool then fills
// returned buffers with a poison pattern and reuses them in LIFO order. If a buffer is returned
// twice or modified after Put, it prints the stacks of the Put calls and terminates the process. An
// ordinary panic would not suffice, because servers recover from panics. Benchmarks (go test
// -bench) use the production pool.
package buffer
