// Package sim simulates whole clusters in one process, driven by a random seed. It uses real
// servers and files, an in-memory network, and the fake clock of testing/synctest, so minutes of
// cluster time take seconds.
//
// The seed determines the cluster shape, the load, and the faults and their timing. It does not
// determine goroutine scheduling, or IDs and keys from crypto/rand. A failing seed therefore
// usually fails again, but may need several runs.
//
// Each time a node restarts, the new process runs on a copy of the previous process's files. A
// crash is therefore instantaneous, and the crashed process can shut down without affecting the
// test. Crashes occur while all goroutines are blocked, with messages and fsyncs in flight. A crash
// discards a random subset of the unsynced writes.
//
// For half of the seeds, the erasure scheme also changes at random times (see schemes_test.go).
//
// The network can also break partly: between two nodes, in one direction, or only for some packets
// (see links_test.go).
//
// One of the faults makes a single write, sync, create or rename fail with ENOSPC or EDQUOT (see
// nospace_test.go). It does not affect Badger's files, which scripts/faults covers.
package sim
