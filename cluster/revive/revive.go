// Package revive lets metadata groups go on that have lost most of their replicas for good, if an operator says so.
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

// Groups are the cluster's metadata groups, wherever their replicas are.
type Groups interface {
	Status(ctx context.Context) replica.Status
	GoOn(ctx context.Context, group uint32, drive id.Drive, lost []id.Drive) error
}

// Config is what a Reviver is made of.
type Config struct {
	Cluster id.Cluster
	Groups  Groups
	// View is the cluster as far as it is known.
	View func() *cluster.View
	// Forgive has the system group take in drives that remember more than it does.
	Forgive func(ctx context.Context) error
	Logger  *slog.Logger
}

// Reviver finds out which groups have lost their majority, and lets them go on.
type Reviver struct {
	cfg Config

	mu      sync.Mutex
	asked   time.Time
	missing string // as of then
}

// New makes a Reviver.
func New(cfg Config) *Reviver { return &Reviver{cfg: cfg} }

// Losses is what the metadata lacks.
type Losses struct {
	Cluster id.Cluster `json:"cluster"`
	// Groups is how many there are, Leaderless how many have no leader now, and Lost those of them that cannot elect one.
	Groups     int     `json:"groups"`
	Leaderless int     `json:"leaderless"`
	Lost       []Group `json:"lost"`
	// Drives is how many are here, Missing those that are not and had replicas of the lost groups.
	Drives  int     `json:"drives"`
	Missing []Drive `json:"missing_drives"`
	// Code confirms exactly these losses; "" if there are none.
	Code string `json:"code,omitempty"`

	// forced lists the replicas that already vote for lost members. Their status does not show
	// whether that decision is durable. forcedLeaders lists those of them that lead their group,
	// and forcedCandidates those whose group is electing a leader.
	forced, forcedLeaders, forcedCandidates []Group
}

// Group is one that has lost most of its replicas.
type Group struct {
	Number   uint32 `json:"group"`
	Replicas int    `json:"replicas"` // how many it had
	Left     int    `json:"left"`     // and how many of them are here with their state
	// From is the drive from which it can go on; zero: none is left.
	From id.Drive `json:"from,omitzero"`
	// Gone are the drives whose replicas it does without.
	Gone []id.Drive `json:"gone"`
}

// Drive is one that is not here.
type Drive struct {
	ID   id.Drive `json:"id"`
	Node string   `json:"node,omitempty"` // as far as it is known
	Path string   `json:"path,omitempty"`
}

const (
	// electionTime is how long a group may look for a leader by itself, and reviveTime how long one that goes on may take to have one.
	electionTime, reviveTime = 10 * time.Second, 30 * time.Second
	pollTime                 = 500 * time.Millisecond
	// believed is for how long Missing repeats itself.
	believed = 2 * time.Second
)

// Losses looks which groups cannot elect a leader with the replicas that are here.
func (r *Reviver) Losses(ctx context.Context) (*Losses, error) {
	l := r.look(ctx)
	return l, ctx.Err()
}

// Missing says in a sentence which drives keep the metadata from a majority; "" if it has one, or looks for it.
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

// lossOf reports whether a group cannot elect a leader: too few of its replicas vote.
func lossOf(g *replica.GroupStatus) (Group, bool) {
	if !g.Leader.IsZero() {
		return Group{}, false
	}
	var best replica.ReplicaStatus
	var vote []id.Drive
	left := 0
	for _, one := range g.Replicas {
		if one.Able() && len(one.Voters) == 0 { // 0.2.0 does not say
			return Group{}, false
		}
		if one.Failed == "" { // also without its state
			vote = append(append(vote, one.Drive), one.VotesFor...)
		}
		if !one.Able() || !slices.Contains(one.Voters, one.Drive) {
			continue
		}
		left++
		if one.Newer(&best) || !best.Newer(&one) && bytes.Compare(one.Drive[:], best.Drive[:]) < 0 { // always the same one
			best = one
		}
	}
	if g.CanElect(best.Voters, vote) {
		return Group{}, false
	}
	gone := slices.DeleteFunc(slices.Clone(best.Voters), func(d id.Drive) bool { return slices.Contains(vote, d) })
	// Other replicas with a gap may deny their votes. If the election needs those, the replicas
	// are abandoned too, and rebuilt from best.
	blocks := func(d id.Drive) bool { return d != best.Drive && g.HasGap(d) }
	if !replica.HasMajority(best.Voters, slices.DeleteFunc(slices.Clone(best.Voters), blocks)) {
		gone = append(gone, slices.DeleteFunc(slices.Clone(best.Voters), func(d id.Drive) bool { return !blocks(d) })...)
	}
	return Group{Number: g.Group, Replicas: len(best.Voters), Left: left, From: best.Drive, Gone: gone}, true
}

// codeOf follows from the cluster and from what each group would do without: an operator confirms what he was shown, and nothing that has
// gone since.
func codeOf(l *Losses) string {
	h := sha256.New()
	for _, g := range l.Lost {
		fmt.Fprint(h, g.terms())
	}
	return l.Cluster.String() + "-" + hex.EncodeToString(h.Sum(nil)[:codeBytes])
}

// terms say how a group would go on.
func (g *Group) terms() string {
	gone := slices.Clone(g.Gone)
	slices.SortFunc(gone, func(a, b id.Drive) int { return bytes.Compare(a[:], b[:]) })
	return fmt.Sprintln(g.Number, g.From, gone)
}

// codeBytes is how much of a hash is in a code.
const codeBytes = 4

// named is what is known of a drive.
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

// Revive lets all lost groups go on that have a replica left, and waits until they have leaders. code is that of the losses, as the operator
// typed it.
func (r *Reviver) Revive(ctx context.Context, code string) (*Losses, error) {
	lost := r.look(ctx)
	if len(lost.Lost) == 0 && strings.HasPrefix(code, r.cfg.Cluster.String()+"-") { // an earlier attempt was interrupted
		return r.recoverGroups(ctx, nil)
	}
	if code == "" || code != lost.Code {
		return nil, errOthers
	}
	if err := beat.Pause(ctx, electionTime); err != nil { // a group may just be looking for a leader, or a node for the others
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

var errNoElection = errors.New("their elections have not ended")

var errOthers = kind.New(kind.InvalidArgument, "this gives up what only the missing drives have, and they are not those that you confirmed: look at them again, without --confirm")

// confirm returns the groups that are still lost. It refuses if one would go on otherwise than the operator was shown: a drive that
// has come back since may know more than the others.
func confirm(shown, now []Group) ([]Group, error) {
	for i := range now {
		if !slices.ContainsFunc(shown, func(g Group) bool { return g.terms() == now[i].terms() }) {
			return nil, errOthers
		}
	}
	return now, nil
}

// order has the best replica of each group that is still lost speak for those that the operator gave up. able is false if there is none.
// It also repeats a call that took effect but failed, because the decision may not be durable.
// stored holds the groups whose last call succeeded.
//
// The decision of an earlier attempt is repeated only once its replica leads, because the call then
// does nothing but flush. Until then, able is true.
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
			r.cfg.Logger.Warn("a metadata group does not go on yet", "group", g.Number, "drive", g.From, "error", err)
		}
	}
	return able, failed
}
