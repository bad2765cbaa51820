// Package fsm implements the state machine of a metadata group. It applies commands to the group's
// records and answers queries. It performs no I/O and uses no clock or randomness: times, IDs and
// the log index are passed in with each command. Every replica therefore writes the same bytes.
//
// # Terms
//
// Each object key has versions, ordered by sequence. The sequence is the Raft log index of the
// command that created the version. The newest version is the current version, and may be a delete
// marker. At most one version is the null version, which writes replace when versioning is off or
// suspended.
//
// Object data is a series of stripes on drives. Parts of versions and of incomplete uploads
// reference the data, and a data record counts those references. Unreferenced data is garbage until
// its shards are deleted.
//
// # Records
//
// The table shows a group's keys without the prefix that the replica adds. KEY is the S3 key with
// FF inserted after each 00 byte, terminated by 00 01. Encoded keys therefore sort like the S3
// keys, and no key is a prefix of another. BUCKET is the 16-byte ID of the bucket's incarnation,
// not its name. Integers are big-endian. Unless noted, values are metapb messages encoded with
// sorted maps.
//
//	object groups
//	+-----+--------+-----+----------------------+---------------------------------------------+
//	| 'c' | BUCKET | KEY |                      | Current: the fields that a LIST needs       |
//	| 'v' | BUCKET | KEY | ^sequence (8)        | Manifest, parts as stored; newest first     |
//	| 'm' | BUCKET | KEY | ^sequence (8) n (4)  | Manifest: more parts of that version        |
//	| 'i' | BUCKET | KEY | version ID (16)      | sequence (8); noncurrent versions only      |
//	| 'n' | BUCKET | KEY |                      | sequence (8) of a noncurrent null version   |
//	| 'u' | BUCKET | KEY | upload ID (16)       | Upload, with the future version ID          |
//	+-----+--------+-----+----------------------+---------------------------------------------+
//	| 'p' | upload ID (16)  | number (4)        | Part as stored, the last attempt            |
//	| 'd' | data ID (16)                        | Placement with refs > 0                     |
//	| 'g' | data ID (16)                        | Garbage: the shards of deleted data         |
//	| 'g' | generation+1 (2) | rest of ID (14)  | Garbage: the shards that re-encoding        |
//	|     |                                     | replaced                                    |
//	| 'K' | k (1) | m (1) | size class (1)      | SchemeUsage: totals of the 'd' records      |
//	| 'k' |                                     | last data ID that the totals cover, or 01   |
//	|     |                                     | if they cover all; absent if none           |
//	| 'H' |                                     | ShapeIndex: drive locations, and the cursor |
//	|     |                                     | of the shapes in the 'K' records            |
//	| 'r' | data ID (16)                        | repair queue entry: the raft index (8) of   |
//	|     |                                     | the command that queued it, or 01           |
//	| 'U' | BUCKET                              | Usage: objects, versions, bytes, quota      |
//	| 'w' | BUCKET | writer                     | Usage of one writer                         |
//	| 'x' | BUCKET                              | closed to writes: the turn (8) that closed  |
//	|     |                                     | it, or 01 if closed by an older release     |
//	| 'f' | BUCKET                              | key fence: a revision (8) of the bucket     |
//	| 'z' | raft index (8)  | number (4)        | Release: references still to be dropped     |
//	| 'Z' |                                     | number of 'z' records (8); absent if none   |
//	| 'o' | BUCKET | target 00 position (8)     | Event that has not been delivered yet       |
//	| 'O' | BUCKET | target                     | Outbox: the positions of these events       |
//	| 'E' |                                     | outboxes with events (8); absent if none    |
//	| 'y' | target                              | TargetState: last delivery, last failure    |
//	+-----+-------------------------------------+---------------------------------------------+
//	the system group
//	+-----+-------------------------------------+---------------------------------------------+
//	| 'B' | name                                | Bucket                                      |
//	| 'D' | drive ID (16)                       | Drive                                       |
//	| 'C' |                                     | Cluster                                     |
//	| 'N' | node ID (16)                        | Node                                        |
//	| 'S' |                                     | Settings                                    |
//	| 'L' |                                     | raft index (8) of the last command that     |
//	|     |                                     | changed a Drive, Cluster, Node or Settings  |
//	| 'T' | collection 00 name                  | Document                                    |
//	| 'W' | collection                          | raft index (8) of its last change           |
//	+-----+-------------------------------------+---------------------------------------------+
//
// Values are at most 320 KiB, except that a Bucket with all its settings may be 512 KiB. If a
// manifest exceeds 256 KiB, its remaining parts are stored in 'm' records, and its part_records
// field holds the number of these records.
//
// To save space, a stored part omits its placement, which queries read from the 'd' record. It also
// omits its stream ID if that equals the data ID. The current version has no 'i' or 'n' record, so
// a new key usually needs only two records, and an overwrite needs to read only one record.
//
// # Invariants
//
//  1. A key has a Current if and only if it has a version. The Current describes the newest
//     version, and records whether older versions exist (older) and whether the newest has data
//     records (inlined).
//  2. Every noncurrent version has an 'i' record. The 'n' record exists if and only if the null
//     version is noncurrent.
//  3. The refs field of a data record is the number of references to it from manifests, upload
//     parts and Release records. Data IDs start with the group number.
//  4. No generation of a data ID is both live and garbage. The repair queue holds only live data.
//  5. A closed bucket has no versions, so a command that found a version need not check for 'x'.
//  6. A rejected command (Result.kind is not 0) has written nothing. There are two exceptions,
//     which return Unavailable so that a retry continues their work: a CloseBucket that has aborted
//     the maximum number of uploads for one command, and the insertion of a replicated version that
//     has shifted newer versions to make room (see allocateSequence).
//  7. A command writes at most 2.4 MiB and 20,000 records, because it must fit in one Badger
//     transaction with 16 MiB memtables. Excess work goes into Release records. Each later command
//     processes one batch of them, and AckGarbage processes several, even if it lists no data.
//  8. References are added before any are dropped.
//  9. The 'K' records hold the totals of exactly the data records up to the 'k' cursor. Their shapes
//     count only records up to the 'H' cursor, which advances only after the totals are complete.
//
// # Object lock
//
// A version under retention or a legal hold cannot be deleted by ID or replaced by a new null
// version. A retention cannot be shortened or weakened, except in governance mode when the caller
// requests a bypass. Apply enforces these rules using the command's timestamp, and treats an
// unknown lock mode as protected. It skips the checks if the locked flag in the Current record is
// not set.
//
// # Key fences
//
// The system group stores a bucket's registered SSE-C keys, so the proposer checks a key and puts
// the bucket's revision in the command (key_revision). A group rejects a command that stores an
// SSE-C envelope or completes an SSE-C upload if that revision is below the bucket's key fence. The
// fence never decreases, and is deleted with the bucket.
//
// # Events
//
// An object command lists the targets to notify (Outgoing). In the same transaction as the change,
// Apply writes one event per target to the outbox for that bucket and target. Positions in an
// outbox are consecutive and never reused. When an outbox is full, its oldest events are dropped
// and counted. An outbox outlives its bucket, so that the final deletion events are delivered.
//
// An acknowledgment removes the events before a position, except for up to MaxRetainedEvents that it
// lists. The outbox record lists these retained events, which keep their positions. An acknowledgment
// never restores an event, so it is safe to apply it late or twice.
//
// # Retried commands
//
// A command with an unknown outcome may be proposed again. PutVersion, PutPart, CompleteUpload,
// AbortUpload and a DeleteVersion that creates a marker detect a retry by version ID, data ID or
// upload ID, as long as their result still exists. If the data of a PutVersion or PutPart has since
// been replaced, the retry fails with Conflict while that data is garbage. After that the retry
// cannot be detected. Retry a command only if no response arrived, and only within the garbage
// retention period. The same rule applies to a SwapDrives for a shard that moves back and forth
// between two drives, to AckGarbage, and to deletions without a version ID.
//
// # Limitations
//
// The caller selects the group for a key, checks the bucket's existence and versioning state, and
// authorizes the request before it proposes a command.
//
// Two queries can read far more records than the page size. ListObjects reads every delete marker
// in its range unless the Reader is a Skipper, and a filtered ScanData reads every data record.
package fsm
