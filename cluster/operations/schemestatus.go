package operations

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta/raftgroup"
)

// SchemeStatus describes the schemes of the stored data and the progress of re-encoding. Counts
// refer to objects or parts, and sizes exclude parity unless stated otherwise. Inline objects have
// no scheme and are not included.
type SchemeStatus struct {
	// Done is set if all data and all metadata groups conform to the cluster's scheme.
	Done bool `json:"done"`
	// Counted is set if the counts and sizes are complete and up to date. It is false while a group
	// is unavailable and for a short time after an upgrade.
	Counted bool `json:"counted"`
	// Data lists the amount of data per scheme, starting with the scheme that has the least parity.
	Data      []SchemeData `json:"data"`
	LeftCount int64        `json:"left_count"`
	LeftBytes int64        `json:"left_bytes"`
	// BytesPerSecond is the rate at which new shards are written, including parity.
	BytesPerSecond int64 `json:"bytes_per_second"`
	EtaSeconds     int64 `json:"eta_seconds,omitempty"`
	// Waiting is the number of objects or parts that are blocked by an offline or full drive.
	// Failed is the number whose last re-encoding attempt failed, and LastError is the cause of one
	// such failure.
	Waiting   int64  `json:"waiting_count,omitempty"`
	Failed    int64  `json:"failed_count,omitempty"`
	LastError string `json:"last_error,omitempty"`
	// NoSpace and TooFewDrives are the parts of Waiting that need more space and more drives.
	NoSpace      int64 `json:"no_space_count,omitempty"`
	TooFewDrives int64 `json:"too_few_drives_count,omitempty"`
	// Replicas is the number of voters that each metadata group should have, and GroupsLeft is the
	// number of groups that do not have them yet, or whose standbys are not complete and caught up.
	Replicas   int `json:"replicas"`
	GroupsLeft int `json:"groups_left"`
	// FullWidth is set if small objects use all data shards of the scheme.
	FullWidth bool `json:"full_width"`
	// WriteScheme is the narrower scheme used for new data while too few drives are online.
	WriteScheme string `json:"write_scheme,omitempty"`
	// Suggested is a scheme that fits the cluster better, and Benefit describes its advantage.
	Suggested string `json:"suggested,omitempty"`
	Benefit   string `json:"benefit,omitempty"`
}

// SchemeData is the amount of data with one scheme and state.
type SchemeData struct {
	Scheme      string `json:"scheme"`
	State       string `json:"state"`
	Count       int64  `json:"count"`
	Bytes       int64  `json:"bytes"`
	StoredBytes int64  `json:"stored_bytes"` // including parity
}

// States of SchemeData. Data in the last two states will be re-encoded.
const (
	DataCurrent = "current" // has the cluster's scheme
	DataSmall   = "small"   // has fewer data shards because of its size
	DataNarrow  = "narrow"  // has the cluster's parity, but too few data shards
	DataOld     = "old"     // has any other scheme
)

// ReencodeReport describes the re-encoding on one node.
type ReencodeReport struct {
	BytesPerSecond int64  `json:"bytes_per_second,omitempty"`
	Waiting        int64  `json:"waiting,omitempty"`
	NoSpace        int64  `json:"no_space,omitempty"`
	TooFewDrives   int64  `json:"too_few_drives,omitempty"`
	Failed         int64  `json:"failed,omitempty"`
	LastError      string `json:"last_error,omitempty"`
}

const (
	// usageTimeout is the timeout for querying the usage per scheme. It keeps a group without a
	// leader from delaying the status.
	usageTimeout = 2 * time.Second
	// maxUsageAge is how long SchemeTotals reuses the result of a query.
	maxUsageAge = 5 * time.Second
)

// usageSample holds the result and the time of the latest query for the usage per scheme.
type usageSample struct {
	usage shardmove.SchemeUsage
	at    time.Time
}

