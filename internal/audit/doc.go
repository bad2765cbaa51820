// Package audit writes the audit log: one JSON line for each request, and for each change that the
// server makes on its own initiative.
//
//	Entry    the content of a line; field names match MinIO's where MinIO has the field
//	Log      writes this node's lines to files
//	Verify   detects missing or altered lines
//	Search   finds lines by bucket, key, user and time
//
// # Files
//
// A node's files are named audit-NUMBER.log, where NUMBER is the sequence number of the first line.
// Each line ends with the log ID, its sequence number and its chain hash:
//
//	…,"logid":"K7Q2…","seq":17,"chain":"3f0c…"}
//
// chain is the hex-encoded SHA-256 of the previous line's chain followed by this line up to the
// comma before "chain". The first line of each file has the event "file" and repeats the previous
// chain as "after_chain", so that each file can be verified independently. A "start" event records
// whether the previous shutdown was clean, a "stop" event records a clean shutdown, and a "gap"
// event records how many lines could not be written.
//
// NUMBER has 12 decimal digits. The chain before line 1 is the empty string. The directory also
// contains these files:
//
//	checkpoint.json   {"event","logid","seq","chain"}: the end of the chain at the last start or
//	                  stop. The log resumes from it if the files end earlier
//	unwritten         20 decimal digits: the number of lines queued in memory because the log
//	                  cannot be written. The next start reports them in a "gap" line
//	sent-TARGET.json  {"seq":N}: the number of the last line that the target has received
//
// The log ID is 16 random base32 digits, generated once per directory. It is kept when the node is
// renamed. Lines written by release 0.3.0 have none. If another program empties the current file,
// the node continues it with a "file" line, so NUMBER can be lower than the number of its first
// line.
//
// The fields accessKey, user and account identify an authenticated caller. A key that was presented
// but not verified is in claimedAccessKey. Release 0.3.0 wrote it as accessKey, in a line without
// user.
//
// Before the oldest file is deleted, its protected lines are appended to the archive. Protected
// lines are changes by authenticated callers or by the server that took effect or may have, starts
// after a crash, and gaps that may include such lines. A "trim" event then records the deletion in
// "trimmed": {"first","last","kept","dropped"}.
//
// The archive is a second log of the same format in the subdirectory changes. Its ID is the log's
// ID followed by "-changes", and it has its own numbers and chain. Each line keeps its original
// trailer:
//
//	…,"original":{"logid":"K7Q2…","seq":17,"chain":"3f0c…"},"logid":"K7Q2…-changes","seq":2,"chain":"9a41…"}
//
// The time of a "file" line in the archive is the time since which the archive has all protected
// lines. Its line 1 has "complete":true if it starts with line 1 of the log. A "damage" event
// records that a file failed verification when it was archived.
//
// Lines that have "newAccessKeyCmd" but not "changes" record a new session. They go to a separate
// archive of the same format in the subdirectory sessions, whose ID ends in "-sessions".
//
// Anyone with write access to the files can recompute the chain. To detect that, send the lines to
// a target on another machine, where they keep their numbers and chain hashes.
//
// Lines never contain request headers, query strings, signatures, tokens or SSE-C keys.
package audit
