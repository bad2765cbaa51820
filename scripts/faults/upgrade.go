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

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/history"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// previousRelease is the commit of release 0.5.0, the latest release. The upgrade scenarios start
// from this commit.
const previousRelease = "8094b8c7"

// upgradeOptions holds the flags of the upgrade command.
type upgradeOptions struct {
	clusterOptions
	from string // commit to upgrade from
	old  string // binary to upgrade from
	next string // binary to upgrade to; built if empty
}

// upgradeMain implements the upgrade command. Under load, it upgrades half of the nodes, rolls them
// back, and then upgrades all nodes. It checks that the old release is rejected after the upgrade
// only if the new binary adds a protocol level, as the default build does.
func upgradeMain(args []string) error {
	o := upgradeOptions{clusterOptions: clusterOptions{drives: 1, gap: 40 * time.Millisecond, repairAfter: time.Minute, faultDuration: 0}}
	fs := flag.NewFlagSet("upgrade", flag.ContinueOnError)
	fs.BoolVar(&o.short, "short", false, "use four nodes instead of six and run fewer final checks, as CI does")
	fs.StringVar(&o.from, "from", previousRelease, "commit to upgrade from")
	fs.StringVar(&o.old, "old", "", "holdfast binary to upgrade from (default: build the --from commit)")
	fs.StringVar(&o.next, "holdfast", "", "holdfast binary to upgrade to (default: build from source, with an extra protocol level)")
	fs.IntVar(&o.writers, "writers", 8, "number of concurrent writers")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.DurationVar(&o.maxPause, "max-pause", 5*time.Second, "maximum latency of an operation, including retries")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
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
	e := &isolationConfig{binary: o.next, extraLevel: true, seed: o.seed, keep: o.keep, kind: o.reportTitle(), summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("upgrade: %d storage nodes and one front node, from %s", o.nodes, o.from), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		u := &upgradeTest{scenarioRunner: &scenarioRunner{clusterOptions: o.clusterOptions, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New(o.reportTitle(), o.seed, minClusterWriteRate)}, old: o.old}
		return u.closeReport(u.execute(ctx, dir, &o))
	})
}

func (o *upgradeOptions) reportTitle() string {
	if o.short {
		return "upgrade --short"
	}
	return "upgrade"
}

// upgradeTest runs scenarios in which nodes switch between two versions.
type upgradeTest struct {
	*scenarioRunner
	old string // path of the old binary
}

// buildOldBinary builds the server at the given commit, unless an old binary was specified.
func (u *upgradeTest) buildOldBinary(ctx context.Context, dir, commit string) (err error) {
	if u.old != "" {
		return nil
	}
	u.old, err = buildCommit(ctx, dir, commit)
	// A shallow clone does not contain the previous release, so use HEAD as the old version. The
	// new binary still differs from it, because it has an extra protocol level.
	if errors.Is(err, errNoCommit) && commit == previousRelease {
		u.logf("%s is not in this clone; upgrading from HEAD instead", commit)
		u.old, err = buildCommit(ctx, dir, "HEAD")
	}
	return err
}

func (u *upgradeTest) execute(ctx context.Context, dir string, opts *upgradeOptions) (err error) {
	if err := u.buildOldBinary(ctx, dir, opts.from); err != nil {
		return err
	}
	if u.fleet, err = newFleet(ctx, u.clusterOptions, dir); err != nil {
		return err
	}
	defer u.fleet.killAll()
	for _, m := range u.fleet.allNodes() {
		m.binary = u.old
	}
	if err := u.fleet.formCluster(ctx); err != nil {
		return fmt.Errorf("form cluster with the old version: %w", err)
	}
	u.load, err = load.New(ctx, load.Config{Fronts: u.fleet.fronts, Bucket: "ledger", Seed: u.seed, Writers: u.writers, TargetFaultyNode: true, Gap: u.gap, LargePercent: 4})
	if err != nil {
		return fmt.Errorf("create bucket: %w", err)
	}
	if err := u.runUpgradeSteps(ctx, opts.next == ""); err != nil {
		u.printLogTails()
		return err
	}
	if u.short { // the cluster command covers the remaining checks
		return u.stopAndCheckDrives(ctx)
	}
	return u.runFinalChecks(ctx)
}

// stopAndCheckDrives stops all nodes and verifies the contents of their drives.
func (u *upgradeTest) stopAndCheckDrives(ctx context.Context) error {
	var errs []error
	for _, m := range u.fleet.allNodes() {
		errs = append(errs, m.stop())
	}
	return errors.Join(append(errs, u.checkDrives(ctx))...)
}

// runUpgradeSteps performs the partial upgrade, the rollback and the full upgrade. extraLevel
// reports whether the new binary was built with an extra protocol level.
func (u *upgradeTest) runUpgradeSteps(ctx context.Context, extraLevel bool) error {
	all := u.fleet.allNodes()
	half := all[:len(all)/2]
	if err := u.switchBinary(ctx, "first half forward", half, u.fleet.binary); err != nil {
		return err
	}
	if err := u.compareReplicas(ctx); err != nil {
		return err
	}
	if err := u.switchBinary(ctx, "back", half, u.old); err != nil {
		return err
	}
	if err := u.switchBinary(ctx, "all forward", all, u.fleet.binary); err != nil {
		return err
	}
	return u.finishUpgrade(ctx, extraLevel)
}

