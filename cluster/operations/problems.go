package operations

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/health"
	"holdfast/internal/release"
	"holdfast/meta/raftgroup"
)

// wholeCluster returns the subject of a problem that concerns no single node, drive or job.
func wholeCluster() health.Subject { return health.Subject{} }

// runCheck runs Config.Check, which may query any group. It does not wait for a group without a leader.
func (o *Operator) runCheck(ctx context.Context, leaderless bool) (l health.List) {
	if o.cfg.Check == nil || leaderless {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	l, err := o.cfg.Check(ctx)
	if err != nil {
		l.Add(health.CheckFailed, wholeCluster(), "Run the command again", "cannot check the event and replication targets: %v", err)
	}
	return l
}

// setProblems stores the complete list of problems, and derives the fields that predate it.
func (s *Status) setProblems(l health.List) {
	if !s.Redundancy.Full {
		l.Add(health.RedundancyReduced, wholeCluster(), "To follow the repair, run `holdfast admin repair status`", "redundancy is not full")
	}
	s.Problems = l.Linked()
	s.Trouble = s.Problems.Texts(func(p health.Problem) bool { return p.Severity != health.Notice && p.Code != health.RedundancyReduced })
	s.Placement = s.Problems.Texts(func(p health.Problem) bool { return p.Code == health.PlacementLimited })
	s.Notes = s.Problems.Texts(func(p health.Problem) bool { return p.Code == health.CleanupNeeded || p.Code == health.DriveReadErrors })
}

// UnmarshalJSON decodes a status. Release 0.4.0 and earlier report their problems only as text, from
// which it builds the list.
func (s *Status) UnmarshalJSON(data []byte) error {
	type fields Status // has no methods
	if err := json.Unmarshal(data, (*fields)(s)); err != nil || s.Problems != nil {
		return err
	}
	var l health.List
	addTexts(&l, health.Other, wholeCluster(), "", s.Trouble)
	addTexts(&l, health.PlacementLimited, wholeCluster(), "", s.Placement)
	addTexts(&l, health.CleanupNeeded, wholeCluster(), "", s.Notes)
	addSlowdowns(&l, s.Slow)
	s.setProblems(l)
	return nil
}

// addTexts adds one problem for each text, which includes its remedy.
func addTexts(l *health.List, code health.Code, subject health.Subject, prefix string, texts []string) {
	for _, text := range texts {
		l.Add(code, subject, "", "%s%s", prefix, text)
	}
}

// addAvailabilityProblem adds the worst way in which requests fail, if any do.
func (cs *clusterState) addAvailabilityProblem(l *health.List, t Tolerance) {
	switch lost := cs.groupsWithoutQuorum(); {
	case lost > 0:
		l.Add(health.QuorumLost, wholeCluster(), "Bring the missing nodes and drives back. Only if they are permanently lost, see `holdfast admin revive`",
			"%d of %d metadata groups have lost their quorum", lost, len(cs.groups))
	case len(cs.View.Drives) == 0:
	case t.Reads < 0 && cs.metadataTolerance(driveDomain) < 0 && cs.readTolerance(driveDomain, false) >= 0:
		l.Add(health.GroupLeaderless, wholeCluster(), "An election takes seconds if a quorum of its replicas is reachable; otherwise bring the missing nodes and drives back",
			"requests for some objects are blocked, because their metadata group has no leader")
	case t.Reads < 0:
		l.Add(health.DataUnavailable, wholeCluster(), "Bring them back", "too many drives are missing, so some data may be unreadable")
	case t.Writes < 0:
		l.Add(health.WritesFailing, wholeCluster(), "Bring drives back, or add more",
			"writes fail, because too few drives can accept data: scheme %s needs %d", cs.View.Scheme, cs.View.Scheme.WriteQuorum())
	}
}

// addObjectProblems adds the problems that repair, scrub and rebalancing have found.
func (s *Status) addObjectProblems(l *health.List) {
	if n := s.Repair.LostData; n > 0 {
		l.Add(health.ObjectsLost, wholeCluster(), "`holdfast admin lost` lists them. If drives are missing, bring them back; otherwise restore or delete the objects",
			"%d objects or parts cannot be read, because too few of their shards are left", n)
	}
	if n := s.Repair.UnavailableData; n > 0 {
		l.Add(health.DataUnavailable, wholeCluster(), "Bring the missing drives back. `holdfast admin lost` lists the objects",
			"%d objects or parts cannot be read, because some of their shards are offline and others are missing or corrupt", n)
	}
	if n := s.Scrub.DamagedObjects; n > 0 {
		l.Add(health.ObjectsCorrupt, wholeCluster(), "Restore or delete them, and run `holdfast admin scrub --deep` again",
			"the last deep scrub found %d corrupt objects, which are listed in the logs", n)
	}
	if n := max(s.Scrub.Undecided, s.Repair.DisputedData); n > 0 {
		l.Add(health.ShardsInconsistent, wholeCluster(), "Run `holdfast admin scrub --deep`; if the logs list SSE-C objects, read them with their keys and run it again",
			"%d objects or parts have inconsistent shards, so they cannot be repaired and may not survive the loss of a drive", n)
	}
	if n := s.Rebalance.WaitingShards; n > 0 {
		l.Add(health.ShardsUnplaceable, wholeCluster(), "Bring drives back, or add more", "%d shards cannot move, because their drive is offline or no drive can accept them", n)
	}
	switch {
	case !slices.ContainsFunc(s.Scrub.Nodes, func(n NodeScrub) bool { return n.Overrun }):
	case s.Scrub.Paused:
		l.Add(health.ScrubPaused, wholeCluster(), "Run `holdfast admin scrub resume`", "the scrub is paused and will not finish within its interval")
	default:
		l.Add(health.ScrubSlow, wholeCluster(), "Raise `holdfast admin scrub rate`, or --scrub-interval if the disks are busy",
			"the scrub is too slow to finish within its interval")
	}
}

// addJobProblems adds the background work that fails or makes no progress.
func (s *Status) addJobProblems(l *health.List) {
	for _, j := range s.Jobs {
		subject, since := health.Subject{Job: j.Name}, j.Since.UTC().Format(time.DateTime)
		switch j.State {
		case jobs.Failing:
			l.Add(health.JobFailing, subject, "Fix the cause; the job retries automatically", "the %s job has been failing since %s UTC: %s", j.Name, since, j.LastError)
		case jobs.Stalled:
			l.Add(health.JobStalled, subject, "Check for drives or nodes that do not respond", "the %s job has made no progress since %s UTC", j.Name, since)
		}
	}
	if c := s.Schemes; c != nil && c.Failed > 0 {
		l.Add(health.ReencodeFailing, wholeCluster(), "Fix the cause; they are retried automatically", "%d objects or parts could not be re-encoded: %s", c.Failed, c.LastError)
	}
	// While data is moving, a node may be waiting for space that another node is about to free.
	if c := s.Schemes; c != nil && c.NoSpace > 0 && c.BytesPerSecond+s.Rebalance.BytesPerSecond == 0 {
		l.Add(health.ReencodeBlocked, wholeCluster(), "Delete objects or add drives",
			"%d objects or parts cannot get scheme %s, because too few drives have free space", c.NoSpace, s.Scheme)
	} else if c != nil && c.TooFewDrives > 0 {
		l.Add(health.ReencodeBlocked, wholeCluster(), "Bring drives back, add more, or choose a narrower scheme",
			"%d objects or parts cannot get scheme %s, because too few drives are left", c.TooFewDrives, s.Scheme)
	}
	if s.Backup != nil && s.Backup.Overdue {
		l.Add(health.BackupOverdue, wholeCluster(), "Run `holdfast admin metadata backup` to write it or see why it fails", "the metadata backup is overdue")
	}
}

// addUpgradeProblem warns if the restart of a node, which an upgrade needs, would stop writes.
func (o *Operator) addUpgradeProblem(l *health.List, cs *clusterState, nodes *Tolerance) {
	step, narrows := o.upgradeState(cs.View).Step, cs.View.Level >= release.SchemeChanges
	upgrading := step == StepReplace || step == StepFinish && !narrows
	if !upgrading || nodes == nil || nodes.Writes != 0 || slices.ContainsFunc(cs.activeStorageNodes(), isDown) {
		return
	}
	if slices.ContainsFunc(cs.groups, func(g raftgroup.GroupStatus) bool { return !g.Stable() }) { // a node has just restarted
		return
	}
	remedy := "Restart the nodes when clients can wait"
	if !narrows {
		remedy += ". Once all are upgraded, run `holdfast admin upgrade finish`, which allows writes with a narrower scheme"
	}
	l.Add(health.UpgradePausesWrites, wholeCluster(), remedy, "an upgrade is in progress, and writes fail while any node is down")
}

// mergeJobs combines the jobs of all nodes by name.
func mergeJobs(reports []nodeReport) []jobs.Status {
	byName := map[string][]jobs.Status{}
	for i := range reports {
		for _, j := range reports[i].Jobs {
			byName[j.Name] = append(byName[j.Name], j)
		}
	}
	all := []jobs.Status{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, jobs.Merge(byName[name]...))
	}
	return all
}

// formatDuration formats d without trailing zero units, for example "15m" instead of "15m0s".
func formatDuration(d time.Duration) string {
	text := d.Round(time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
