// Package reopen brings drives back into service while the server runs: those whose metadata (the database or the raft log) is corrupt,
// and those that went out because their file system was full. Lost shards are the business of package repair.
//
// Opening a drive is what repairs it. Corrupt tables and logs are found and moved aside then, the index is rebuilt from
// the shards, and the metadata groups get new replicas. So an Opener takes the drive out of service, closes it, opens it again and
// puts it back, while the other drives serve. One drive at a time, and only when the others can do without it (restore.go).
//
// A drive whose file system was full is opened again as soon as there is room. Package drive decides when that is.
package reopen
