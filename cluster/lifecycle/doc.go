// Package lifecycle applies bucket lifecycle rules.
//
// Once per interval, the leader of each group scans the group's keys, one bucket at a time and only
// for buckets with rules. It visits all versions (by key, newest first) and then the incomplete
// uploads. Package bucket/lifecycle decides which actions are due, and they are executed with the
// same commands as client requests.
//
//  1. Each command is conditional on everything the decision depended on. An expiration specifies
//     the current version, a removal requires that the version is noncurrent, and both specify the
//     tags if a rule filters by tag. If a condition fails, the command is rejected and the scan
//     continues.
//  2. Object lock is enforced when a command is applied (meta/fsm). Commands that are certain to be
//     rejected are not sent, so a bucket full of locked versions adds nothing to the log.
//  3. A bucket's rules and versioning state are at most a few seconds old when they are applied.
//  4. A scan never reads object data.
//
// Scan progress is saved once a minute in the system group, as the document "lifecycle/<group>". A
// new leader resumes from there, so large buckets are completed even if leadership changes often.
// The document records the last key whose versions were all processed. Processing a key twice is
// harmless.
package lifecycle
