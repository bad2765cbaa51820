// Package audit writes the audit log, which has one JSON line for each request and for each change
// that the server initiates itself.
//
//	Entry    the content of a line; fields that MinIO also logs have the same names
//	Log      writes this node's lines to files
//	Verify   detects missing or altered lines
//	Search   finds lines by bucket, key, user and time
//
// # Files
//
// A node's files are named audit-NUMBER.log, where NUMBER is the sequence number of the file's
// first line, padded to 12 decimal digits. Each line ends with a trailer, which consists of the log
// ID, the line's sequence number and its chain hash:
//
//	…,"logid":"K7Q2…","seq":17,"chain":"3f0c…"}
//
// The chain hash is a hex-encoded SHA-256. Its input is the chain hash of the previous line,
// followed by the current line up to, but not including, the comma before "chain". For line 1, the
// previous chain hash is the empty string.
//
// The first line of each file is a "file" event that repeats the previous chain hash as
// "after_chain", so that each file can be verified independently. A "start" event records whether
// the previous shutdown was clean, a "stop" event records a clean shutdown, and a "gap" event
// records how many lines could not be written.
//
// The directory also contains these files:
//
//	checkpoint.json   {"event","logid","seq","chain"}: the end of the chain at the last start or
//	                  stop. If the log files end before this point, the log resumes from here
//	unwritten         20 decimal digits: the number of lines queued in memory because the log
//	                  cannot be written. After a restart, a "gap" event reports them as lost
//	sent-TARGET.json  {"seq":N}: the number of the last line that the target has received
//
// The log ID consists of 16 random base32 digits. It is generated once per directory, and does not
// change when the node is renamed. Lines written by release 0.3.0 have no log ID.
//
// If another program truncates the current file to zero length, the node writes a new "file" event
// and continues to use the file. The NUMBER in the file's name is then lower than the sequence
// number of its first line.
//
// The fields accessKey, user and account identify an authenticated caller. An access key that was
// presented but not verified is recorded in claimedAccessKey. Release 0.3.0 recorded such a key in
// accessKey, and omitted the user field.
//
// Before the oldest file is deleted, its protected lines are appended to the archive. A line is
// protected if it records one of the following:
//
//   - a change that took effect or may have taken effect, made by an authenticated caller or by
//     the server
//   - a start after a crash
//   - a gap that may include protected lines
//
// A "trim" event then records the deletion of the file in its "trimmed" field:
// {"first","last","kept","dropped"}.
//
// The archive is a second log of the same format, in the subdirectory "changes". Its ID is the ID
// of the main log followed by "-changes", and it has its own sequence numbers and hash chain. Each
// archived line keeps its original trailer:
//
//	…,"original":{"logid":"K7Q2…","seq":17,"chain":"3f0c…"},"logid":"K7Q2…-changes","seq":2,"chain":"9a41…"}
//
// In the archive, the timestamp of a "file" event means that the archive contains every protected
// line from that time on. Line 1 of the archive has "complete":true if the archive covers the main
// log from its very first line. A "damage" event records that a file failed verification when it
// was archived.
//
// A line that has the field "newAccessKey" but not the field "changes" records a new session. Such
// lines are copied to a separate archive of the same format, in the subdirectory "sessions". The ID
// of that archive ends in "-sessions".
//
// Anyone with write access to the files can alter lines and recompute the chain. To detect such
// tampering, send the lines to a target on another machine. The copies keep their sequence numbers
// and chain hashes.
//
// Lines never contain request headers, query strings, signatures, tokens or SSE-C keys.
package audit
