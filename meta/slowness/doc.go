// Package slowness decides when a drive has been slow for long enough to transfer its leaderships.
// It does no I/O, and measures time in Raft ticks.
package slowness
