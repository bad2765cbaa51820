// Package revive recovers metadata groups that have permanently lost their quorum. Recovery can
// lose data, so it requires an operator's confirmation.
package revive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/replica"
)

// Groups provides access to the cluster's metadata groups, wherever their replicas are.
type Groups interface {
	Status(ctx context.Context) replica.Status
	GoOn(ctx context.Context, group uint32, drive id.Drive, lost []id.Drive) error
}

// Config configures a Reviver.
type Config struct {
	Cluster id.Cluster
	Groups  Groups
	// View returns the current view of the cluster, which may be incomplete.
	View func() *cluster.View
	// ResetStartTokens makes the system group accept drives that are newer than its recovered
	// state.
	Forgive func(ctx context.Context) error
	Logger  *slog.Logger
}

// Reviver detects groups that have lost their quorum and recovers them.
type Reviver struct {
	cfg Config

	mu      sync.Mutex
	asked   time.Time
	missing string // summary cached at checkedAt
}

// New returns a Reviver.
func New(cfg Config) *Reviver { return &Reviver{cfg: cfg} }

// LossReport describes the metadata groups that have lost their quorum.
type Losses struct {
	Cluster id.Cluster `json:"cluster"`
	// Groups is the total number of groups, and Leaderless the number without a leader. Lost lists
	// the groups that cannot elect one.
	Groups     int     `json:"groups"`
	Leaderless int     `json:"leaderless"`
	Lost       []Group `json:"lost"`
	// Drives is the number of online drives. Missing lists the absent drives that held replicas of
	// the lost groups.
	Drives  int     `json:"drives"`
	Missing []Drive `json:"missing_drives"`
	// Code is the confirmation code for exactly these losses. It is empty if no group is lost.
	Code string `json:"code,omitempty"`

	// forced lists the replicas that already vote on behalf of lost members. Their status does not
	// show whether that decision is durable. forcedLeaders is the subset that leads its group, and
	// forcedCandidates the subset whose group is electing a leader.
	forced, forcedLeaders, forcedCandidates []Group
}

// LostGroup describes a group that has lost its quorum.
type Group struct {
	Number   uint32 `json:"group"`
	Replicas int    `json:"replicas"` // number of voters before the loss
	Left     int    `json:"left"`     // voters that are online with intact state
	// From is the drive whose replica the group will be recovered from. It is zero if no replica
	// survives.
	From id.Drive `json:"from,omitzero"`
	// Gone lists the drives whose replicas will be abandoned.
	Gone []id.Drive `json:"gone"`
}

// MissingDrive identifies a drive that is not online.
type Drive struct {
	ID   id.Drive `json:"id"`
	Node string   `json:"node,omitempty"` // empty if unknown
	Path string   `json:"path,omitempty"`
}

const (
	// electionTimeout is how long a group is given to elect a leader on its own. reviveTimeout is
	// how long a recovered group may take to elect one.
	electionTime, reviveTime = 10 * time.Second, 30 * time.Second
	pollTime                 = 500 * time.Millisecond
	// summaryCacheTTL is how long MissingDrivesSummary caches its result.
	believed = 2 * time.Second
)

// FindLosses reports which groups cannot elect a leader with the replicas that are online.
func (r *Reviver) Losses(ctx context.Context) (*Losses, error) {
	l := r.look(ctx)
	return l, ctx.Err()
}

// MissingDrivesSummary returns a sentence that lists the drives whose absence prevents a quorum. It
// returns "" if every group has a leader or can elect one.
func (r *Reviver) Missing() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.asked) < believed {
		return r.missing
	}
	ctx, cancel := context.WithTimeout(context.Background(), believed)
	defer cancel()
	l := r.look(ctx)
	r.asked, r.missing = time.Now(), ""
	if len(l.Lost) == 0 {
		return ""
	}
	var names []string
	for _, d := range l.Missing {
		names = append(names, cmp.Or(d.Path, d.ID.String()))
	}
	r.missing = fmt.Sprintf("%d of %d metadata groups have no quorum: waiting for the drives %s",
		len(l.Lost), l.Groups, strings.Join(names, ", "))
	return r.missing
}

