// Package racecheck reports memory accesses by assembly code to the race detector, which
// instruments only Go code. Without it, race tests would miss AES-GCM, Reed-Solomon or checksum
// code that uses a buffer it no longer owns. In builds without the race detector, the functions are
// no-ops.
package racecheck
