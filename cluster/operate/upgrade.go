package operate

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Upgrade is where the cluster stands on its way from one version to the next.
type Upgrade struct {
	// Level is the protocol level at which the cluster works. Common is the highest that all nodes speak: above Level,
	// the upgrade can be finished.
	Level  uint32 `json:"level"`
	Common uint32 `json:"common_level"`
	Step   string `json:"step"`
	Advice string `json:"advice"` // the same for people
	// MayStop: one node, whichever, may be stopped now and started with another version.
	MayStop bool `json:"may_stop"`
	// WritesPause: the drives of all other nodes are too few for writes, so writes wait until the node is back.
	WritesPause bool     `json:"writes_pause"`
	Wait        []string `json:"wait,omitempty"` // why no node may be stopped now
	// FinishesAt is when the upgrade is finished without a command; absent unless Step is StepFinish.
	FinishesAt time.Time       `json:"finishes_at,omitzero"`
	Nodes      []ProgramStatus `json:"nodes"`
}

// The steps of an upgrade.
const (
	StepNone    = "none"     // all nodes run one version, and all that it can do is in use
	StepReplace = "replace"  // nodes run different versions
	StepFinish  = "finish"   // all nodes are replaced; until the upgrade is finished they can go back
	StepStopAll = "stop_all" // a node runs 0.1.0, which cannot work with later versions
)

// ProgramStatus is the version of one node.
type ProgramStatus struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Storage  bool      `json:"storage"`
	Alive    bool      `json:"alive"`
	Version  string    `json:"version,omitempty"` // that it was last seen with
	MinLevel uint32    `json:"min_level"`
	MaxLevel uint32    `json:"max_level"`
	Replaced time.Time `json:"replaced,omitzero"` // when the version changed last
}

// goBack is how long after the last node was replaced an upgrade is finished by itself: time to notice that the new
// version does harm, and to go back.
const goBack = 24 * time.Hour

// Upgrade says which version each node runs, and what the next step is.
func (o *Operator) Upgrade(ctx context.Context) Upgrade {
	u := o.levels(housed(o.cfg.Layout.View()))
	s := o.Status(ctx)
	u.stops(&s)
	return u
}

// levels is what the layout and gossip say of versions.
func (o *Operator) levels(v *cluster.View) Upgrade {
	u := Upgrade{Level: uint32(v.Level), Nodes: []ProgramStatus{}}
	common, latest := o.cfg.Levels.Max, time.UnixMilli(o.replacedAlone.Load())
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
			ID: n.ID.String(), Name: cmp.Or(n.Name, n.ID.String()[:shortID]), Storage: n.Storage, Alive: n.Alive, Version: cmp.Or(n.Program.Version, "0.1.0"),
			MinLevel: uint32(n.Program.Levels.Min), MaxLevel: uint32(n.Program.Levels.Max), Replaced: n.Program.Replaced,
		})
	}
	slices.SortStableFunc(u.Nodes, func(a, b ProgramStatus) int {
		return cmp.Or(-compareBool(a.Storage, b.Storage), cmp.Compare(a.Name, b.Name))
	})
	u.Common = uint32(common)
	u.decide(newestProgram(programs, o.cfg.Version), latest)
	return u
}

// decide finds the next step.
func (u *Upgrade) decide(newest cluster.Program, latest time.Time) {
	target := newest.Version
	old := slices.IndexFunc(u.Nodes, func(n ProgramStatus) bool { // builds without a commit's name can have one version
		return n.Version != target || n.MaxLevel < uint32(newest.Levels.Max)
	})
	switch {
	case slices.ContainsFunc(u.Nodes, func(n ProgramStatus) bool { return n.MaxLevel == 0 }):
		u.Step = StepStopAll
		u.Advice = "a node runs 0.1.0, which cannot run together with later versions: stop all nodes, then start them all with " + target
	case old >= 0:
		u.Step = StepReplace
		u.Advice = "stop " + u.Nodes[old].Name + " (" + u.Nodes[old].Version + "), start it with " + target + "; run this command again before the next node"
	case u.Common > u.Level:
		u.Step = StepFinish
		u.FinishesAt = latest.Add(goBack).UTC()
		u.Advice = "all nodes run " + target + ". To enable its new features, run `holdfast admin upgrade finish`; after that, no node can go back to the old version. This happens by itself at " +
			u.FinishesAt.Format(time.DateTime) + " UTC"
	default:
		u.Step = StepNone
		u.Advice = "nothing, all nodes run " + target + ". For an upgrade, run this command before you stop each node"
	}
}