func (r *Reviver) look(ctx context.Context) *Losses {
	st := r.cfg.Groups.Status(ctx)
	var here []id.Drive
	for _, d := range st.Drives {
		if d.Out == "" {
			here = append(here, d.Drive)
		}
	}
	l := &Losses{Cluster: r.cfg.Cluster, Groups: len(st.Groups), Drives: len(here), Lost: []Group{}, Missing: []Drive{}}
	missing := map[id.Drive]bool{}
	for i := range st.Groups {
		if st.Groups[i].Leader.IsZero() {
			l.Leaderless++
		}
		g, lost := lossOf(&st.Groups[i])
		for _, one := range st.Groups[i].Replicas {
			if len(one.VotesFor) == 0 {
				continue
			}
			f := Group{Number: st.Groups[i].Group, From: one.Drive, Gone: one.VotesFor}
			if l.forced = append(l.forced, f); one.Drive == st.Groups[i].Leader {
				l.forcedLeaders = append(l.forcedLeaders, f)
			} else if st.Groups[i].Leader.IsZero() && !lost {
				l.forcedCandidates = append(l.forcedCandidates, f)
			}
		}
		if !lost {
			continue
		}
		l.Lost = append(l.Lost, g)
		for _, d := range g.Gone {
			if !slices.Contains(here, d) && !missing[d] {
				missing[d] = true
				l.Missing = append(l.Missing, r.named(d))
			}
		}
	}
	if len(l.Lost) > 0 {
		l.Code = codeOf(l)
	}
	return l
}

// detectQuorumLoss reports whether a group has too few voters to elect a leader and, if so, how it
// would be recovered.
func lossOf(g *replica.GroupStatus) (Group, bool) {
	if !g.Leader.IsZero() {
		return Group{}, false
	}
	var best replica.ReplicaStatus
	var vote []id.Drive
	left := 0
	for _, one := range g.Replicas {
		if one.Able() && len(one.Voters) == 0 { // release 0.2.0 does not report its voters
			return Group{}, false
		}
		if one.Failed == "" { // a replica can vote even without its state
			vote = append(append(vote, one.Drive), one.VotesFor...)
		}
		if !one.Able() || !slices.Contains(one.Voters, one.Drive) {
			continue
		}
		left++
		// break ties deterministically
		if one.Newer(&best) || !best.Newer(&one) && bytes.Compare(one.Drive[:], best.Drive[:]) < 0 {
			best = one
		}
	}
	if g.CanElect(best.Voters, vote) {
		return Group{}, false
	}
	gone := slices.DeleteFunc(slices.Clone(best.Voters), func(d id.Drive) bool { return slices.Contains(vote, d) })
	// Other replicas with a gap in their log may withhold their votes. If the election needs those
	// votes, the replicas are abandoned too, and rebuilt from best.
	blocks := func(d id.Drive) bool { return d != best.Drive && g.HasGap(d) }
	if !replica.HasMajority(best.Voters, slices.DeleteFunc(slices.Clone(best.Voters), blocks)) {
		gone = append(gone, slices.DeleteFunc(slices.Clone(best.Voters), func(d id.Drive) bool { return !blocks(d) })...)
	}
	return Group{Number: g.Group, Replicas: len(best.Voters), Left: left, From: best.Drive, Gone: gone}, true
}

// confirmationCode derives a code from the cluster ID and each lost group's recovery plan. The
// operator thus confirms exactly the losses that were shown, and none that occurred later.
func codeOf(l *Losses) string {
	h := sha256.New()
	for _, g := range l.Lost {
		fmt.Fprint(h, g.terms())
	}
	return l.Cluster.String() + "-" + hex.EncodeToString(h.Sum(nil)[:codeBytes])
}

// planKey returns a canonical string for the group's recovery plan.
func (g *Group) terms() string {
	gone := slices.Clone(g.Gone)
	slices.SortFunc(gone, func(a, b id.Drive) int { return bytes.Compare(a[:], b[:]) })
	return fmt.Sprintln(g.Number, g.From, gone)
}

// codeBytes is the number of hash bytes in a confirmation code.
const codeBytes = 4

// describeDrive returns the drive's path and node name, if they are known.
func (r *Reviver) named(d id.Drive) Drive {
	v := r.cfg.View()
	out := Drive{ID: d}
	for i := range v.Drives {
		if v.Drives[i].ID != d {
			continue
		}
		out.Path = v.Drives[i].Status.Path
		for j := range v.Nodes {
			if v.Nodes[j].ID == v.Drives[i].Node {
				out.Node = v.Nodes[j].Name
			}
		}
	}
	return out
}

