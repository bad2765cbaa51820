// Package burst detects data corruption that appears only under heavy concurrency. Many clients
// start at the same moment and never pause. If the server mistakenly shares a buffer between two
// requests, both requests are then likely to use it at the same time.
//
// # Contents
//
// Object content consists of 16-byte cells. Each cell holds a write number and the cell's position
// in that write, encrypted with a key derived from the seed. Any misplaced cell therefore
// identifies the write that it came from.
//
// # Keys
//
// Each key has a single writer, and the package tracks every value that the key may have. A write
// with an unknown outcome may have been applied, or may be applied later. Any client may read a key
// at any time, and must get a value that the key could have had during the read.
//
// # Checks
//
// Clients verify what they read during a burst. Between bursts, Verify reads each object in full
// through a different node from the one that stored it.
package burst
