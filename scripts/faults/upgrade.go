package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"holdfast/cluster/operate"
	"holdfast/scripts/faults/history"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// previousRelease is the commit of the last release, 0.3.0, from which the upgrade scenarios start.
const previousRelease = "4623a155"

// upgradeOptions are the flags of an upgrade.
type upgradeOptions struct {
	clusterOptions
	from string // commit
	old  string // binary
	next string // binary; "": build it
}

// upgradeMain upgrades a cluster node by node under load: forward half-way, back, forward to the end.
func upgradeMain(args []string) error {
	o := upgradeOptions{clusterOptions: clusterOptions{drives: 1, gap: 40 * time.Millisecond, repairAfter: time.Minute, faultFor: 0}}
	fs := flag.NewFlagSet("upgrade", flag.ContinueOnError)
	fs.BoolVar(&o.short, "short", false, "four nodes instead of six, and fewer checks at the end, as in CI")
	fs.StringVar(&o.from, "from", previousRelease, "commit to upgrade from")
	fs.StringVar(&o.old, "old", "", "holdfast binary to upgrade from; default: build it from that commit")
	fs.StringVar(&o.next, "holdfast", "", "holdfast binary to upgrade to; default: build it, with one protocol level more than this version has")
	fs.IntVar(&o.writers, "writers", 8, "concurrent writers")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "repeats the choices of a run")
	fs.BoolVar(&o.keep, "keep", false, "keep the directory with drives and logs of a run that failed")
	fs.DurationVar(&o.maxPause, "max-pause", 5*time.Second, "the most that an operation may take, from its first attempt")
	fs.StringVar(&o.summary, "summary", "", "file to which the page of the run is appended")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if o.nodes = 6; o.short {
		o.nodes = 4
	}
	var err error
	if o.next != "" {
		if o.next, err = filepath.Abs(o.next); err != nil {
			return err
		}
	}
	e := &enclosure{binary: o.next, extraLevel: true, seed: o.seed, keep: o.keep, kind: o.kind(), summary: o.summary, needs: clusterNeeds(false)}
	return enclosed(fmt.Sprintf("upgrade: %d nodes with drives and one without, from %s", o.nodes, o.from), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		u := &upgrade{scene: &scene{clusterOptions: o.clusterOptions, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New(o.kind(), o.seed, clusterLeast)}, old: o.old}
		return u.close(u.perform(ctx, dir, &o))
	})
}

func (o *upgradeOptions) kind() string {
	if o.short {
		return "upgrade --short"
	}
	return "upgrade"
}

// upgrade is a scene in which nodes change their version.
type upgrade struct {
	*scene
	old string // binary
}

// buildOld makes the binary of a commit.
func (u *upgrade) buildOld(ctx context.Context, dir, commit string) (err error) {
	if u.old != "" {
		return nil
	}
	u.old, err = buildCommit(ctx, dir, commit)
	if errors.Is(err, errNoCommit) && commit == previousRelease { // a shallow clone; this version with one level more is the next best
		u.say("%s is not in this clone: the upgrade begins at HEAD", commit)
		u.old, err = buildCommit(ctx, dir, "HEAD")
	}
	return err
}

func (u *upgrade) perform(ctx context.Context, dir string, o *upgradeOptions) (err error) {
	if err := u.buildOld(ctx, dir, o.from); err != nil {
		return err
	}
	if u.fleet, err = newFleet(ctx, u.clusterOptions, dir); err != nil {
		return err
	}
	defer u.fleet.end()
	for _, m := range u.fleet.all() {
		m.binary = u.old
	}
	if err := u.fleet.form(ctx); err != nil {
		return fmt.Errorf("form a cluster of the old version: %w", err)
	}
	u.load, err = load.New(ctx, load.Config{Fronts: u.fleet.fronts, Bucket: "ledger", Seed: u.seed, Writers: u.writers, Stubborn: true, Gap: u.gap, LargePercent: 4})
	if err != nil {
		return fmt.Errorf("make a bucket: %w", err)
	}
	if err := u.steps(ctx, o.next == ""); err != nil {
		u.diagnose()
		return err
	}
	if u.short { // faults cluster has the rest of that
		return u.census(ctx)
	}
	return u.finale(ctx)
}

// census stops all nodes, and counts what is on their drives.
func (u *upgrade) census(ctx context.Context) error {
	var errs []error
	for _, m := range u.fleet.all() {
		errs = append(errs, m.stop())
	}
	return errors.Join(append(errs, u.count(ctx))...)
}

// steps is the way from one version to the next. extraLevel reports whether the new binary was
// built with an extra protocol level.
func (u *upgrade) steps(ctx context.Context, extraLevel bool) error {
	all := u.fleet.all()
	half := all[:len(all)/2]
	if err := u.replace(ctx, "first half forward", half, u.fleet.binary); err != nil {
		return err
	}
	if err := u.compare(ctx); err != nil {
		return err
	}
	if err := u.replace(ctx, "back", half, u.old); err != nil {
		return err
	}
	if err := u.replace(ctx, "all forward", all, u.fleet.binary); err != nil {
		return err
	}
	return u.finish(ctx, extraLevel)
}

