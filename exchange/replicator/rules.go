package replicator

import (
	"cmp"
	"slices"

	"holdfast/bucket/replication"
	"holdfast/bucket/tagging"
	"holdfast/object"
	"holdfast/seal"
)

// Names of replication events, which start with object.ReplicaEvent.
const (
	eventPut      = object.ReplicaEvent + "Put"
	eventExisting = object.ReplicaExisting
)

// offerThreshold returns the object size in bytes from which a version is offered to the
// destination before its data is sent. The threshold is lower for events where the destination is
// more likely to have the data already.
func offerSize(event string) int64 {
	switch event {
	case eventPut:
		return 1 << 20
	case eventExisting:
		return 64 << 10
	}
	return 0
}

// winningRules returns, for each destination bucket, the highest-priority enabled rule that matches
// a version.
func deciding(c parsed, i *object.Info) (all []*replication.Rule) {
	for n := range c.config.Rules {
		r := &c.config.Rules[n]
		if !r.Enabled || !covers(r, i) {
			continue
		}
		at := slices.IndexFunc(all, func(other *replication.Rule) bool {
			return other.Destination.Name() == r.Destination.Name() && c.storeOf(other) == c.storeOf(r)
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

// targetOf returns the name of a rule's target.
func (c *parsed) storeOf(r *replication.Rule) string { return cmp.Or(r.Destination.Store(), c.store) }

// applicableRules returns the rules that replicate a version to this peer, one per destination
// bucket.
func (p *Peer) destinations(c parsed, i *object.Info, event string) []*replication.Rule {
	return slices.DeleteFunc(deciding(c, i), func(r *replication.Rule) bool { return c.storeOf(r) != p.name || !wants(r, i, event) })
}

// targetsFor returns the names of all targets that should receive a version.
func stores(c parsed, i *object.Info, event string) (all []string) {
	for _, r := range deciding(c, i) {
		if name := c.storeOf(r); wants(r, i, event) && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// ruleMatches reports whether the filter of a rule matches a version.
func covers(r *replication.Rule, i *object.Info) bool {
	tags, err := tagging.ParseHeader(i.Tags)
	return err == nil && r.Covers(i.Key, i.Size, tags, i.DeleteMarker)
}

// shouldReplicate reports whether a matching rule replicates a version. Failed versions are retried
// on every scan of the bucket. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-what-is-isnt-replicated.html
func wants(r *replication.Rule, i *object.Info, event string) bool {
	waits := i.Replication == replication.Pending || i.Replication == replication.Failed
	switch {
	case i.DeleteMarker && (r.DeleteMarkers != replication.On && !r.Legacy || i.Replication == replication.Expired):
		return false
	case i.SSE.Method == seal.SSEKMS && r.KMSEncrypted != replication.On:
		return false
	case i.Replication == replication.Replica:
		return r.ReplicaModifications == replication.On && !i.Changed.IsZero()
	case event == eventExisting && !waits:
		return r.ExistingObjects == replication.On || changesAlone(r, i, event)
	}
	return true
}

// isMetadataOnly reports whether only the tags and locks of a version should be sent. This applies
// to a modified replica, whose original may have been permanently deleted and must not be
// recreated. It also applies when a scan finds a replicated version that has since changed, because
// the change event may have been dropped.
func changesAlone(r *replication.Rule, i *object.Info, event string) bool {
	arrived := event == eventExisting && i.Replication == replication.Completed && r.ExistingObjects != replication.On
	return !i.Changed.IsZero() && (i.Replication == replication.Replica || arrived)
}
