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

// offerThreshold returns the minimum object size, in bytes, for which the Peer checks whether the
// destination needs the data before sending it. The threshold is lower if the event suggests that
// the destination already has the data.
func offerThreshold(event string) int64 {
	switch event {
	case eventPut:
		return 1 << 20
	case eventExisting:
		return 64 << 10
	}
	return 0
}

// highestPriorityRules selects one rule per destination bucket. Among the enabled rules that match
// the version, it selects the rule with the highest priority.
func highestPriorityRules(rules bucketRules, info *object.Info) (winners []*replication.Rule) {
	for n := range rules.config.Rules {
		r := &rules.config.Rules[n]
		if !r.Enabled || !ruleMatches(r, info) {
			continue
		}
		at := slices.IndexFunc(winners, func(other *replication.Rule) bool {
			return other.Destination.BucketName() == r.Destination.BucketName() && rules.targetName(other) == rules.targetName(r)
		})
		switch {
		case at < 0:
			winners = append(winners, r)
		case r.Priority > winners[at].Priority:
			winners[at] = r
		}
	}
	return winners
}

// targetName returns the name of a rule's target, or the default target if the rule specifies none.
func (br *bucketRules) targetName(r *replication.Rule) string {
	return cmp.Or(r.Destination.TargetName(), br.defaultTarget)
}

// applicableRules returns the rules that replicate a version to this peer, one per destination
// bucket.
func (p *Peer) applicableRules(rules bucketRules, info *object.Info, event string) []*replication.Rule {
	return slices.DeleteFunc(highestPriorityRules(rules, info), func(r *replication.Rule) bool {
		return rules.targetName(r) != p.name || !shouldReplicate(r, info, event)
	})
}

// versionTargets returns the names of all targets that should receive a version.
func versionTargets(rules bucketRules, info *object.Info, event string) (names []string) {
	for _, r := range highestPriorityRules(rules, info) {
		if name := rules.targetName(r); shouldReplicate(r, info, event) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ruleMatches reports whether the filter of a rule matches a version.
func ruleMatches(rule *replication.Rule, info *object.Info) bool {
	tags, err := tagging.ParseHeader(info.Tags)
	return err == nil && rule.Matches(info.Key, info.Size, tags, info.DeleteMarker)
}

// shouldReplicate reports whether a version should be replicated under a rule whose filter it
// matches. A version that previously failed to replicate is retried on every scan of the bucket.
// See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-what-is-isnt-replicated.html
func shouldReplicate(rule *replication.Rule, info *object.Info, event string) bool {
	pending := info.Replication == replication.Pending || info.Replication == replication.Failed
	switch {
	case info.DeleteMarker && (rule.DeleteMarkers != replication.On && !rule.Legacy || info.Replication == replication.Expired):
		return false
	case info.SSE.Method == seal.SSEKMS && rule.KMSEncrypted != replication.On:
		return false
	case info.Replication == replication.Replica:
		return rule.ReplicaModifications == replication.On && wasModified(info)
	case event == eventExisting && !pending:
		return rule.ExistingObjects == replication.On || isMetadataOnly(rule, info, event)
	}
	return true
}

// wasModified reports whether the tags, locks or SSE-C key of a version have changed.
func wasModified(info *object.Info) bool {
	return !info.Changed.IsZero() || info.Sealed && info.RewrappedMs > 0
}

// isMetadataOnly reports whether only the tags, locks and envelope of a version should be sent.
// There are three such cases:
//
//   - The version is a modified replica. Its original may have been permanently deleted and must
//     not be recreated.
//   - A scan found a version that changed after it was replicated. The event for the change may
//     have been dropped.
//   - A version without a status has had its key rotated. The destination may have the version, from
//     an earlier rule or because it was imported from there. If not, the version predates the rule.
func isMetadataOnly(rule *replication.Rule, info *object.Info, event string) bool {
	arrived := event == eventExisting && info.Replication == replication.Completed && rule.ExistingObjects != replication.On
	return wasModified(info) && (info.Replication == replication.Replica || arrived) ||
		isUntrackedRotation(info) && event != eventPut && rule.ExistingObjects != replication.On
}

// isUntrackedRotation reports whether the SSE-C key of a version was rotated although the version
// has no replication status. It is then unknown whether the destination has the version.
func isUntrackedRotation(info *object.Info) bool {
	return info.Replication == "" && info.Sealed && info.RewrappedMs > 0
}