// replace has nodes run another binary, one after the other, under clients that retry as SDKs do, and others whose
// answers must fit into one order.
func (u *upgrade) replace(ctx context.Context, name string, members []*member, binary string) error {
	sdks, err := u.load.SDKs(ctx)
	if err != nil {
		return err
	}
	r, err := history.Start(ctx, history.Config{Fronts: u.fleet.fronts, Bucket: fmt.Sprintf("history-%d", len(u.rows)), Seed: u.seed, Gap: u.gap})
	if err != nil {
		return err
	}
	began := time.Now()
	err = u.play(ctx, name, act{strike: func(ctx context.Context) error {
		for _, m := range members {
			if err := u.fleet.mayStop(ctx, wholeLimit); err != nil {
				return err
			}
			if err := m.stop(); err != nil {
				return err
			}
			m.binary = binary
			if err := m.start(ctx); err != nil {
				return err
			}
		}
		return nil
	}})
	told := sdks.Stop()
	u.say("%s: %s", name, told)
	if len(told.Failed) > 0 {
		u.note(name, "SDKs' requests failed: "+told.Failed[0])
	}
	page := filepath.Join(os.TempDir(), fmt.Sprintf("holdfast-upgrade-%d-%d.html", len(u.rows), u.seed)) // which outlives the run
	v, errCheck := r.Check(ctx, page, int(time.Since(began).Seconds())*leastRate/5)
	if errCheck != nil {
		u.note(name, errCheck.Error())
	} else {
		u.page.Checked("porcupine found an order of %d answers about %d keys while %d nodes were replaced", v.Operations, v.Keys, len(members))
	}
	return errors.Join(err, ctx.Err())
}

// compare stops all nodes between two loads, and compares the replicas of each group while versions are mixed.
func (u *upgrade) compare(ctx context.Context) error {
	if err := u.census(ctx); err != nil {
		return fmt.Errorf("half-way: %w", err)
	}
	u.page.Checked("all replicas of each group are equal while versions are mixed")
	for _, m := range u.fleet.all() {
		if err := m.launch(); err != nil {
			return err
		}
	}
	return u.fleet.each(func(m *member) error { return m.ready(ctx) })
}

// finish ends the upgrade. If that raises the protocol level, the old version must be rejected from
// then on, with the reason. Only a binary from --holdfast may leave the level unchanged.
func (u *upgrade) finish(ctx context.Context, extraLevel bool) error {
	state, err := u.fleet.upgradeState(ctx)
	if err != nil {
		return err
	}
	if _, err := u.fleet.admin(ctx, "upgrade", "finish"); err != nil {
		return err
	}
	if state.Common == state.Level {
		if extraLevel {
			return fmt.Errorf("the new binary has an extra protocol level, but the highest common level is still %d", state.Level)
		}
		u.page.Say("both versions use protocol level %d, so rejection of the old version was not checked", state.Level)
		return u.fleet.whole(ctx, wholeLimit)
	}
	m := u.fleet.members[0]
	if err := m.stop(); err != nil {
		return err
	}
	m.binary = u.old
	if err := m.launch(); err != nil {
		return err
	}
	if err := m.await(ctx, "refused, for its version is too old now", startTimeout, func() bool {
		code, body := m.fetch("/-/ready")
		return code == http.StatusServiceUnavailable && bytes.Contains(body, []byte("protocol level"))
	}); err != nil {
		return err
	}
	u.page.Checked("the old version is refused after the upgrade was finished, and says why")
	if err := m.stop(); err != nil {
		return err
	}
	m.binary = u.fleet.binary
	if err := m.start(ctx); err != nil {
		return err
	}
	return u.fleet.whole(ctx, wholeLimit)
}

// upgradeState is what operators are told of an upgrade.
func (f *fleet) upgradeState(ctx context.Context) (*operate.Upgrade, error) {
	out, err := f.admin(ctx, "upgrade", "status", "--json")
	u := &operate.Upgrade{}
	if json.Unmarshal(out, u) == nil { // it exits with 1 while no node may be stopped
		return u, nil
	}
	return nil, err
}

// mayStop waits until operators are told that a node may be stopped.
func (f *fleet) mayStop(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		u, err := f.upgradeState(ctx)
		if err == nil && u.MayStop {
			return nil
		}
		if pauseFor(ctx, 300*time.Millisecond) != nil {
			if err == nil {
				err = fmt.Errorf("%v", u.Wait)
			}
			return fmt.Errorf("no node may be stopped after %s: %w", limit, err)
		}
	}
}
