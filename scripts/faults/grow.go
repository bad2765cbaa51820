package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// growMain implements the "grow" command. It grows a single-drive server into a six-node cluster,
// and switches to both wider and narrower erasure coding schemes.
func growMain(args []string) error {
	o := clusterOptions{nodes: 1, drives: 1, repairAfter: time.Hour}
	fs := flag.NewFlagSet("grow", flag.ContinueOnError)
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	awaitSweep := fs.Bool("await-sweep", false, "wait half an hour for the orphan sweep, and then allow no orphan shards")
	if err := fs.Parse(args); err != nil {
		return err
	}
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "grow", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated("grow: one drive grows to 6 nodes with 2 drives each", e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		t := &growTest{page: report.New("grow", o.seed, 0), rand: rand.New(rand.NewPCG(o.seed, 0)), awaitSweep: *awaitSweep}
		err := t.execute(ctx, o, dir)
		if t.load != nil {
			t.page.SetStats(report.LoadStats(t.load))
		}
		return t.page.Close(o.summary, err)
	})
}

const (
	// growInitialOperations is the number of operations that each writer performs while the server
	// still has only one drive.
	growInitialOperations = 200
	// growSlowRate is the rebalance rate during a scheme change. It is low enough that re-encoding
	// is still in progress when the test kills a node.
	growSlowRate = "512KiB"
	// growOutage is how long clients write while one of three nodes is stopped.
	growOutage = 8 * time.Second
)

// growTest holds the state of the "grow" command.
type growTest struct {
	page  *report.Report
	rand  *rand.Rand
	fleet *fleet
	load  *load.Load

	awaitSweep bool
}

