package operations

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Upgrade describes the progress of a rolling upgrade.
type Upgrade struct {
	// Level is the cluster's active protocol level, and Common is the highest level that all nodes
	// support. If Common exceeds Level, the upgrade can be finished.
	Level  uint32 `json:"level"`
	Common uint32 `json:"common_level"`
	Step   string `json:"step"`
	Advice string `json:"advice"` // human-readable description of Step
	// MayStop is set if it is currently safe to stop any single node and restart it with another
	// version.
	MayStop bool `json:"may_stop"`
	// WritesPause is set if stopping a node would leave too few drives for writes. Writes would
	// then block until the node is back.
	WritesPause bool     `json:"writes_pause"`
	Wait        []string `json:"wait,omitempty"` // reasons why no node may be stopped now
	// FinishesAt is when the upgrade will be finished automatically. It is set only if Step is
	// StepFinish.
	FinishesAt time.Time       `json:"finishes_at,omitzero"`
	Nodes      []ProgramStatus `json:"nodes"`
}

// Values of Upgrade.Step.
const (
	StepNone    = "none"     // all nodes run the same version, with all its features enabled
	StepReplace = "replace"  // nodes run different versions
	StepFinish  = "finish"   // all nodes are upgraded, but can still be rolled back
	StepStopAll = "stop_all" // a node runs 0.1.0, which is incompatible with later versions
)

// ProgramStatus describes the software version of one node.
type ProgramStatus struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Storage  bool      `json:"storage"`
	Alive    bool      `json:"alive"`
	Version  string    `json:"version,omitempty"` // last known version
	MinLevel uint32    `json:"min_level"`
	MaxLevel uint32    `json:"max_level"`
	Replaced time.Time `json:"replaced,omitzero"` // when the version last changed
}

// rollbackWindow is how long the cluster waits after the last node was upgraded before it finishes
// the upgrade automatically. The delay gives operators time to notice problems and roll back.
const rollbackWindow = 24 * time.Hour

// UpgradeStatus returns the version of each node and the next step of the upgrade.
func (o *Operator) UpgradeStatus(ctx context.Context) Upgrade {
	u := o.upgradeState(withStandaloneNode(o.cfg.Layout.View()))
	s := o.Status(ctx)
	u.setMayStop(&s)
	return u
}

// upgradeState returns the version of each node and the next upgrade step, based on the view v.
func (o *Operator) upgradeState(v *cluster.View) Upgrade {
	u := Upgrade{Level: uint32(v.Level), Nodes: []ProgramStatus{}}
	common, latest := o.cfg.Levels.Max, time.UnixMilli(o.standaloneUpgradedMs.Load())
	var programs []cluster.Program
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Removed && !v.StillNeeded(n) || !n.Storage && !n.Alive {
			continue
		}
		programs = append(programs, n.Program)
		common = min(common, n.Program.Levels.Max)
		if n.Program.Replaced.After(latest) {
			latest = n.Program.Replaced
		}
		u.Nodes = append(u.Nodes, ProgramStatus{
			ID: n.ID.String(), Name: cmp.Or(n.Name, n.ID.String()[:shortIDLen]), Storage: n.Storage, Alive: n.Alive, Version: cmp.Or(n.Program.Version, "0.1.0"),
			MinLevel: uint32(n.Program.Levels.Min), MaxLevel: uint32(n.Program.Levels.Max), Replaced: n.Program.Replaced,
		})
	}
	slices.SortStableFunc(u.Nodes, func(a, b ProgramStatus) int {
		return cmp.Or(-compareBool(a.Storage, b.Storage), cmp.Compare(a.Name, b.Name))
	})
	u.Common = uint32(common)
	u.setNextStep(newestProgram(programs, o.cfg.Version), latest)
	return u
}