// Revive recovers every lost group that has a surviving replica, and waits until these groups have
// leaders. code must match the confirmation code of the current LossReport.
func (r *Reviver) Revive(ctx context.Context, code string) (*Losses, error) {
	lost := r.look(ctx)
	if len(lost.Lost) == 0 && strings.HasPrefix(code, r.cfg.Cluster.String()+"-") { // an earlier attempt was interrupted
		return r.recoverGroups(ctx, nil)
	}
	if code == "" || code != lost.Code {
		return nil, errOthers
	}
	// an election may be in progress, or a node may still be connecting
	if err := beat.Pause(ctx, electionTime); err != nil {
		return nil, err
	}
	confirmed, err := confirm(lost.Lost, r.look(ctx).Lost)
	if err != nil {
		return nil, err
	}
	return r.recoverGroups(ctx, confirmed)
}

// recoverGroups forces a quorum in the confirmed groups. It waits until these decisions, and those
// of earlier attempts, are durable.
func (r *Reviver) recoverGroups(ctx context.Context, confirmed []Group) (*Losses, error) {
	stored := map[uint32]bool{}
	for end, forgave := time.Now().Add(reviveTime), false; ; {
		now := r.look(ctx)
		system := slices.ContainsFunc(now.Lost, func(g Group) bool { return g.Number == meta.SystemGroup })
		var unforgiven error
		if !forgave && !system {
			unforgiven = r.cfg.Forgive(ctx)
			forgave = unforgiven == nil
		}
		able, err := r.order(ctx, confirmed, now, stored)
		over, done := time.Now().After(end), !able && (forgave || system)
		if done && (over || now.Leaderless == len(now.Lost)) {
			return now, err
		}
		if over {
			return now, kind.New(kind.Timeout, "some groups have not recovered yet; try again: %v", cmp.Or(err, unforgiven, errNoElection))
		}
		if err := beat.Pause(ctx, pollTime); err != nil {
			return now, err
		}
	}
}

var errNoElection = errors.New("leader elections have not finished")

var errOthers = kind.New(kind.InvalidArgument, "the confirmation code does not match the drives that are missing now; run \"holdfast admin revive\" without --confirm to get a new code")

// verifyPlanUnchanged returns the groups that are still lost. It fails if any recovery plan differs
// from the one shown to the operator, because a drive that has since returned may have newer data.
func confirm(shown, now []Group) ([]Group, error) {
	for i := range now {
		if !slices.ContainsFunc(shown, func(g Group) bool { return g.terms() == now[i].terms() }) {
			return nil, errOthers
		}
	}
	return now, nil
}

// forceQuorums makes the best replica of each group that is still lost vote on behalf of the
// abandoned replicas. pending reports whether any group still needed work. A call that took effect
// but returned an error is repeated, because the decision may not be durable. stored holds the
// groups whose last call succeeded.
//
// A decision from an earlier attempt is repeated only once its replica is the leader, because the
// call then does nothing but flush. Until then, pending is true.
func (r *Reviver) order(ctx context.Context, confirmed []Group, now *Losses, stored map[uint32]bool) (able bool, failed error) {
	able = slices.ContainsFunc(now.forcedCandidates, func(g Group) bool { return !stored[g.Number] })
	earlier := slices.DeleteFunc(slices.Clone(now.forcedLeaders), func(g Group) bool {
		return slices.ContainsFunc(confirmed, func(c Group) bool { return c.Number == g.Number })
	})
	for _, g := range slices.Concat(confirmed, earlier) {
		lost := slices.ContainsFunc(now.Lost, func(n Group) bool { return n.Number == g.Number })
		forced := slices.ContainsFunc(now.forced, func(n Group) bool { return n.Number == g.Number && n.From == g.From })
		if g.From.IsZero() || !lost && (!forced || stored[g.Number]) {
			continue
		}
		able = true
		err := r.cfg.Groups.GoOn(ctx, g.Number, g.From, g.Gone)
		if stored[g.Number] = err == nil || kind.Is(err, kind.Conflict); !stored[g.Number] {
			failed = fmt.Errorf("group %d: %w", g.Number, err)
			r.cfg.Logger.Warn("cannot force a quorum in a metadata group; retrying", "group", g.Number, "drive", g.From, "error", err)
		}
	}
	return able, failed
}
