// Package buffer pools memory for bytes on their way: of bodies, shards, messages and records.
//
// A buffer has one owner. Get makes the caller its owner. The owner may read it, write it, lend it for the time of a call, or hand
// it over for good, which the called function then documents. The last owner calls Put, once, and uses neither the buffer nor a
// slice of it afterwards. A buffer that is not returned costs an allocation and is no error.
//
// Contents are arbitrary at Get. Secrets are cleared before Put.
//
// In tests, and in binaries linked with mode=hostile, the pool is hostile. It fills returned buffers with garbage and hands the last
// one out first. It ends the process when a buffer is returned twice, or changes after its return, and prints the stacks of the
// returns. A panic would not do: servers recover from those. Benchmarks (go test -bench) have the pool of a release.
package buffer