func (t *growTest) execute(ctx context.Context, o clusterOptions, dir string) (err error) {
	if t.fleet, err = newFleet(ctx, o, dir); err != nil {
		return err
	}
	f := t.fleet
	defer f.killAll()
	f.frontNodes, f.seeds, f.expect, f.drivesPerNode = nil, nil, 0, 2
	if err := f.formCluster(ctx); err != nil {
		return fmt.Errorf("start the single server: %w", err)
	}
	if t.load, err = load.New(ctx, load.Config{Fronts: f.fronts, Bucket: "ledger", Seed: o.seed, Writers: 3, Gap: 50 * time.Millisecond, LargePercent: 4}); err != nil {
		return err
	}
	t.load.Write(ctx, growInitialOperations)
	for _, step := range []scenario{
		{"the server joins two new nodes", t.convertToCluster},
		{"1+0 changes to 4+2", func(ctx context.Context) error { return t.changeScheme(ctx, 5, "4+2") }},
		{"one of three nodes is stopped", t.writeDuringOutage},
		{"three more nodes join", func(ctx context.Context) error { return t.addNodes(ctx, 3) }},
		{"4+2 changes to 8+4", func(ctx context.Context) error { return t.changeScheme(ctx, 9, "8+4") }},
		{"8+4 changes to 3+2", func(ctx context.Context) error { return t.changeScheme(ctx, 5, "3+2") }},
		{"a change to 6+4 is replaced by 9+3", func(ctx context.Context) error { return t.changeScheme(ctx, 7, "6+4", "9+3") }},
	} {
		if err := t.runUnderLoad(ctx, step); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	scheme, err := t.checkDiskUsage(ctx)
	if err != nil {
		return fmt.Errorf("disk usage: %w", err)
	}
	return t.removeDrives(ctx, scheme.M)
}

// runUnderLoad runs a step while clients write, and then verifies the objects against the ledger.
func (t *growTest) runUnderLoad(ctx context.Context, step scenario) error {
	t.page.RecordFault(step.name)
	t.load.StartPhase(step.name)
	t.load.Start(ctx)
	err := step.run(ctx)
	t.load.Stop()
	phase := t.load.StartPhase("verify")
	if err = errors.Join(err, checkRetryable(&phase), t.fleet.checkCrashes()); err != nil {
		return err
	}
	if err := t.load.Verify(ctx, "after "+step.name); err != nil {
		return err
	}
	t.page.RecordCheck("%s: %d operations in %s, all %d keys are intact; retried: %s", step.name, phase.Operations,
		phase.Duration.Round(time.Second), t.load.Ledger().KeyCount(), cmp.Or(phase.FormatErrors(), "none"))
	return nil
}

// checkRetryable returns an error if an operation failed despite retries, or if a request failed
// with a status that SDKs do not retry. Valid requests that fail with a 4xx status are reported
// separately, by the ledger.
func checkRetryable(phase *load.Report) error {
	if failed := slices.Concat(phase.Failed, phase.Hung); len(failed) > 0 {
		return fmt.Errorf("%d operations failed or hung; first failure: %s", len(failed), failed[0])
	}
	for label := range phase.Errors {
		if cause, _, _ := strings.Cut(label, " "); !slices.Contains([]string{"500", "503", "connection", "timeout"}, cause) {
			return fmt.Errorf("requests failed with %s, which SDKs do not retry", label)
		}
	}
	return nil
}

// convertToCluster restarts the standalone server as a cluster node with a second drive, and adds
// two nodes. The new drives must stay empty, because the scheme is still 1+0.
func (t *growTest) convertToCluster(ctx context.Context) error {
	f, first := t.fleet, t.fleet.members[0]
	if err := first.stop(); err != nil {
		return err
	}
	f.seeds, first.drives = []string{first.host.IP}, append(first.drives, filepath.Join(first.dir, "d2"))
	if err := first.start(ctx); err != nil {
		return err
	}
	if err := t.addNodes(ctx, 2); err != nil {
		return err
	}
	s, err := f.status(ctx)
	if err != nil {
		return err
	}
	for i := range s.Drives {
		if d := &s.Drives[i]; d.Path != first.drives[0] && d.Shards+int64(d.Replicas) > 0 {
			return fmt.Errorf("new drive %s has %d shards and %d replicas, want none with scheme 1+0", d.Path, d.Shards, d.Replicas)
		}
	}
	if s.Schemes.Suggested != "4+2" {
		return fmt.Errorf("the status suggests scheme %q, want 4+2", s.Schemes.Suggested)
	}
	return nil
}

// addNodes adds n nodes, and waits until the data is balanced.
func (t *growTest) addNodes(ctx context.Context, n int) error {
	f := t.fleet
	for range n {
		m, err := f.addNode(ctx, fmt.Sprintf("n%d", len(f.members)+1))
		if err != nil {
			return err
		}
		f.seeds = append(f.seeds, m.host.IP)
	}
	// Wait an extra reclaimAfter, so that the old copies of moved shards are deleted before the
	// test kills a node.
	_, err := f.waitRebalanced(ctx, redundancyTimeout, rebalanceStableTime+reclaimAfter)
	return err
}

// changeScheme switches to each scheme in turn, and kills a node during each re-encoding. It then
// waits until all data uses the last scheme, and checks that every group has the given number of
// voters.
func (t *growTest) changeScheme(ctx context.Context, voters int, schemes ...string) error {
	f := t.fleet
	if _, err := f.runAdmin(ctx, "rebalance", "rate", growSlowRate); err != nil {
		return err
	}
	for _, scheme := range schemes {
		if _, err := f.runAdmin(ctx, "scheme", "set", scheme, "--yes"); err != nil {
			return err
		}
		if err := t.killDuringReencoding(ctx); err != nil {
			return err
		}
	}
	if _, err := f.runAdmin(ctx, "rebalance", "rate", "default"); err != nil {
		return err
	}
	s, err := t.awaitSchemeChange(ctx)
	if err != nil {
		return err
	}
	for _, g := range s.Groups {
		if g.Members != voters {
			return fmt.Errorf("group %d has %d voters, want %d", g.Number, g.Members, voters)
		}
	}
	return nil
}

// killDuringReencoding waits for re-encoding to start, and then kills and restarts the leader of a
// random group. It targets a leader because only leaders re-encode data.
func (t *growTest) killDuringReencoding(ctx context.Context) error {
	s, err := t.awaitStatus(ctx, "re-encoding is in progress", func(s *operations.Status) bool {
		return s.Schemes.BytesPerSecond > 0 && s.Schemes.LeftCount > 0
	})
	if err != nil {
		return err
	}
	leader := s.Groups[1+t.rand.IntN(len(s.Groups)-1)].LeaderNode
	m := t.fleet.members[max(0, slices.IndexFunc(t.fleet.members, func(m *member) bool { return m.host.Name == leader }))]
	m.kill()
	t.page.RecordFault("kill during re-encoding")
	t.page.Logf("killed %s with %d objects or parts left to re-encode to %s", m.host.Name, s.Schemes.LeftCount, s.Scheme)
	return errors.Join(sleep(ctx, 2*time.Second), m.start(ctx))
}

// writeDuringOutage stops one node of a cluster that has three nodes, two drives per node and
// scheme 4+2. Writes must continue with a narrower scheme, and their data must be re-encoded to 4+2
// after the node restarts.
func (t *growTest) writeDuringOutage(ctx context.Context) error {
	sdks, err := t.load.StartSDKClients(ctx)
	if err != nil {
		return err
	}
	m := t.fleet.members[t.rand.IntN(len(t.fleet.members))]
	err = errors.Join(m.stop(), sleep(ctx, growOutage))
	if err == nil {
		_, err = t.awaitStatus(ctx, "narrow data is reported", func(s *operations.Status) bool {
			return slices.ContainsFunc(s.Schemes.Data, func(d operations.SchemeData) bool { return d.Scheme == "2+2" && d.State == operations.DataNarrow })
		})
	}
	result := sdks.Stop()
	if err != nil {
		return err
	}
	if len(result.Failed) > 0 {
		return fmt.Errorf("%s, the first: %s", result, result.Failed[0])
	}
	t.page.RecordCheck("without %s: %s", m.host.Name, result)
	if err := m.start(ctx); err != nil {
		return err
	}
	_, err = t.awaitSchemeChange(ctx)
	return err
}

// awaitSchemeChange waits until the scheme change is complete and the data is balanced.
func (t *growTest) awaitSchemeChange(ctx context.Context) (*operations.Status, error) {
	return t.awaitStatus(ctx, "all data has the scheme", func(s *operations.Status) bool { return s.Schemes.Done && t.fleet.isRebalanced(s) })
}

// awaitStatus polls the status until it satisfies the condition.
func (t *growTest) awaitStatus(ctx context.Context, description string, condition func(*operations.Status) bool) (*operations.Status, error) {
	for end := time.Now().Add(redundancyTimeout); ; {
		s, err := t.fleet.status(ctx)
		switch {
		case err == nil && s.Schemes != nil && condition(s):
			return s, nil
		case time.Now().Before(end):
		case err != nil:
			return nil, err
		default:
			return nil, fmt.Errorf("timed out waiting until %s (schemes: %+v, rebalance: %+v, redundancy: %+v, problems: %v)", description, s.Schemes, s.Rebalance, s.Redundancy, s.Trouble)
		}
		if err := errors.Join(t.fleet.checkCrashes(), sleep(ctx, 500*time.Millisecond)); err != nil {
			return nil, err
		}
	}
}

// removeDrives removes one drive from each of n nodes, restarts the stopped cluster, and reads all
// objects. The drives are not replaced, so the data cannot be repaired before it is read.
func (t *growTest) removeDrives(ctx context.Context, n int) error {
	f := t.fleet
	t.page.RecordFault("drives are removed")
	for _, i := range t.rand.Perm(len(f.members))[:n] {
		m, d := f.members[i], t.rand.IntN(2)
		if err := removeAllWithRetry(m.drives[d]); err != nil {
			return err
		}
		m.drives = slices.Delete(m.drives, d, d+1)
	}
	if err := f.forEachNode(func(m *member) error { return m.start(ctx) }); err != nil {
		return err
	}
	if err := t.load.Verify(ctx, "without the drives"); err != nil {
		return err
	}
	t.page.RecordCheck("without %d drives, all %d keys are intact", n, t.load.Ledger().KeyCount())
	return nil
}
