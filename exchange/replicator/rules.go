package replicator

import (
	"cmp"
	"slices"

	"holdfast/bucket/replication"
	"holdfast/bucket/tagging"
	"holdfast/object"
	"holdfast/seal"
)

// Names of replication events. Each starts with the prefix object.ReplicaEvent.
const (
	eventPut      = object.ReplicaEvent + "Put"
	eventExisting = object.ReplicaExisting
)

// offerThreshold returns the minimum object size, in bytes, for which the destination is asked
// whether it needs the data before the data is sent. The threshold is lower for events where the
// destination is more likely to have the data already.
func offerThreshold(event string) int64 {
	switch event {
	case eventPut:
		return 1 << 20
	case eventExisting:
		return 64 << 10
	}
	return 0
}

// highestPriorityRules returns, for each destination bucket, the highest-priority enabled rule that
// matches a version.
func winningRules(c bucketRules, i *object.Info) (all []*replication.Rule) {
	for n := range c.config.Rules {
		r := &c.config.Rules[n]
		if !r.Enabled || !ruleMatches(r, i) {
			continue
		}
		at := slices.IndexFunc(all, func(other *replication.Rule) bool {
			return other.Destination.BucketName() == r.Destination.BucketName() && c.targetOf(other) == c.targetOf(r)
		})
		switch {
		case at < 0:
			all = append(all, r)
		case r.Priority > all[at].Priority:
			all[at] = r
		}
	}
	return all
}

// targetName returns the name of a rule's target, or the default target if the rule specifies none.
func (c *bucketRules) targetOf(r *replication.Rule) string {
	return cmp.Or(r.Destination.TargetName(), c.defaultTarget)
}

// applicableRules returns the rules that replicate a version to this peer, one per destination
// bucket.
func (p *Peer) applicableRules(c bucketRules, i *object.Info, event string) []*replication.Rule {
	return slices.DeleteFunc(winningRules(c, i), func(r *replication.Rule) bool { return c.targetOf(r) != p.name || !shouldReplicate(r, i, event) })
}

// versionTargets returns the names of all targets that should receive a version.
func targetsFor(c bucketRules, i *object.Info, event string) (all []string) {
	for _, r := range winningRules(c, i) {
		if name := c.targetOf(r); shouldReplicate(r, i, event) && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// ruleMatches reports whether the filter of a rule matches a version.
func ruleMatches(r *replication.Rule, i *object.Info) bool {
	tags, err := tagging.ParseHeader(i.Tags)
	return err == nil && r.Matches(i.Key, i.Size, tags, i.DeleteMarker)
}

// shouldReplicate reports whether a matching rule replicates a version. Failed versions are retried
// on every scan of the bucket. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-what-is-isnt-replicated.html
func shouldReplicate(r *replication.Rule, i *object.Info, event string) bool {
	waits := i.Replication == replication.Pending || i.Replication == replication.Failed
	switch {
	case i.DeleteMarker && (r.DeleteMarkers != replication.On && !r.Legacy || i.Replication == replication.Expired):
		return false
	case i.SSE.Method == seal.SSEKMS && r.KMSEncrypted != replication.On:
		return false
	case i.Replication == replication.Replica:
		return r.ReplicaModifications == replication.On && !i.Changed.IsZero()
	case event == eventExisting && !waits:
		return r.ExistingObjects == replication.On || isMetadataOnly(r, i, event)
	}
	return true
}

// isMetadataOnly reports whether only the tags and locks of a version should be sent. There are two
// such cases:
//
//   - The version is a modified replica. Its original may have been permanently deleted and must
//     not be recreated.
//   - A scan found a version that changed after it was replicated. The event for the change may
//     have been dropped.
func isMetadataOnly(r *replication.Rule, i *object.Info, event string) bool {
	arrived := event == eventExisting && i.Replication == replication.Completed && r.ExistingObjects != replication.On
	return !i.Changed.IsZero() && (i.Replication == replication.Replica || arrived)
}
