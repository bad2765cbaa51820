// Package reopen returns drives to service while the server is running. It handles drives with
// corrupt metadata (the database or the Raft log), and drives that were taken offline because their
// file system was full. Package repair handles lost shards.
//
// Opening a drive repairs it: corrupt tables and logs are moved aside, the index is rebuilt from
// the shards, and the metadata groups create new replicas. An Opener therefore takes the drive out
// of service, closes it, reopens it and returns it to service, while the other drives keep serving.
// It handles one drive at a time, and only when the cluster can tolerate the drive's absence (see
// restore.go).
//
// A drive whose file system was full is reopened as soon as package drive reports enough free
// space.
package reopen
