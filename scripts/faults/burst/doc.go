// Package burst detects data corruption that appears only under heavy concurrency. Many clients
// start at the same moment and never pause, so a buffer that the server wrongly shares between two
// requests is likely to be used by both.
//
// # Contents
//
// Object content consists of 16-byte cells. Each cell holds a write number and the cell's position
// in that write, encrypted with a key derived from the seed. Any misplaced cell therefore
// identifies the write that it came from.
//
// # Keys
//
// Each key has a single writer and tracks every content that it may have. A write with an unknown
// outcome may have been applied, or may be applied later. Any client may read a key at any time,
// and must get a content that was possible during the read.
//
// # Checks
//
// Clients verify what they read during a burst. Verify reads complete objects while there are no
// writes, each through a different node from the one that stored it.
package burst
