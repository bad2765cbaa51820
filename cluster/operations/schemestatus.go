package operations

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/release"
)

// SchemeStatus describes the schemes of the stored data, and the progress of re-encoding. Counts are
// of objects or parts, and sizes exclude parity unless stated otherwise. Inline objects have no
// scheme, and are not included.
type SchemeStatus struct {
	// Done is set if all data and all metadata groups conform to the cluster's scheme.
	Done bool `json:"done"`
	// Counted is set if the amounts are complete and current. They are not while a group is
	// unavailable, and shortly after an upgrade.
	Counted bool `json:"counted"`
	// Data starts with the scheme that has the fewest parity shards.
	Data      []SchemeData `json:"data"`
	LeftCount int64        `json:"left_count"`
	LeftBytes int64        `json:"left_bytes"`
	// BytesPerSecond is the rate at which new shards are written, including parity.
	BytesPerSecond int64 `json:"bytes_per_second"`
	EtaSeconds     int64 `json:"eta_seconds,omitempty"`
	// Waiting counts the data that needs a drive that is offline or full. Failed counts the data
	// whose last attempt failed, and LastError is the cause of one such failure.
	Waiting   int64  `json:"waiting_count,omitempty"`
	Failed    int64  `json:"failed_count,omitempty"`
	LastError string `json:"last_error,omitempty"`
	// Replicas is the number of voters that each metadata group should have, and GroupsLeft is the
	// number of groups that do not have them yet.
	Replicas   int `json:"replicas"`
	GroupsLeft int `json:"groups_left"`
	// FullWidth is set if small objects use all data shards of the scheme.
	FullWidth bool `json:"full_width"`
	// WriteScheme is the narrower scheme that new data gets while too few drives are online.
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
	Failed         int64  `json:"failed,omitempty"`
	LastError      string `json:"last_error,omitempty"`
}

const (
	// usageTimeout limits the query for the data per scheme, so that a group without a leader does
	// not delay the status.
	usageTimeout = 2 * time.Second
	// maxUsageAge is how long SchemeTotals reuses the result of a query.
	maxUsageAge = 5 * time.Second
)

// usageSample is the data per scheme as of the latest query.
type usageSample struct {
	usage shardmove.SchemeUsage
	at    time.Time
}

// querySchemeUsage returns the data per scheme. If the query fails, it returns the previous result,
// marked as not counted.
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

// requireSchemeUsage sets p.usage, and returns an error if it is not complete.
func (o *Operator) requireSchemeUsage(ctx context.Context, p *clusterState) error {
	if p.usage = o.querySchemeUsage(ctx, p.View.Level); !p.usage.Counted {
		return kind.New(kind.Unavailable, "usage statistics per erasure coding scheme are not available yet; try again later")
	}
	return nil
}

// SchemeTotals returns the number of bytes that have to be re-encoded, and the lowest number of
// parity shards of any data. The result can be maxUsageAge old.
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

// schemeStatus returns nil until the protocol level allows other schemes than the cluster's.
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
			if r.Failed > 0 {
				s.LastError = r.LastError
			}
		}
	}
	if s.BytesPerSecond > 0 && !cs.View.Settings.GetRebalancePaused() {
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
// groups that have another number or no leader.
func (cs *clusterState) replicaProgress() (wanted, groupsLeft int) {
	if !cs.UsesRoles() {
		return cs.maxVoters(), 0
	}
	wanted, _ = cs.ReplicaTargets()
	for i := range cs.groups {
		if len(voters(&cs.groups[i])) != wanted {
			groupsLeft++
		}
	}
	return wanted, groupsLeft
}

// problems returns a message if re-encoding fails.
func (s *SchemeStatus) problems() []string {
	if s == nil || s.Failed == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d objects or parts could not be re-encoded and will be retried: %s", s.Failed, s.LastError)}
}
