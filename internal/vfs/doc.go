// Package vfs is a minimal file system interface for Holdfast's own file formats, which lets tests
// intercept disk access. It has four implementations:
//
//   - OS is the real file system.
//   - Mem is in memory, and can simulate a power failure.
//   - Faulty wraps another FS, and fails, shortens or fakes selected calls.
//   - Watched wraps another FS, detects hung calls and measures latency.
//
// All implementations have these semantics:
//
//   - File.Sync is fdatasync. It persists the data and the length, but not the timestamps.
//   - Creating, renaming or removing a file is durable only after SyncDir on its directory.
//   - After a failed Sync, all unsynced data must be considered lost. The kernel marks the pages
//     clean, so a retry would falsely succeed. Callers take the drive offline, and this package
//     never retries a sync.
package vfs
