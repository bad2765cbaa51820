package operations

import (
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/metabackup"
	"holdfast/internal/health"
)

// Status is a snapshot of the cluster's state. Its JSON encoding is a stable interface, so field
// names and meanings must not change.
type Status struct {
	Version string    `json:"version"`
	Cluster string    `json:"cluster"`
	Scheme  string    `json:"scheme"` // data+parity, such as 4+2
	Layout  uint64    `json:"layout_version"`
	At      time.Time `json:"at"`
	Asked   string    `json:"asked,omitempty"` // name of the node that produced this status

	Nodes      []NodeStatus    `json:"nodes"`
	Drives     []DriveStatus   `json:"drives"`
	Groups     []GroupStatus   `json:"groups"`
	Redundancy Redundancy      `json:"redundancy"`
	Repair     RepairStatus    `json:"repair"`
	Rebalance  RebalanceStatus `json:"rebalance"`
	Scrub      ScrubStatus     `json:"scrub"`
	Capacity   Capacity        `json:"capacity"`
	// Schemes is nil until the cluster's protocol level allows the scheme to change.
	Schemes *SchemeStatus `json:"schemes,omitempty"`
	// Metadata is nil unless the cluster has metadata drives, which Capacity does not include.
	Metadata *MetadataStatus `json:"metadata,omitempty"`
	// Backup describes the metadata backups.
	Backup *metabackup.Status `json:"metadata_backup,omitempty"`
	// RecoveryCode is set while a recovery is pending. It is the argument of AcknowledgeRecoveries.
	RecoveryCode string `json:"recovery_code,omitempty"`
	// Jobs describes the background jobs, each combined over all nodes.
	Jobs []jobs.Status `json:"jobs"`
	// Problems lists all problems, with causes before their symptoms. Placement, Notes and Trouble
	// repeat parts of it as text.
	Problems health.List `json:"problems"`
	// Placement lists the reasons why data cannot be spread as intended.
	Placement []string `json:"placement,omitempty"`
	// Notes are cleanup tasks for the operator that do not affect the cluster's health.
	Notes []string `json:"notes,omitempty"`
	// Slow lists overloaded nodes, slow drives and slow links. They do not affect redundancy.
	Slow []Slowdown `json:"slow,omitempty"`
	// Links lists the broken links between running nodes.
	Links []BrokenLink `json:"links,omitempty"`
	// RepairedDrives is the number of drives whose metadata tables or Raft log were replaced. Each
	// node counts from the time it started.
	RepairedDrives int64 `json:"healed"`
	// Trouble describes the problems that are not notices, except for reduced redundancy.
	Trouble []string `json:"trouble,omitempty"`

	// survivesNodeLoss is set if the placement of all data tolerates the loss of any node.
	survivesNodeLoss bool
	// dataProblems holds the entries of Trouble that affect stored data.
	dataProblems []string
	// repaired is set if no automatic repairs remain. Some objects may still be corrupt.
	repaired bool
	// movingReplica is set if the only unfinished repair work is the move of a metadata replica.
	movingReplica bool
}

// States of nodes and drives.
const (
	StateActive   = "active"
	StateDraining = "draining" // being emptied
	StateGone     = "gone"     // marked as lost; its data is being rebuilt elsewhere
	StateRetired  = "retired"  // no longer holds any data
)

// NodeStatus describes one node.
type NodeStatus struct {
	ID      string    `json:"id"`
	Name    string    `json:"name,omitempty"`
	Zone    string    `json:"zone,omitempty"`
	Peer    string    `json:"peer,omitempty"`
	S3      string    `json:"s3,omitempty"`
	State   string    `json:"state"`
	Removed bool      `json:"removed,omitempty"` // removed by an operator
	Alive   bool      `json:"alive"`
	Since   time.Time `json:"since,omitzero"` // when the reporting node last saw Alive change
	Storage bool      `json:"storage"`        // false for a front node
	Drives  int       `json:"drives"`         // number of drives in use
	Empty   bool      `json:"empty"`          // the drain has finished and the node can be stopped
	Leads   int       `json:"leads"`          // number of metadata groups that it leads
	Version string    `json:"version,omitempty"`
	// Started is when the node's process started. It is omitted if the node did not respond or its
	// release does not report it.
	Started time.Time `json:"started,omitzero"`
	// Responded is set if the node responded. The cluster-wide stats include only such nodes.
	Responded bool `json:"answered"`
}

