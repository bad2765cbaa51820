package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"holdfast/erasure"
	"holdfast/scripts/faults/burst"
	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/report"
)

// integrityOptions holds the flags of the "bytes" command, which verifies every stored byte.
type integrityOptions struct {
	clusterOptions
	duration time.Duration
	clients  int
	old      string // binary that the cluster runs before the upgrade
}

func (o *integrityOptions) parse(args []string) error {
	o.clusterOptions = clusterOptions{nodes: 6, drives: 1, repairAfter: 15 * time.Second}
	fs := flag.NewFlagSet("bytes", flag.ContinueOnError)
	fs.DurationVar(&o.duration, "for", time.Minute, "how long to inject faults, excluding the final verification")
	fs.IntVar(&o.clients, "clients", 40, "number of concurrent clients, which start together and never pause")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.StringVar(&o.old, "old", "", "holdfast binary to upgrade from before injecting faults, or \"release\" to build the previous release")
	fs.StringVar(&o.only, "only", "", "inject only faults whose name contains one of these comma-separated words")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() > 0 || o.clients < 1 {
		return errors.New("invalid arguments for \"bytes\": positional arguments are not allowed, and --clients must be at least 1")
	}
	if o.old == "" || o.old == lastRelease {
		return nil
	}
	var err error
	o.old, err = filepath.Abs(o.old)
	return err
}

// integrityMain implements the "bytes" command, which runs in isolated namespaces.
func integrityMain(args []string) error {
	var o integrityOptions
	if err := o.parse(args); err != nil {
		return err
	}
	title := fmt.Sprintf("bytes: %d storage nodes and one front node, %d clients, for %s", o.nodes, o.clients, o.duration)
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "bytes", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(title, e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		p := &integrityTest{
			scenarioRunner: &scenarioRunner{clusterOptions: o.clusterOptions, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New("bytes", o.seed, minBurstWriteRate)},
			opts:           o,
		}
		err := p.execute(ctx, dir)
		if p.burst != nil {
			p.page.SetStats(p.burst.Stats())
		}
		return p.closeReport(err)
	})
}

const (
	// minBurstWriteRate is the minimum number of acknowledged writes per second during bursts. A
	// two-core machine achieves more than ten times this rate.
	minBurstWriteRate = 3
	// minCompared is the minimum number of objects that a run must verify in full. A run must also
	// compare the shards of at least this many data records.
	minCompared = 100
	// burstDuration is how long the clients run before and after each fault.
	burstDuration = 4 * time.Second
)

// integrityTest injects faults during and between bursts of client requests.
type integrityTest struct {
	*scenarioRunner
	opts    integrityOptions
	burst   *burst.Load
	hotNode *member // node that receives most requests
}

// lastRelease is the special value of the --old flag that selects the previous release, which is
// then built from source.
const lastRelease = "release"

func (t *integrityTest) execute(ctx context.Context, dir string) (err error) {
	if t.opts.old == lastRelease {
		u := &upgradeTest{scenarioRunner: t.scenarioRunner}
		if err := u.buildOldBinary(ctx, dir, previousRelease); err != nil {
			return err
		}
		t.opts.old = u.old
	}
	if t.fleet, err = newFleet(ctx, t.clusterOptions, dir); err != nil {
		return err
	}
	defer t.fleet.killAll()
	for _, m := range t.fleet.allNodes() {
		m.binary = t.opts.old
	}
	if err := t.fleet.formAgedCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	scheme, err := erasure.Default(t.nodes * t.drives)
	if err != nil {
		return err
	}
	t.burst, err = burst.New(ctx, burst.Config{Fronts: t.fleet.fronts, Bucket: "bytes", Seed: t.seed, Clients: t.opts.clients, DataShards: scheme.K})
	if err != nil {
		return err
	}
	err = t.runFaults(ctx)
	if err == nil {
		_, err = t.verify(ctx, true)
	}
	return errors.Join(err, t.stopAndCheckShards(ctx)) // the drive contents may explain a failure
}

