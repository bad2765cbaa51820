package telemetry

// ReplicationStats holds a node's bucket replication counters for one bucket and target since the
// node started.
type ReplicationStats struct {
	Target   string `json:"target"`
	Bucket   string `json:"bucket"`
	Versions uint64 `json:"versions"`
	Bytes    uint64 `json:"bytes"`
	// Failed counts the versions that can never be replicated to the target. FailedHour and
	// FailedMinute cover the last hour and minute.
	Failed       uint64 `json:"failed"`
	FailedHour   uint64 `json:"failed_hour"`
	FailedMinute uint64 `json:"failed_minute"`
}