// DriveStatus describes one drive.
type DriveStatus struct {
	ID       string    `json:"id"`
	Node     string    `json:"node"`
	NodeName string    `json:"node_name,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Path     string    `json:"path"`
	State    string    `json:"state"` // also "draining" if the whole node is draining
	Removed  bool      `json:"removed,omitempty"`
	Alive    bool      `json:"alive"`
	Since    time.Time `json:"since,omitzero"`
	Out      bool      `json:"out,omitempty"` // taken offline after an error
	Reason   string    `json:"reason,omitempty"`
	ReadOnly bool      `json:"read_only,omitempty"` // only reserved space is left
	Total    int64     `json:"total_bytes"`
	Free     int64     `json:"free_bytes"`
	Shards   int64     `json:"shards"` // as of the drive's last report
	Replicas int       `json:"replicas"`
	Standbys int       `json:"standbys,omitempty"` // number of the replicas that are standbys
	// Metadata is set for a metadata drive. Rotational is set if the drive is known to be on a hard
	// disk.
	Metadata   bool `json:"metadata,omitempty"`
	Rotational bool `json:"rotational,omitempty"`
	// Reclaimable is the space of deleted data that the drive frees when it is needed.
	Reclaimable int64 `json:"reclaimable_bytes"`
	// ReadErrors is the number of locations with recent failed reads; see node.Status.
	ReadErrors int64 `json:"read_errors,omitempty"`
	// ShardsLeft, BytesLeft and ReplicasLeft are the amounts that still have to move off a draining
	// drive. They are omitted until they are known.
	ShardsLeft   *int64 `json:"shards_left,omitempty"`
	BytesLeft    *int64 `json:"bytes_left,omitempty"`
	ReplicasLeft *int64 `json:"replicas_left,omitempty"`
}

// GroupStatus describes one metadata group.
type GroupStatus struct {
	Number     uint32   `json:"number"` // 0 is the system group
	Leader     string   `json:"leader,omitempty"`
	LeaderNode string   `json:"leader_node,omitempty"` // name of the leader's node
	Term       uint64   `json:"term"`
	Members    int      `json:"members"`         // number of voters
	Healthy    int      `json:"healthy"`         // number of healthy voters
	Replicas   int      `json:"replicas"`        // number of replicas on reachable drives
	Joint      bool     `json:"joint,omitempty"` // a membership change is in progress
	Trouble    []string `json:"trouble,omitempty"`
	// Standbys is the number of standbys, and StandbyLagMs is the largest lag among them.
	Standbys     int   `json:"standbys,omitempty"`
	StandbyLagMs int64 `json:"standby_lag_ms,omitempty"`
}

// Redundancy describes the cluster's current redundancy and fault tolerance.
type Redundancy struct {
	// Full is set if all nodes responded and none of them reported missing or corrupt data.
	Full bool `json:"full"`
	// AwaitingRepair is the number of objects or parts that are waiting for repair.
	AwaitingRepair int64 `json:"below"`
	// OfflineDrives is the number of drives that are unreachable but not yet marked as lost.
	// OfflineShards is the number of shards on those drives.
	OfflineDrives int   `json:"away_drives"`
	OfflineShards int64 `json:"away_shards"`
	// LostDrives is the number of lost drives whose data has not been fully rebuilt yet.
	LostDrives int     `json:"lost_drives"`
	MayFail    MayFail `json:"may_fail"`
	// LowerBound is set while the placement of some data or the extent of damage is not known, so that
	// the cluster may tolerate more failures than MayFail reports. A read tolerance of 0 then does
	// not promise that all data is readable.
	LowerBound bool `json:"may_fail_is_lower_bound,omitempty"`
	// ExcludesMinIOFiles is set while some data exists only in MinIO's files. Full and MayFail do not
	// apply to that data.
	ExcludesMinIOFiles bool `json:"excludes_minio_files,omitempty"`
	// CorruptDrives is the number of drives whose metadata is corrupt and waiting to be rebuilt.
	CorruptDrives int `json:"corrupt_drives,omitempty"`
}

// MayFail gives the number of additional simultaneous failures that the cluster tolerates in the
// worst case, for the weakest data that exists. Nodes and Zones are nil if there is only one node or zone.
type MayFail struct {
	Drives Tolerance  `json:"drives"`
	Nodes  *Tolerance `json:"nodes,omitempty"`
	Zones  *Tolerance `json:"zones,omitempty"`
	// DataDrives and MetadataDrives each assume that only drives of that kind fail, whereas Drives
	// covers any combination. They are nil unless the cluster has metadata drives.
	DataDrives     *Tolerance `json:"data_drives,omitempty"`
	MetadataDrives *Tolerance `json:"metadata_drives,omitempty"`
}

// Tolerance holds the number of failures that reads and writes can each survive. A value of -1
// means that those requests may already be failing.
type Tolerance struct {
	Reads  int `json:"reads"`
	Writes int `json:"writes"`
}

// RepairStatus combines the repair stats of all nodes. A node's counters are reset when it
// restarts.
type RepairStatus struct {
	FullRedundancy bool  `json:"full_redundancy"`
	Queued         int64 `json:"queued"` // objects or parts waiting for repair
	// LostData is the number of objects or parts that have too few shards left to be rebuilt. It
	// includes both queued and abandoned repairs.
	LostData int64 `json:"lost_data,omitempty"`
	// UnavailableData is the number of queued objects or parts that have bad shards, and too few others on online drives.
	UnavailableData int64          `json:"unavailable_data,omitempty"`
	DisputedData    int64          `json:"disputed_data,omitempty"` // queued objects or parts whose shards are inconsistent
	Rebuilt         int64          `json:"rebuilt_shards"`
	Failed          int64          `json:"failed_rebuilds"` // failed rebuilds are retried later
	Garbage         int64          `json:"garbage_data"`    // deleted data whose shards still exist
	Reclaimed       int64          `json:"reclaimed_data"`
	Orphans         int64          `json:"orphan_shards"`
	AfterSeconds    int64          `json:"repair_after_seconds"`
	Waiting         []OfflineDrive `json:"waiting,omitempty"` // unreachable drives not yet marked as lost
	Lost            []LostDrive    `json:"lost,omitempty"`    // drives whose data is being rebuilt elsewhere

	RebuiltBytes   int64 `json:"rebuilt_bytes"`
	LeftBytes      int64 `json:"left_bytes"` // estimated size of the shards that are still to be rebuilt
	BytesPerSecond int64 `json:"bytes_per_second"`
	EtaSeconds     int64 `json:"eta_seconds,omitempty"`  // estimated time left; 0 if unknown
	LimitPerNode   int64 `json:"limit_bytes_per_second"` // 0 if there is no limit
}

// OfflineDrive describes an unreachable drive that has not been marked as lost yet.
type OfflineDrive struct {
	Drive   string    `json:"drive"`
	Since   time.Time `json:"since"`       // as seen by the reporting node
	GivenUp time.Time `json:"given_up_at"` // when the drive will be marked as lost, by the reporting node's clock
	// TooFewDrives is set if the drive will not be marked as lost, because too few other drives
	// remain or have space. NoSpace is also set in the second case.
	TooFewDrives bool   `json:"too_few_drives,omitempty"`
	NoSpace      bool   `json:"no_space,omitempty"`
	Shards       int64  `json:"shards"`         // last known shard count
	Node         string `json:"node,omitempty"` // node name
	Path         string `json:"path,omitempty"`
	Error        string `json:"error,omitempty"` // the error that took it offline
}

// LostDrive describes a drive that was marked as lost.
type LostDrive struct {
	Drive   string `json:"drive"`
	Node    string `json:"node,omitempty"`
	Path    string `json:"path,omitempty"`
	Removed bool   `json:"removed,omitempty"` // removed by an operator
}

// RebalanceStatus combines the rebalancing stats of all nodes.
type RebalanceStatus struct {
	Paused bool `json:"paused"`
	// LimitPerNode is the rate limit in bytes per second. LimitDefault is set if no operator has
	// changed the limit.
	LimitPerNode int64 `json:"limit_bytes_per_second"`
	LimitDefault bool  `json:"limit_is_default,omitempty"`
	// Surveyed is set once all nodes have scanned their records and replicas, so that the remaining
	// work is known.
	Surveyed      bool  `json:"surveyed"`
	Scanned       int64 `json:"scanned_records"`
	MovedShards   int64 `json:"moved_shards"`
	MovedBytes    int64 `json:"moved_bytes"`
	LeastBytes    int64 `json:"least_bytes"` // minimum number of bytes that the current layout change must move
	LeftShards    int64 `json:"left_shards"`
	LeftBytes     int64 `json:"left_bytes"`
	WaitingShards int64 `json:"waiting_shards"` // remaining shards that no drive can accept now
	// CrowdedData is the number of objects or parts that would be unreadable if one node failed,
	// because that node holds too many of their shards.
	CrowdedData   int64 `json:"crowded_data,omitempty"`
	MovedReplicas int64 `json:"moved_replicas"` // since each node started
	// LeftReplicas is the number of replicas that are known to need moving. Such a replica is
	// either on a draining drive or the next one that its group will move.
	LeftReplicas   int64 `json:"left_replicas"`
	BytesPerSecond int64 `json:"bytes_per_second"`
	EtaSeconds     int64 `json:"eta_seconds,omitempty"`
}

// ScrubStatus combines the scrub state of all nodes.
type ScrubStatus struct {
	Running bool `json:"running"`
	Paused  bool `json:"paused,omitempty"`
	// LimitPerDrive is the rate limit in bytes per second. LimitDefault is set if no operator has
	// changed the limit.
	LimitPerDrive int64 `json:"limit_bytes_per_second,omitempty"`
	LimitDefault  bool  `json:"limit_is_default,omitempty"`
	// Done is the number of shards checked by the running scrubs. It also includes the shards of
	// scrubs that finished while the others were still running.
	Done  int64 `json:"done_shards"`
	Total int64 `json:"total_shards"` // total number of shards in the scrubs that Done covers
	ScrubFindings
	// Incomplete is set if the last scrub of any node could not read everything.
	Incomplete bool `json:"incomplete,omitempty"`
	// Oldest is the earliest of the times at which the nodes last completed a scrub. It is omitted
	// if any node has never completed a scrub.
	Oldest time.Time   `json:"last_complete,omitzero"`
	Nodes  []NodeScrub `json:"nodes,omitempty"`
}

// ScrubFindings holds scrub results. Verified, Damaged and SilentlyCorrupt are shard counts that
// accumulate from the time each node started. The other fields refer to the last scrub.
type ScrubFindings struct {
	Verified int64 `json:"verified_shards"`
	Damaged  int64 `json:"damaged_shards"`
	// SilentlyCorrupt counts the corrupt shards that were detected by comparison with the other
	// shards. Damaged includes this count.
	SilentlyCorrupt int64 `json:"wrong_shards,omitempty"`
	// Undecided counts the objects or parts whose shards are inconsistent and whose corrupt shard
	// cannot be identified.
	Undecided int64 `json:"undecided_data,omitempty"`
	// Unrecoverable counts the objects or parts that have more corrupt or missing shards than parity.
	Unrecoverable int64 `json:"unrecoverable_data,omitempty"`
	Unread        int64 `json:"unread_shards,omitempty"` // shards on drives that did not respond
	// The following fields hold the results of the last deep scrub. ReadObjects counts intact objects,
	// and DamagedObjects counts checksum failures. ClosedObjects counts objects that were checked
	// without their key, and UnreadObjects counts objects that could not be read.
	ReadObjects    int64 `json:"read_objects,omitempty"`
	DamagedObjects int64 `json:"damaged_objects,omitempty"`
	ClosedObjects  int64 `json:"client_key_objects,omitempty"`
	UnreadObjects  int64 `json:"unread_objects,omitempty"`
}

// NodeScrub describes the scrub on one node, which covers the metadata groups assigned to that
// node.
type NodeScrub struct {
	Node    string    `json:"node"`
	Name    string    `json:"name,omitempty"`
	Running bool      `json:"running"`
	Deep    bool      `json:"deep,omitempty"` // the scrub also reads whole objects
	Began   time.Time `json:"began,omitzero"`
	Done    int64     `json:"done_shards"`
	Total   int64     `json:"total_shards"`
	ScrubFindings
	Complete int64 `json:"complete"` // number of completed scrubs
	// Incomplete is set if the last scrub could not read everything.
	Incomplete bool      `json:"incomplete,omitempty"`
	Last       time.Time `json:"last,omitzero"`
	// NeverDeep is set if no deep scrub has completed since the node started. Releases up to 0.5.0
	// never set it.
	NeverDeep bool `json:"never_deep,omitempty"`
	// Resumed is set if the last completed scrub began before the node was restarted.
	Resumed bool `json:"resumed,omitempty"`
	// Overrun is set if the running scrub is too slow to finish within the scrub interval.
	Overrun       bool  `json:"overrun,omitempty"`
	LimitPerDrive int64 `json:"limit_bytes_per_second,omitempty"`
}

// Capacity holds the combined size of all data drives in use, in bytes.
type Capacity struct {
	Total int64 `json:"total_bytes"`
	Free  int64 `json:"free_bytes"`
	// Reclaimable is the space of deleted data that the drives free when it is needed. It is not part
	// of Free.
	Reclaimable int64 `json:"reclaimable_bytes"`
	// Offline is the total size of the unreachable drives. Their free space is unknown.
	Offline int64 `json:"away_bytes"`
	// UsableFree estimates how many more bytes of object data can be stored at full redundancy,
	// taking placement, reserved and reclaimable space into account. Usable adds the space in use
	// (Total - Free - Reclaimable), after subtracting its parity overhead.
	Usable     int64 `json:"usable_bytes"`
	UsableFree int64 `json:"usable_free_bytes"`
	// SmallObjectOverhead is the extra space that small objects use because they are stored with
	// fewer data shards.
	SmallObjectOverhead int64 `json:"small_object_overhead_bytes,omitempty"`
}
