// Package audit writes who did what: one JSON line for each request and for each change that the server makes by itself.
//
//	Entry    what a line says; the names of its fields are MinIO's where MinIO has them
//	Log      writes the lines of this node into files
//	Verify   finds lines that are missing or were altered
//	Search   finds lines by bucket, key, user and time
//
// # Files
//
// The files of a node are audit-NUMBER.log, NUMBER being that of their first line. Each line ends with the ID of the log, its number and its chain:
//
//	…,"logid":"K7Q2…","seq":17,"chain":"3f0c…"}
//
// chain is the SHA-256, in hexadecimal digits, of the chain of the line before and this line up to the comma before "chain". The first
// line of each file has the event "file" and repeats the chain before it as "after_chain", so that a file can be verified by itself. A line with the event
// "start" says whether the node had stopped in order, one with "stop" that it did, and one with "gap" how many lines could not be written.
//
// NUMBER has 12 decimal digits. The chain before line 1 is the empty string. The directory holds
// more kinds of file:
//
//	checkpoint.json   {"event","logid","seq","chain"}: the end of the chain at the last start or
//	                  stop. A start continues from it if the files end before it
//	unwritten         20 decimal digits: the number of lines that wait in memory because the log
//	                  cannot be written. The next start reports them in a "gap" line
//	sent-TARGET.json  {"seq":N}: the number of the last line that the target has received
//
// The log ID is 16 random base32 digits, generated once for a directory. It is kept when the node
// is renamed. Lines of release 0.3.0 have none. If another program empties the current file, the
// node continues it with a "file" line, so NUMBER can be lower than the number of its first line.
//
// The fields accessKey, user and account identify an authenticated caller. A key that was named but not verified is in
// claimedAccessKey. Release 0.3.0 wrote it as accessKey, in a line without user.
//
// Before the oldest file is deleted, its protected lines are appended to the archive: changes by
// authenticated callers or by the server that took effect or may have, starts after a crash, and
// gaps that may include such lines. A line with the event "trim" then records the deletion in
// "trimmed": {"first","last","kept","dropped"}.
//
// The archive is a second log of the same format in the subdirectory changes. Its ID is the log's
// ID followed by "-changes", and it has its own numbers and chain. Each line keeps its former end:
//
//	…,"original":{"logid":"K7Q2…","seq":17,"chain":"3f0c…"},"logid":"K7Q2…-changes","seq":2,"chain":"9a41…"}
//
// The time of a "file" line in the archive is the time since which the archive has all protected
// lines. Its line 1 has "complete":true if it starts with line 1 of the log. A line with the event
// "damage" records that a file did not verify when it was archived.
//
// Lines that have "newAccessKey" but not "changes" record a new session. They go to a separate
// archive of the same format in the subdirectory sessions, whose ID ends in "-sessions".
//
// Anyone who can write to the files can also compute a new chain. So send the lines to a receiver on another machine: there they keep their numbers and chains.
//
// No line has a header, a query, a signature, a token or a key of SSE-C.
package audit
