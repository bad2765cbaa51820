package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cluster/operations"
	"holdfast/rescue"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
)

// ssdMain implements the "ssd" command, which tests recovery after one or all of the metadata
// drives are lost.
func ssdMain(args []string) error {
	o := clusterOptions{repairAfter: 20 * time.Second}
	fs := flag.NewFlagSet("ssd", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "nodes", 0, "number of nodes, each with one metadata drive (default: one run with 1 and one with 4)")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	sizes := []int{1, 4}
	if o.nodes != 0 {
		sizes = []int{o.nodes}
	}
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "ssd", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("ssd: clusters of %v nodes lose their metadata drives", sizes), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		page := report.New("ssd", o.seed, 0)
		return page.Close(o.summary, func() error {
			net, err := netns.New(ctx)
			if err != nil {
				return err
			}
			for _, o.nodes = range sizes {
				o.drives = (ssdDataDrives + o.nodes - 1) / o.nodes
				t := &ssdTest{options: o, page: page}
				if err := t.execute(ctx, net, filepath.Join(dir, fmt.Sprint(o.nodes))); err != nil {
					return fmt.Errorf("%d nodes: %w", o.nodes, err)
				}
			}
			return nil
		}())
	})
}

const (
	// ssdDataDrives is the minimum number of data drives in the cluster.
	ssdDataDrives = 6
	// ssdLoadDuration is how long clients write before all metadata drives are lost. It exceeds
	// maxStandbyLag, so the earliest changes are required to survive.
	ssdLoadDuration = 15 * time.Second
	// maxStandbyLag is the maximum age of an acknowledged change that may be lost when all metadata
	// drives fail. The cluster reports a larger standby lag as reduced redundancy.
	maxStandbyLag = 10 * time.Second
)

// ssdTest holds the state of the "ssd" command for one cluster.
type ssdTest struct {
	options clusterOptions
	page    *report.Report
	fleet   *fleet
	load    *load.Load
}

func (t *ssdTest) execute(ctx context.Context, net *netns.Net, dir string) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if t.fleet, err = newFleetInNetwork(ctx, net, fmt.Sprint("c", t.options.nodes), t.options, dir); err != nil {
		return err
	}
	f := t.fleet
	defer f.killAll()
	for _, m := range f.members {
		m.metadata = filepath.Join(m.dir, "ssd")
	}
	f.smallLimits = true
	if err := f.formCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	if t.load, err = load.New(ctx, load.Config{Fronts: f.fronts, Bucket: "ledger", Seed: t.options.seed, Writers: 3, Gap: 100 * time.Millisecond, LargePercent: 2}); err != nil {
		return err
	}
	if err := t.runUnderLoad(ctx, "the replicas move to the metadata drives", t.awaitPlacement); err != nil {
		return err
	}
	f.smallLimits = false // takes effect at the restart
	if err := f.age(ctx); err != nil {
		return err
	}
	if len(f.members) > 1 { // a single node has only one metadata drive
		if err := t.runUnderLoad(ctx, "one metadata drive is lost", t.replaceMetadataDrive); err != nil {
			return err
		}
	}
	t.page.RecordFault("all metadata drives are lost")
	if err := t.destroyMetadataDrives(ctx); err != nil {
		return fmt.Errorf("test the loss of all metadata drives: %w", err)
	}
	return t.runUnderLoad(ctx, "the replicas move to the new metadata drives", t.awaitPlacement)
}