// newestProgram is the version that the others should get: of the highest level, and of those the one that came last.
func newestProgram(all []cluster.Program, own string) cluster.Program {
	newest := cluster.Program{Version: own}
	for _, p := range all {
		if cmp.Or(cmp.Compare(p.Levels.Max, newest.Levels.Max), p.Replaced.Compare(newest.Replaced)) > 0 {
			newest = p
		}
	}
	return newest
}

// stops says whether one more node may be away now.
func (u *Upgrade) stops(s *Status) {
	nodes := s.Redundancy.MayFail.Nodes
	switch {
	case nodes == nil:
		u.Wait = []string{"there is only one node with drives: the cluster is down while it is stopped"}
	case s.moving:
		u.Wait = []string{"a metadata replica is being moved"}
	case !s.repaired: // what 0.2.0 stored wrong is healed after the upgrade
		u.Wait = append(s.harm, "redundancy is not full yet: data written while a node was down is still being repaired")
		if r := s.Redundancy; r.Below > 0 && r.AwayDrives == 0 && u.runs("0.2.0") {
			u.Wait = append(u.Wait, "0.2.0 may have stored objects wrong, which it cannot repair. If the number in `holdfast admin repair status` does not fall for 15 minutes, go on with the upgrade; `holdfast admin scrub --deep` repairs them after it")
		}
	case !s.Rebalance.Surveyed:
		u.Wait = []string{"the cluster is still checking whether data written while a node was down is spread over enough nodes"}
	case s.Rebalance.CrowdedData > 0:
		u.Wait = []string{"some data cannot be read without one of the nodes: it was written while another one was down, and is being moved"}
		if s.Rebalance.Paused {
			u.Wait = append(u.Wait, "data movement is paused; to start, run `holdfast admin rebalance resume`")
		}
		if s.Rebalance.WaitingShards > 0 {
			u.Wait = append(u.Wait, "some shards cannot move, because no drive can take them: add drives, or bring full ones below their reserve")
		}
	case nodes.Reads < 1:
		u.Wait = []string{"reads would fail, because the remaining nodes do not have enough of the data"}
	}
	u.MayStop = len(u.Wait) == 0
	u.WritesPause = nodes == nil || nodes.Writes < 1
}

func (u *Upgrade) runs(version string) bool {
	return slices.ContainsFunc(u.Nodes, func(n ProgramStatus) bool { return strings.HasPrefix(n.Version, version) })
}

// Finished is the answer of FinishUpgrade.
type Finished struct {
	Changed bool   `json:"changed"`
	Level   uint32 `json:"level"`
}

// FinishUpgrade raises the protocol level of the cluster to the highest that all nodes speak. No node can go back to an
// older version afterwards.
func (o *Operator) FinishUpgrade(ctx context.Context) (Finished, error) {
	p, err := o.fresh(ctx)
	if err != nil {
		return Finished{}, err
	}
	u := o.levels(p.View)
	switch {
	case u.Step == StepStopAll, u.Step == StepReplace && u.Common <= u.Level:
		return Finished{}, refuse(CodeConflict, "not all nodes run the same version yet: %s", u.Advice)
	case u.Common <= u.Level:
		o.seeChange(ctx) // another node may just have done it
		return Finished{Level: u.Level}, nil
	}
	if err := o.raise(ctx, u.Level, u.Common); err != nil {
		return Finished{}, asRefused(err)
	}
	o.seeChange(ctx)
	return Finished{Changed: true, Level: u.Common}, nil
}

func (o *Operator) raise(ctx context.Context, from, to uint32) error {
	_, err := o.cfg.Metadata.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: o.cfg.Now().UnixMilli(),
		Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: from, Level: to}}})
	if err == nil {
		o.cfg.Logger.Info("the cluster uses a new protocol level; nodes with older versions can no longer join", "level", to)
		o.cfg.Layout.Nudge() // what the level enables is used at once
	}
	return err
}

// levelInterval is the time between looks at whether an upgrade is to be finished.
const levelInterval = 5 * time.Second

// KeepLevel finishes upgrades a day after the last node was replaced, until ctx ends. A cluster whose nodes never ran
// another version has nothing to go back to, and gets its level at once.
func (o *Operator) KeepLevel(ctx context.Context) {
	for noted := o.cfg.Dial != nil; ; {
		var err error
		if !noted {
			if err = o.noteProgram(ctx); err == nil {
				noted = true
			}
		}
		v := o.cfg.Layout.View()
		if u := o.levels(v); noted && v.Level != 0 && u.Step == StepFinish && !o.cfg.Now().Before(u.FinishesAt) {
			err = o.raise(ctx, u.Level, u.Common)
		}
		if err != nil && !kind.Is(err, kind.Conflict) && ctx.Err() == nil {
			o.cfg.Logger.Warn("cannot check the cluster's protocol level; retrying", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(levelInterval):
		}
	}
}