// switchBinary restarts the given nodes with another binary, one at a time. During the restarts,
// SDK clients must see no errors, and the operations recorded by package history must be
// linearizable.
func (u *upgradeTest) switchBinary(ctx context.Context, name string, members []*member, binary string) error {
	sdks, err := u.load.StartSDKClients(ctx)
	if err != nil {
		return err
	}
	r, err := history.Start(ctx, history.Config{Fronts: u.fleet.fronts, Bucket: fmt.Sprintf("history-%d", len(u.results)), Seed: u.seed, Gap: u.gap})
	if err != nil {
		return err
	}
	began := time.Now()
	err = u.runScenario(ctx, name, faultPlan{inject: func(ctx context.Context) error {
		for _, m := range members {
			if err := u.fleet.waitSafeToStop(ctx, redundancyTimeout); err != nil {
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
	sdkReport := sdks.Stop()
	u.logf("%s: %s", name, sdkReport)
	if len(sdkReport.Failed) > 0 {
		u.recordFailure(name, "SDK requests failed: "+sdkReport.Failed[0])
	}
	// Write the visualization outside the run's directory, which is deleted when the run ends.
	page := filepath.Join(os.TempDir(), fmt.Sprintf("holdfast-upgrade-%d-%d.html", len(u.results), u.seed))
	v, errCheck := r.Check(ctx, page, int(time.Since(began).Seconds())*minHistoryRate/5)
	if errCheck != nil {
		u.recordFailure(name, errCheck.Error())
	} else {
		u.page.RecordCheck("porcupine confirmed linearizability for %d operations on %d keys while %d nodes were replaced", v.Operations, v.Keys, len(members))
	}
	return errors.Join(err, ctx.Err())
}

// compareReplicas stops the mixed-version cluster and checks that the replicas of each group are
// identical. It then restarts the cluster.
func (u *upgradeTest) compareReplicas(ctx context.Context) error {
	if err := u.stopAndCheckDrives(ctx); err != nil {
		return fmt.Errorf("with mixed versions: %w", err)
	}
	u.page.RecordCheck("all replicas of each group are identical in the mixed-version cluster")
	for _, m := range u.fleet.allNodes() {
		if err := m.launch(); err != nil {
			return err
		}
	}
	return u.fleet.forEachNode(func(m *member) error { return m.waitReady(ctx) })
}

// finishUpgrade finalizes the upgrade. If the protocol level rises, it checks that the cluster
// rejects a node running the old version, and that the node reports the reason. If extraLevel is
// true, the level must rise.
func (u *upgradeTest) finishUpgrade(ctx context.Context, extraLevel bool) error {
	state, err := u.fleet.upgradeStatus(ctx)
	if err != nil {
		return err
	}
	if _, err := u.fleet.runAdmin(ctx, "upgrade", "finish"); err != nil {
		return err
	}
	if state.Common == state.Level {
		if extraLevel {
			return fmt.Errorf("the highest common protocol level is still %d after the upgrade", state.Level)
		}
		u.page.Logf("both versions use protocol level %d, so rejection of the old version was not checked", state.Level)
		return u.fleet.waitFullRedundancy(ctx, redundancyTimeout)
	}
	m := u.fleet.members[0]
	if err := m.stop(); err != nil {
		return err
	}
	m.binary = u.old
	if err := m.launch(); err != nil {
		return err
	}
	if err := m.waitUntil(ctx, "rejected for its outdated version", startTimeout, func() bool {
		code, body := m.fetch("/-/ready")
		return code == http.StatusServiceUnavailable && bytes.Contains(body, []byte("protocol level"))
	}); err != nil {
		return err
	}
	u.page.RecordCheck("after the upgrade was finished, the old version is rejected and reports why")
	if err := m.stop(); err != nil {
		return err
	}
	m.binary = u.fleet.binary
	if err := m.start(ctx); err != nil {
		return err
	}
	return u.fleet.waitFullRedundancy(ctx, redundancyTimeout)
}

// upgradeStatus returns the output of "holdfast admin upgrade status".
func (f *fleet) upgradeStatus(ctx context.Context) (*operations.Upgrade, error) {
	out, err := f.runAdmin(ctx, "upgrade", "status", "--json")
	u := &operations.Upgrade{}
	if json.Unmarshal(out, u) == nil { // ignore err: the command exits with 1 while it is unsafe to stop a node
		return u, nil
	}
	return nil, err
}

// waitSafeToStop waits until the upgrade status reports that a node can be stopped safely.
func (f *fleet) waitSafeToStop(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		u, err := f.upgradeStatus(ctx)
		if err == nil && u.MayStop {
			return nil
		}
		if sleep(ctx, 300*time.Millisecond) != nil {
			if err == nil {
				err = fmt.Errorf("%v", u.Wait)
			}
			return fmt.Errorf("timed out after %s waiting until a node can be stopped safely: %w", timeout, err)
		}
	}
}
