package health

// Code identifies a kind of problem. Codes are a stable interface. Each one has a row in
// docs/recover/troubleshooting.md, which explains it.
type Code string

// Problems of nodes.
const (
	NodeUnreachable     Code = "node-unreachable"
	NodeUnresponsive    Code = "node-unresponsive"
	NodePartitioned     Code = "node-partitioned"
	NodeOverloaded      Code = "node-overloaded"
	LinkBroken          Code = "link-broken"
	LinkSlow            Code = "link-slow"
	CopyRejected        Code = "copy-rejected"
	ClockSkew           Code = "clock-skew"
	CertificateExpiring Code = "certificate-expiring"
	CertificateInvalid  Code = "certificate-invalid"
	LimitTooLow         Code = "limit-too-low"
	BootstrapFailed     Code = "bootstrap-failed"
	LDAPFailing         Code = "ldap-failing"
	CredentialsDiffer   Code = "credentials-differ"
	PasswordWeak        Code = "password-weak"
	ProxyUntrusted      Code = "proxy-untrusted"
	VersionsDiffer      Code = "versions-differ"
	UpgradePausesWrites Code = "upgrade-pauses-writes"
)

// Problems of drives.
const (
	DriveUnreachable     Code = "drive-unreachable"
	DriveOffline         Code = "drive-offline"
	DriveUnused          Code = "drive-unused"
	DriveLost            Code = "drive-lost"
	DriveFull            Code = "drive-full"
	DriveSlow            Code = "drive-slow"
	DriveReadErrors      Code = "drive-read-errors"
	MetadataDriveFilling Code = "metadata-drive-filling"
	MetadataDriveFull    Code = "metadata-drive-full"
)

// Problems of data and metadata.
const (
	QuorumLost            Code = "quorum-lost"
	GroupLeaderless       Code = "group-leaderless"
	GroupDegraded         Code = "group-degraded"
	MetadataRecovered     Code = "metadata-recovered"
	MetadataQuarantined   Code = "metadata-quarantined"
	MetadataCorrupt       Code = "metadata-corrupt"
	MetadataCopiesMissing Code = "metadata-copies-missing"
	MetadataBacklog       Code = "metadata-backlog"
	MetadataCopyBlocked   Code = "metadata-copy-blocked"
	DataUnavailable       Code = "data-unavailable"
	WritesFailing         Code = "writes-failing"
	SpaceLow              Code = "space-low"
	ObjectsLost           Code = "objects-lost"
	ObjectsCorrupt        Code = "objects-corrupt"
	ShardsInconsistent    Code = "shards-inconsistent"
	ShardsMissing         Code = "shards-missing"
	RebuildBlocked        Code = "rebuild-blocked"
	ShardsUnplaceable     Code = "shards-unplaceable"
	RedundancyReduced     Code = "redundancy-reduced"
	PlacementLimited      Code = "placement-limited"
)

// Problems of background work.
const (
	JobFailing         Code = "job-failing"
	JobStalled         Code = "job-stalled"
	ScrubPaused        Code = "scrub-paused"
	ScrubSlow          Code = "scrub-slow"
	RebalancePaused    Code = "rebalance-paused"
	ReencodeBlocked    Code = "reencode-blocked"
	ReencodeFailing    Code = "reencode-failing"
	BackupOverdue      Code = "backup-overdue"
	TargetFailing      Code = "target-failing"
	ReplicationDenied  Code = "replication-denied"
	ReplicationRefused Code = "replication-refused"
	CleanupNeeded      Code = "cleanup-needed"
	CheckFailed        Code = "check-failed"
	Other              Code = "other" // reported by release 0.4.0 or earlier
)

// Problems of a takeover of MinIO's drives.
const (
	TakeoverWaiting    Code = "takeover-waiting"
	TakeoverIncomplete Code = "takeover-incomplete"
	MinIOUnconverted   Code = "minio-unconverted"
	MinIOFilesRemain   Code = "minio-files-remain"
)

// Severity tells how urgent a problem is.
type Severity string

// The severities, from the most to the least urgent.
const (
	Critical Severity = "critical" // requests fail, or data is at risk now
	Warning  Severity = "warning"  // needs attention before it becomes critical
	Notice   Severity = "notice"   // affects only speed, placement or tidiness
)

// Severity returns the severity of the problems that have the code.
func (c Code) Severity() Severity {
	switch c {
	case QuorumLost, GroupLeaderless, DataUnavailable, WritesFailing, MetadataDriveFull, ObjectsLost, ObjectsCorrupt, ShardsInconsistent, CertificateInvalid:
		return Critical
	case NodeOverloaded, LinkSlow, DriveSlow, DriveReadErrors, PlacementLimited, CleanupNeeded, MinIOFilesRemain:
		return Notice
	}
	return Warning
}

// causes returns the codes of the problems that can cause c, the most likely first. The relation has
// no cycles.
func (c Code) causes() []Code {
	outage := []Code{NodeUnreachable, DriveOffline, DriveUnreachable}
	switch c {
	case NodeUnreachable, NodeUnresponsive:
		return []Code{NodeOverloaded, LinkBroken}
	case NodePartitioned:
		return []Code{LinkBroken}
	case DriveUnreachable:
		return []Code{NodeUnreachable, NodeUnresponsive, LinkBroken}
	case DriveLost, RebuildBlocked:
		return []Code{NodeUnreachable}
	case QuorumLost, GroupLeaderless, DataUnavailable, GroupDegraded, MetadataCopiesMissing:
		return append(outage, NodeUnresponsive, DriveLost, MetadataCorrupt, MetadataCopyBlocked)
	case WritesFailing, SpaceLow, ShardsUnplaceable, ReencodeBlocked:
		return append(outage, DriveFull, DriveLost)
	case RedundancyReduced:
		return append(outage, NodeUnresponsive, DriveLost, MetadataCorrupt, ObjectsLost, ObjectsCorrupt, ShardsInconsistent, ShardsMissing,
			NodePartitioned, GroupLeaderless, GroupDegraded, MetadataCopiesMissing)
	case JobFailing, JobStalled, BackupOverdue, CheckFailed:
		return []Code{QuorumLost, GroupLeaderless, DataUnavailable, WritesFailing}
	}
	return nil
}