// setNextStep sets u.Step and u.Advice. newest is the upgrade target, and lastChange is when a node
// last changed its version.
func (u *Upgrade) setNextStep(newest cluster.Program, lastChange time.Time) {
	target := newest.Version
	// Compare the levels too, because builds without a commit hash may have the same version
	// string.
	old := slices.IndexFunc(u.Nodes, func(n ProgramStatus) bool {
		return n.Version != target || n.MaxLevel < uint32(newest.Levels.Max)
	})
	switch {
	case slices.ContainsFunc(u.Nodes, func(n ProgramStatus) bool { return n.MaxLevel == 0 }):
		u.Step = StepStopAll
		u.Advice = "a node runs 0.1.0, which is incompatible with later versions: stop all nodes, then start them all with " + target
	case old >= 0:
		u.Step = StepReplace
		u.Advice = "stop " + u.Nodes[old].Name + " (" + u.Nodes[old].Version + "), start it with " + target + "; run this command again before the next node"
	case u.Common > u.Level:
		u.Step = StepFinish
		u.FinishesAt = lastChange.Add(rollbackWindow).UTC()
		u.Advice = "all nodes run " + target + ". To enable its new features, run `holdfast admin upgrade finish`; after that, no node can be rolled back. This happens automatically at " +
			u.FinishesAt.Format(time.DateTime) + " UTC"
	default:
		u.Step = StepNone
		u.Advice = "nothing, all nodes run " + target + ". For an upgrade, run this command before you stop each node"
	}
}

// newestProgram returns the upgrade target, which is the version with the highest protocol level.
// Ties go to the most recently installed version.
func newestProgram(programs []cluster.Program, ownVersion string) cluster.Program {
	newest := cluster.Program{Version: ownVersion}
	for _, p := range programs {
		if cmp.Or(cmp.Compare(p.Levels.Max, newest.Levels.Max), p.Replaced.Compare(newest.Replaced)) > 0 {
			newest = p
		}
	}
	return newest
}

// setMayStop sets u.MayStop, u.Wait and u.WritesPause according to whether one more node can be
// offline now.
func (u *Upgrade) setMayStop(s *Status) {
	nodes := s.Redundancy.MayFail.Nodes
	switch {
	case nodes == nil:
		u.Wait = []string{"there is only one node with drives, so the cluster is unavailable while it is stopped"}
	case s.movingReplica:
		u.Wait = []string{"a metadata replica is being moved"}
	case !s.repaired: // data corrupted by 0.2.0 can be repaired only after the upgrade
		u.Wait = append(s.dataProblems, "redundancy is not full yet: data written while a node was down is still being repaired")
		if r := s.Redundancy; r.AwaitingRepair > 0 && r.OfflineDrives == 0 && u.anyNodeRuns("0.2.0") {
			u.Wait = append(u.Wait, "0.2.0 may have written corrupt shards that it cannot repair. If the count in `holdfast admin repair status` does not fall for 15 minutes, continue with the upgrade; `holdfast admin scrub --deep` repairs them afterwards")
		}
	case !s.Rebalance.Surveyed && s.Redundancy.LowerBound:
		u.Wait = []string{"the cluster is still checking whether data written while a node was down is spread over enough nodes"}
	case s.Rebalance.CrowdedData > 0:
		u.Wait = []string{"some data cannot be read without one of the nodes: it was written while another one was down, and is being moved"}
		if s.Rebalance.Paused {
			u.Wait = append(u.Wait, "data movement is paused; to start, run `holdfast admin rebalance resume`")
		}
		if s.Rebalance.WaitingShards > 0 {
			u.Wait = append(u.Wait, "some shards cannot move, because their drive is offline or no drive can accept them: bring drives back, add more, or free up space on full ones")
		}
	case s.Redundancy.ExcludesMinIOFiles:
		u.Wait = []string{"reads could fail, because " + minioFilesReason}
	case !s.survivesNodeLoss:
		u.Wait = []string{"reads would fail, because the remaining nodes do not have enough of the data"}
	}
	u.MayStop = len(u.Wait) == 0
	u.WritesPause = nodes == nil || nodes.Writes < 1
}

