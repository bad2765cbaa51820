package telemetry

// ReplicationStats holds the replication counters for one bucket and target. They cover one node's
// activity since that node started.
type ReplicationStats struct {
	Target   string `json:"target"`
	Bucket   string `json:"bucket"`
	Versions uint64 `json:"versions"`
	Bytes    uint64 `json:"bytes"`
	// Failed counts the versions whose replication to the target has failed permanently. FailedHour
	// and FailedMinute count such failures in the last hour and the last minute.
	Failed       uint64 `json:"failed"`
	FailedHour   uint64 `json:"failed_hour"`
	FailedMinute uint64 `json:"failed_minute"`
}
