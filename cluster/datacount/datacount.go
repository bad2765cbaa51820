// Package datacount keeps each group's counts of its data records complete. A group counts its records
// by scheme, and by the distribution of their shards over nodes and zones (see package fsm). Every
// write updates the counts, so the job has work only in two cases: the group has records that it has
// not counted yet, or a drive has been added or has changed its node or zone.
package datacount

import (
	"context"
	"fmt"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/release"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

const (
	// pollInterval is how often the cached layout is checked for changes.
	pollInterval = time.Second
	// countDelay is the pause between the commands that count the records of a group.
	countDelay = 20 * time.Millisecond
	// concurrency is the number of groups that a node counts concurrently. Each command occupies the
	// replicas for several milliseconds, which delays client requests.
	concurrency = 2
)

// Leadership provides the state of the groups that this node leads. It is implemented by
// *replica.Host.
type Leadership interface {
	LeaderState(group uint32) (term, applied uint64)
}

// Job returns the job that keeps the counts of the object groups complete.
func Job(m shardmove.Metadata, layout shardmove.Layout, leadership Leadership, now func() time.Time) jobs.Job {
	return jobs.Job{
		Name: "count", Unit: "step", Scope: jobs.ObjectGroups, Interval: pollInterval, Concurrency: concurrency,
		Start: func(group uint32) jobs.Task {
			t := &task{metadata: m, layout: layout, leadership: leadership, now: now, group: group}
			return jobs.Task{Step: t.step}
		},
	}
}

// task maintains the counts of one group.
type task struct {
	metadata   shardmove.Metadata
	layout     shardmove.Layout
	leadership Leadership
	now        func() time.Time
	group      uint32
	complete   epoch // when the counts were last found to be complete
}

// epoch identifies a period in which complete counts stay complete. It includes the term, because
// another leader or a restore may have changed the group.
type epoch struct{ layout, term uint64 }

// step sends at most one batch of work to the group. It sends nothing, not even a query, if the
// counts are known to be complete.
func (t *task) step(ctx context.Context) error {
	v := t.layout.View()
	term, _ := t.leadership.LeaderState(t.group)
	current := epoch{v.Version, term}
	if v.Level < release.SchemeChanges || current == t.complete {
		return nil
	}
	a, err := t.metadata.Query(ctx, t.group, &metapb.Query{Op: &metapb.Query_GetSchemeUsage{GetSchemeUsage: &metapb.GetSchemeUsage{}}})
	if err != nil {
		return fmt.Errorf("datacount: query group %d: %w", t.group, err)
	}
	counted := a.Counted && (a.ShapeIndex == nil || a.ShapeIndex.Counted)
	if drives := changedLocations(v, a.ShapeIndex); len(drives) > 0 {
		cmd := &metapb.Command{Op: &metapb.Command_LocateDrives{LocateDrives: &metapb.LocateDrives{Drives: drives}}}
		if _, err := t.apply(ctx, release.Shapes, cmd); err != nil {
			return fmt.Errorf("datacount: send the locations of drives to group %d: %w", t.group, err)
		}
		counted = false
	}
	if !counted {
		res, err := t.apply(ctx, release.SchemeChanges, &metapb.Command{Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}})
		if err != nil {
			return fmt.Errorf("datacount: count the data of group %d: %w", t.group, err)
		}
		if jobs.Advance(ctx, 1); !res.Counted {
			jobs.RunAgainIn(ctx, countDelay)
			return nil
		}
	}
	t.complete = current
	return nil
}

func (t *task) apply(ctx context.Context, needs release.Level, cmd *metapb.Command) (*metapb.Result, error) {
	cmd.NowMs, cmd.Needs = t.now().UnixMilli(), uint32(needs)
	return t.metadata.Apply(ctx, t.group, cmd)
}

// changedLocations returns the encoded locations of the data drives that the index lacks or has
// elsewhere. It returns nil if the cluster's protocol level does not support shapes.
func changedLocations(v *cluster.View, index *metapb.ShapeIndex) (encoded []byte) {
	if v.Level < release.Shapes {
		return nil
	}
	var changed []fsm.DriveLocation
	for i := range v.Drives {
		d := &v.Drives[i]
		if l := fsm.NewDriveLocation(d.ID, d.Node, d.Zone); !d.Metadata && !fsm.HasLocation(index, l) {
			changed = append(changed, l)
		}
	}
	for _, l := range changed[:min(len(changed), fsm.MaxLocations)] {
		encoded = l.Append(encoded)
	}
	return encoded
}