// querySchemeUsage returns the amount of data stored with each scheme. If the query fails, it
// returns the previous result with Counted set to false.
func (o *Operator) querySchemeUsage(ctx context.Context, level release.Level) shardmove.SchemeUsage {
	if level < release.SchemeChanges {
		return shardmove.SchemeUsage{}
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	usage, err := shardmove.QuerySchemeUsage(ctx, o.cfg.Metadata)
	if last := o.lastUsage.Load(); err != nil && last != nil {
		usage.Classes = last.usage.Classes
	}
	o.lastUsage.Store(&usageSample{usage, o.cfg.Now()})
	return usage
}

// requireSchemeUsage queries the usage per scheme and stores it in cs.usage. It returns an error if
// the result is incomplete.
func (o *Operator) requireSchemeUsage(ctx context.Context, cs *clusterState) error {
	if cs.usage = o.querySchemeUsage(ctx, cs.View.Level); !cs.usage.Counted {
		return kind.New(kind.Unavailable, "usage statistics per erasure coding scheme are not available yet; try again later")
	}
	return nil
}

// SchemeTotals returns the number of bytes that await re-encoding, and the lowest parity of any
// scheme in use. The result is cached for up to maxUsageAge.
func (o *Operator) SchemeTotals(ctx context.Context) (pendingBytes int64, minParity int) {
	v := o.cfg.Layout.View()
	p := clusterState{DriveSet: &shardmove.DriveSet{View: v}}
	if last := o.lastUsage.Load(); last != nil && o.cfg.Now().Sub(last.at).Abs() < maxUsageAge {
		p.usage = last.usage
	} else {
		p.usage = o.querySchemeUsage(ctx, v.Level)
	}
	pending, _ := p.usage.Pending(v.SchemePolicy())
	return pending.Bytes, p.weakestScheme().M
}

// schemesInUse returns the cluster's scheme, followed by the other schemes of the stored data.
func (cs *clusterState) schemesInUse() []erasure.Scheme {
	all := []erasure.Scheme{cs.View.Scheme}
	for _, a := range cs.usage.ByScheme(cs.View.SchemePolicy()) {
		if a.Count > 0 && a.Scheme != cs.View.Scheme {
			all = append(all, a.Scheme)
		}
	}
	return all
}

// weakestScheme returns the scheme in use that has the fewest parity shards.
func (cs *clusterState) weakestScheme() erasure.Scheme {
	return slices.MinFunc(cs.schemesInUse(), func(a, b erasure.Scheme) int { return a.M - b.M })
}

// schemeStatus returns the schemes in use and the progress of re-encoding. It returns nil if the
// cluster's protocol level does not support scheme changes.
func (cs *clusterState) schemeStatus(reports []nodeReport) *SchemeStatus {
	if cs.View.Level < release.SchemeChanges {
		return nil
	}
	policy := cs.View.SchemePolicy()
	before, after := cs.usage.Pending(policy)
	s := &SchemeStatus{Counted: cs.usage.Counted, Data: cs.schemeData(), LeftCount: before.Count, LeftBytes: before.Bytes, FullWidth: policy.FullWidth}
	for i := range reports {
		if r := &reports[i].Reencode; s.LeftCount > 0 {
			s.BytesPerSecond, s.Waiting, s.Failed = s.BytesPerSecond+r.BytesPerSecond, s.Waiting+r.Waiting, s.Failed+r.Failed
			s.NoSpace, s.TooFewDrives = s.NoSpace+r.NoSpace, s.TooFewDrives+r.TooFewDrives
			if r.Failed > 0 {
				s.LastError = r.LastError
			}
		}
	}
	if s.BytesPerSecond > 0 && s.Waiting == 0 && !cs.View.Settings.GetRebalancePaused() {
		s.EtaSeconds = (after.Stored + s.BytesPerSecond - 1) / s.BytesPerSecond
	}
	if now := cs.writeScheme(); now != cs.View.Scheme {
		s.WriteScheme = now.String()
	}
	s.Replicas, s.GroupsLeft = cs.replicaProgress()
	if s.Done = s.Counted && s.LeftCount == 0 && s.GroupsLeft == 0; s.Done {
		s.Suggested, s.Benefit = cs.suggestScheme()
	}
	return s
}

func (cs *clusterState) schemeData() []SchemeData {
	all, target := []SchemeData{}, cs.View.Scheme
	for _, a := range cs.usage.ByScheme(cs.View.SchemePolicy()) {
		kept, pending := DataSmall, DataOld
		if a.Scheme == target {
			kept = DataCurrent
		}
		if a.Scheme.M == target.M && a.Scheme.K < target.K {
			pending = DataNarrow
		}
		all = append(all,
			SchemeData{a.Scheme.String(), kept, a.Count - a.Pending.Count, a.Bytes - a.Pending.Bytes, a.Stored - a.Pending.Stored},
			SchemeData{a.Scheme.String(), pending, a.Pending.Count, a.Pending.Bytes, a.Pending.Stored})
	}
	return slices.DeleteFunc(all, func(d SchemeData) bool { return d.Count == 0 })
}

// replicaProgress returns the number of voters that each group should have, and the number of
// groups that have no leader, a different number of voters or standbys, or a standby that has not
// caught up.
func (cs *clusterState) replicaProgress() (wanted, groupsLeft int) {
	if !cs.UsesRoles() && cs.countRegrowingGroups() == 0 {
		return cs.maxVoters(), 0
	}
	wanted, _ = cs.DesiredReplicaCounts()
	for i := range cs.groups {
		g := &cs.groups[i]
		lagging := slices.ContainsFunc(g.Members, func(m raftgroup.MemberStatus) bool { return m.Standby && !m.IsCaughtUpStandby() })
		if lagging || cs.FollowsScheme(g) && !cs.HasDesiredReplicas(g) {
			groupsLeft++
		}
	}
	return wanted, groupsLeft
}
