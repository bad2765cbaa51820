package replication

import "holdfast/bucket/tagging"

// Replication statuses of a version, as defined by S3. A version without a status is not
// replicated.
const (
	Pending   = "PENDING"
	Completed = "COMPLETED"
	Failed    = "FAILED"
	Replica   = "REPLICA"
	// Expired is the status of a delete marker created by a lifecycle rule. Such a marker is not
	// replicated, because each cluster applies its own lifecycle rules. Clients never see this
	// status.
	Expired = "EXPIRED"
)

// Matches reports whether a version matches the rule's filter. A delete marker has no tags.
func (r *Rule) Matches(key string, size int64, tags tagging.Set, isDeleteMarker bool) bool {
	if isDeleteMarker {
		return r.Filter.MatchesKey(key) && len(r.Filter.Tags) == 0
	}
	return r.Filter.Matches(key, size, tags)
}