// verify reads objects in full and checks their contents. It aborts if a node crashes, because read
// errors are meaningless after that.
func (t *integrityTest) verify(ctx context.Context, allObjects bool) (objects int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		for sleep(ctx, time.Second) == nil {
			if err := t.fleet.checkCrashes(); err != nil {
				cancel(err)
			}
		}
	})
	objects, err = t.burst.Verify(ctx, allObjects)
	if err != nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	watch.Wait()
	return objects, err
}

// runFaults injects faults until the requested duration has passed or a check fails. The first pass
// starts with the faults that are most likely to expose bugs. Later passes use a random order.
func (t *integrityTest) runFaults(ctx context.Context) error {
	if t.opts.old != "" {
		if err := t.runFault(ctx, burstFault{"upgrade", t.upgradeNodes}, true); err != nil {
			return err
		}
	}
	all := t.selectedFaults()
	if len(all) == 0 {
		return fmt.Errorf("no fault matches %q", t.only)
	}
	end := time.Now().Add(t.opts.duration)
	for n := 0; time.Now().Before(end) && t.burst.Err() == nil; n++ {
		if n > 0 && n%len(all) == 0 {
			t.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		}
		if err := t.runFault(ctx, all[n%len(all)], (n+n/len(all))%2 == 0); err != nil {
			return err
		}
	}
	return nil
}

// runFault injects one fault, either between two bursts or in the middle of one, and then verifies
// everything that was written.
func (t *integrityTest) runFault(ctx context.Context, fault burstFault, betweenBursts bool) error {
	i := t.rand.IntN(len(t.fleet.members))
	m := t.fleet.members[i]
	t.hotNode = t.fleet.members[(i+1)%len(t.fleet.members)]
	t.page.RecordFault(fault.name)
	began := time.Now()
	stop := t.burst.Start(ctx, t.hotNode.front)
	err := sleep(ctx, burstDuration)
	if betweenBursts {
		stop()
		stop = func() {}
	}
	if err == nil {
		err = fault.inject(ctx, m)
	}
	if betweenBursts && err == nil {
		stop = t.burst.Start(ctx, t.hotNode.front)
	}
	if err == nil {
		err = sleep(ctx, burstDuration)
	}
	stop()
	if err = errors.Join(err, t.fleet.checkCrashes()); err != nil {
		return fmt.Errorf("%s %s: %w", fault.name, m.host.Name, err)
	}
	objects, err := t.verify(ctx, false)
	if err == nil && t.burst.Err() == nil { // with corrupt shards, redundancy would never be restored
		err = t.fleet.waitFullRedundancy(ctx, t.repairAfter+redundancyTimeout)
	}
	when := "during"
	if betweenBursts {
		when = "between"
	}
	fmt.Printf("%-9s %-3s %-7s bursts: %d objects verified, %d errors so far; %.1fs\n", fault.name, m.host.Name, when, objects, t.burst.Stats().Violations, time.Since(began).Seconds())
	return err
}

// stopAndCheckShards reports the client statistics, stops the nodes, and cross-checks all shards on
// their drives.
func (t *integrityTest) stopAndCheckShards(ctx context.Context) error {
	objects, bytes := t.burst.VerifiedTotals()
	t.page.RecordCheck("verified %d complete objects (%.1f MB), each through a different node from the one that stored it", objects, float64(bytes)/1e6)
	operations, err := t.burst.OperationSummary()
	t.logf("operations: %s", operations)
	// Wait for replica moves to finish. A move does not reduce redundancy, but the drive check
	// would report its learner replica as a problem.
	_, rebalanceErr := t.fleet.waitRebalanced(ctx, redundancyTimeout, rebalanceStableTime)
	errs := []error{t.burst.Err(), err, rebalanceErr, t.fleet.checkCorruptionLogs()}
	for _, m := range t.fleet.allNodes() {
		errs = append(errs, m.stop())
	}
	report, err := t.inspectDrives(ctx)
	errs = append(errs, err)
	const compared = "%d objects and the shards of %d records were compared; the minimum is %d"
	switch {
	case report == nil:
	case report.Consistent == 0 || objects == 0:
		errs = append(errs, fmt.Errorf(compared, objects, report.Consistent, 1))
	case report.Consistent < minCompared || objects < minCompared:
		errs = append(errs, limit.Missed(compared, objects, report.Consistent, minCompared))
	}
	return errors.Join(errs...)
}
