// Package sim runs whole clusters in one process, from a seed: real servers on real files, a network in memory, and the clock of
// testing/synctest. Minutes of a cluster take seconds.
//
// A seed draws the cluster, the load, the faults and their moments. It does not draw the order in which goroutines run that are ready at the same
// moment, nor the IDs and keys that come from crypto/rand. So a seed that failed mostly fails again, but not always: run it several times.
//
// Each process of a node works on a copy of the files that the one before it left. So a crash takes no time, and what is left of the crashed
// process may end where nobody sees it. A crash comes when no goroutine can run: while messages and fsyncs are on their way. Of what was written and
// not synced, it takes whatever the seed picks.
//
// Among the faults is a single write, sync, create or rename that fails with ENOSPC or EDQUOT (see
// nospace_test.go). Badger's own files are not affected; the walk in scripts/faults covers them.
package sim