// survivesNodeLoss reports whether the placement of the data and metadata tolerates the loss of any
// node. It ignores damage: an upgrade waits until repair is idle, and data that repair has abandoned
// must not block the upgrade forever.
func (cs *clusterState) survivesNodeLoss() bool {
	data := *cs.data
	data.damage = damage{}
	undamaged := *cs
	undamaged.data = &data
	return undamaged.tolerance(nodeDomain, false).Reads > 0
}

func (u *Upgrade) anyNodeRuns(version string) bool {
	return slices.ContainsFunc(u.Nodes, func(n ProgramStatus) bool { return strings.HasPrefix(n.Version, version) })
}

// FinishResult is the result of FinishUpgrade.
type FinishResult struct {
	Changed bool   `json:"changed"`
	Level   uint32 `json:"level"`
}

// FinishUpgrade raises the cluster's protocol level to the highest level that all nodes support. No
// node can be rolled back afterwards.
func (o *Operator) FinishUpgrade(ctx context.Context) (FinishResult, error) {
	p, err := o.latestState(ctx)
	if err != nil {
		return FinishResult{}, err
	}
	u := o.upgradeState(p.View)
	switch {
	case u.Step == StepStopAll, u.Step == StepReplace && u.Common <= u.Level:
		return FinishResult{}, reject(CodeConflict, "not all nodes run the same version yet: %s", u.Advice)
	case u.Common <= u.Level:
		o.awaitLayoutChange(ctx) // another node may have just finished the upgrade
		return FinishResult{Level: u.Level}, nil
	}
	if err := o.raiseLevel(ctx, u.Level, u.Common); err != nil {
		return FinishResult{}, asRejection(err)
	}
	o.awaitLayoutChange(ctx)
	return FinishResult{Changed: true, Level: u.Common}, nil
}

func (o *Operator) raiseLevel(ctx context.Context, oldLevel, newLevel uint32) error {
	_, err := o.cfg.Metadata.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: o.cfg.Now().UnixMilli(),
		Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: oldLevel, Level: newLevel}}})
	if err == nil {
		o.cfg.Logger.Info("raised the cluster's protocol level; nodes with older versions can no longer join", "level", newLevel)
		o.cfg.Layout.NotifyLayoutChanged() // enable the new level's features immediately
		o.cfg.LevelActive(release.Level(newLevel))
	}
	return err
}

// upgradeCheckInterval is how often a node checks whether it is time to finish an upgrade.
const upgradeCheckInterval = 5 * time.Second

// FinishDueUpgrade finishes the upgrade if rollbackWindow has passed since the last node was
// upgraded. If the nodes have never run another version, no rollback is possible, so it raises the
// level immediately. A server calls it before it accepts requests, so that a new store has all of
// its features from the first request.
func (o *Operator) FinishDueUpgrade(parent context.Context) {
	ctx, cancel := context.WithTimeout(parent, upgradeCheckInterval)
	defer cancel()
	var err error
	if o.cfg.Dial == nil && !o.versionRecorded.Load() {
		err = o.recordStandaloneVersion(ctx)
		o.versionRecorded.Store(err == nil)
	}
	v := o.cfg.Layout.View()
	o.cfg.LevelActive(v.Level)
	if u := o.upgradeState(v); err == nil && v.Level != 0 && u.Step == StepFinish && !o.cfg.Now().Before(u.FinishesAt) {
		if err = o.raiseLevel(ctx, u.Level, u.Common); err == nil {
			o.awaitLayoutChange(ctx)
		}
	}
	if err != nil && !kind.Is(err, kind.Conflict) && parent.Err() == nil {
		o.cfg.Logger.Warn("cannot check the cluster's protocol level; will retry", "error", err)
	}
}

// AutoFinishUpgrades calls FinishDueUpgrade periodically until ctx is done.
func (o *Operator) AutoFinishUpgrades(ctx context.Context) {
	for {
		o.FinishDueUpgrade(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(upgradeCheckInterval):
		}
	}
}