// runUnderLoad runs step while clients write, and then verifies every object against the ledger.
func (t *ssdTest) runUnderLoad(ctx context.Context, name string, step func(context.Context) error) error {
	t.page.RecordFault(name)
	t.load.Start(ctx)
	err := step(ctx)
	t.load.Stop()
	if err == nil {
		err = t.verifyLedger(ctx, name)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (t *ssdTest) verifyLedger(ctx context.Context, phase string) error {
	if err := t.load.Verify(ctx, "after "+phase); err != nil {
		return err
	}
	ledger := t.load.Ledger()
	if violations := ledger.Violations(); len(violations) > 0 {
		return fmt.Errorf("found %d consistency violations; first violation: %s", len(violations), violations[0])
	}
	t.page.RecordCheck("%d nodes, %s: all %d keys are intact after %d acknowledged writes", len(t.fleet.members), phase, ledger.KeyCount(), ledger.Acked.Load())
	return nil
}

// awaitPlacement waits until the cluster has full redundancy with all voters on metadata drives.
func (t *ssdTest) awaitPlacement(ctx context.Context) error {
	misplaced := func(d operations.DriveStatus) bool {
		return d.Metadata && d.Shards+int64(d.Standbys) > 0 || !d.Metadata && d.Replicas > d.Standbys
	}
	for end := time.Now().Add(redundancyTimeout); ; {
		s, err := t.fleet.status(ctx)
		if err == nil && s.Redundancy.Full && s.Metadata != nil && s.Metadata.Drives == len(t.fleet.members) &&
			s.Metadata.GroupsMoving == 0 && s.Rebalance.LeftReplicas == 0 && !slices.ContainsFunc(s.Drives, misplaced) {
			return nil
		}
		if time.Now().After(end) {
			return errors.Join(fmt.Errorf("replica placement did not finish within %s (status: %+v)", redundancyTimeout, s), err)
		}
		if err := errors.Join(t.fleet.checkCrashes(), sleep(ctx, time.Second)); err != nil {
			return err
		}
	}
}

// replaceMetadataDrive replaces one metadata drive with an empty drive. All acknowledged changes
// must survive.
func (t *ssdTest) replaceMetadataDrive(ctx context.Context) error {
	m := t.fleet.members[t.options.seed%uint64(len(t.fleet.members))]
	m.kill()
	if err := errors.Join(removeAllWithRetry(m.metadata), m.start(ctx)); err != nil {
		return err
	}
	return t.awaitPlacement(ctx)
}

// destroyMetadataDrives kills all nodes while clients write, and deletes their metadata drives. It
// then recovers the objects twice: first with the rescue command, then by reviving the cluster.
func (t *ssdTest) destroyMetadataDrives(ctx context.Context) error {
	f := t.fleet
	changes, err := startTimedChanges(ctx, f.frontNodes[0].front.Core(), t.options.seed)
	if err != nil {
		return err
	}
	err = sleep(ctx, ssdLoadDuration)
	lostAt := time.Now()
	_ = f.forEachNode(func(m *member) error { m.kill(); return nil })
	changes.stop()
	for _, m := range f.members {
		err = errors.Join(err, removeAllWithRetry(m.metadata))
	}
	if err != nil {
		return err
	}
	if err := t.checkRescue(ctx, changes, lostAt); err != nil {
		return fmt.Errorf("rescue: %w", err)
	}
	if err := f.forEachNode((*member).launch); err != nil {
		return err
	}
	if _, err := f.reviveMetadata(ctx, len(f.members)); err != nil {
		return err
	}
	if err := f.forEachNode(func(m *member) error { return m.waitReady(ctx) }); err != nil {
		return err
	}
	summary, err := changes.verify(lostAt, func(key string) ([]byte, error) { return changes.get(ctx, key) })
	if err != nil {
		return fmt.Errorf("revive: %w", err)
	}
	t.page.RecordCheck("%d nodes, revive: %s", len(f.members), summary)
	if err := f.acknowledgeRecovery(ctx); err != nil {
		return err
	}
	return t.verifyLedger(ctx, "all metadata drives are lost")
}

// checkRescue runs the rescue command on the data drives, and verifies the recovered objects.
func (t *ssdTest) checkRescue(ctx context.Context, changes *timedChanges, lostAt time.Time) error {
	f := t.fleet
	to := filepath.Join(f.dir, "rescued")
	args := slices.Concat([]string{"rescue"}, f.drivePaths(), []string{"--to", to, "--bucket", timedBucket, "--cluster-secret-file", f.secretFile, "--json"})
	out, runErr := exec.CommandContext(ctx, f.binary, args...).Output()
	var result rescue.Report
	if err := json.Unmarshal(out, &result); err != nil {
		return errors.Join(runErr, err)
	}
	if runErr == nil || len(result.MinorityGroups) == 0 || len(result.LostGroups) > 0 {
		return fmt.Errorf("unexpected rescue report (want a warning about recent changes and no lost groups): %s", out)
	}
	summary, err := changes.verify(lostAt, func(key string) ([]byte, error) {
		body, err := os.ReadFile(filepath.Join(to, timedBucket, key))
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		return body, err
	})
	if err != nil {
		return err
	}
	t.page.RecordCheck("%d nodes, rescue: %s", len(f.members), summary)
	return os.RemoveAll(to)
}
