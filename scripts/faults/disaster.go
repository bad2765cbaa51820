package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/revive"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/stock"
)

// restoredDriveMessage is part of the warning about a drive that was restored from an old backup.
const restoredDriveMessage = "a drive is older than the metadata"

// disasterMain implements the "worst" command, which tests disaster recovery: losing the cluster
// secret, restoring a node from an old backup, and permanently losing half of the nodes.
func disasterMain(args []string) error {
	o := clusterOptions{drives: 1, repairAfter: 20 * time.Second}
	sizes, changes := []int{4, 6}, 0
	fs := flag.NewFlagSet("worst", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "nodes", 0, "number of nodes (default: one run with 4 and one with 6)")
	fs.IntVar(&changes, "changes", 60, "number of random changes to make after writing one object of each kind")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if o.nodes != 0 {
		sizes = []int{o.nodes}
	}
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "worst", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("worst: clusters of %v nodes permanently lose half of their nodes", sizes), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		page := report.New("worst", o.seed, 0)
		return page.Close(o.summary, func() error {
			net, err := netns.New(ctx)
			if err != nil {
				return err
			}
			for _, o.nodes = range sizes {
				d := &disasterTest{options: o, changes: changes, rand: rand.New(rand.NewPCG(o.seed, uint64(o.nodes))), page: page}
				if err := d.execute(ctx, net, filepath.Join(dir, fmt.Sprint(o.nodes))); err != nil {
					return fmt.Errorf("%d nodes: %w", o.nodes, err)
				}
			}
			return nil
		}())
	})
}

// disasterTest runs the disaster recovery scenarios on one cluster.
type disasterTest struct {
	options clusterOptions
	changes int
	rand    *rand.Rand
	page    *report.Report
	fleet   *fleet
	dataset *stock.Dataset
}

func (d *disasterTest) execute(ctx context.Context, net *netns.Net, dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	f, err := newFleetInNetwork(ctx, net, fmt.Sprint("c", d.options.nodes), d.options, dir)
	if err != nil {
		return err
	}
	defer f.killAll()
	d.fleet = f
	if err := f.formAgedCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	if _, err := f.runAdmin(ctx, "master-key", "create", stock.MasterKey); err != nil {
		return err
	}
	if d.dataset, err = stock.New(ctx, f.fronts.All()[0].Core(), d.options.seed, load.CustomerKey(d.options.seed)); err != nil {
		return err
	}
	if err := d.dataset.Fill(ctx, d.changes); err != nil {
		return err
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return err
	}
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{{"the cluster secret is lost", d.testLostSecret}, {"a node is restored from an old copy", d.testStaleRestore}, {"half of the nodes are lost", d.testQuorumLoss}} {
		d.page.RecordFault(step.name)
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// testLostSecret deletes the cluster secret file while the nodes are running, and rotates to a new
// secret.
func (d *disasterTest) testLostSecret(ctx context.Context) error {
	f := d.fleet
	if err := os.Remove(f.secretFile); err != nil {
		return err
	}
	f.secretFile = filepath.Join(f.dir, "new.secret")
	if _, err := f.runAdmin(ctx, "secret", "rotate", f.secretFile); err != nil {
		return err
	}
	for _, m := range f.allNodes() {
		if err := errors.Join(m.stop(), m.start(ctx)); err != nil {
			return err
		}
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return err
	}
	if _, err := f.runAdmin(ctx, "secret", "finish"); err != nil {
		return err
	}
	return d.verifyVersions(ctx, nil)
}

// testStaleRestore restores a drive from an outdated backup, and checks that its node detects this
// and that redundancy returns.
func (d *disasterTest) testStaleRestore(ctx context.Context) error {
	f := d.fleet
	m := f.members[d.rand.IntN(len(f.members))]
	old := filepath.Join(f.dir, "old")
	if err := errors.Join(m.stop(), copyTree(ctx, m.drives[0], old), m.start(ctx), m.stop(), os.RemoveAll(m.drives[0]), os.Rename(old, m.drives[0]), m.start(ctx)); err != nil {
		return err
	}
	if text := tailFile(m.logPath(), 64<<10); !strings.Contains(text, restoredDriveMessage) {
		return fmt.Errorf("the log of %s does not contain %q:\n%s", m.host.Name, restoredDriveMessage, text)
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return err
	}
	return d.verifyVersions(ctx, nil)
}

// testQuorumLoss permanently destroys half of the nodes, restarts the others, and recovers the
// cluster with "holdfast admin revive".
func (d *disasterTest) testQuorumLoss(ctx context.Context) error {
	f := d.fleet
	half := len(f.members) / 2
	d.rand.Shuffle(len(f.members), func(i, j int) { f.members[i], f.members[j] = f.members[j], f.members[i] })
	before, err := f.status(ctx)
	if err != nil {
		return err
	}
	gone := map[string]bool{}
	for _, m := range f.members[:half] {
		m.kill()
		gone[m.host.Name] = true
		if err := m.wipe(); err != nil {
			return err
		}
	}
	for _, m := range append(f.members[half:], f.frontNodes...) {
		if m.kill(); m.launch() != nil {
			return fmt.Errorf("%s failed to start", m.host.Name)
		}
	}
	id, err := f.reviveMetadata(ctx, half)
	if err != nil {
		return err
	}
	for _, m := range f.members[:half] { // replacement machines with the same names
		if err := m.launch(); err != nil {
			return err
		}
	}
	if err := f.forEachNode(func(m *member) error { return m.waitReady(ctx) }); err != nil {
		return fmt.Errorf("verifying data after revive: %w", err)
	}
	for i := range before.Nodes {
		if n := &before.Nodes[i]; gone[n.Name] {
			if _, err := f.runAdmin(ctx, "node", "remove", n.ID, "--lose-data", id); err != nil {
				return err
			}
		}
	}
	lost, err := d.listLostVersions(ctx)
	if err != nil {
		return err
	}
	if err := d.verifyVersions(ctx, lost); err != nil {
		return err
	}
	if err := f.acknowledgeRecovery(ctx); err != nil {
		return err
	}
	if _, err := d.listLostVersions(ctx, "--give-up", id); err != nil {
		return err
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return fmt.Errorf("verifying data after marking missing objects as lost: %w", err)
	}
	d.page.RecordCheck("lost half of %d nodes: %d of %d versions are listed as lost, and the rest are intact", len(f.members), len(lost), len(d.dataset.Versions()))
	return d.verifyVersions(ctx, lost)
}

// reviveMetadata runs "holdfast admin revive" to recover the metadata groups that have lost their
// quorum. It returns the cluster ID.
func (f *fleet) reviveMetadata(ctx context.Context, missingDrives int) (string, error) {
	var l revive.LossReport
	runRevive := func(args ...string) error {
		out, err := f.runAdmin(ctx, append([]string{"revive", "--json"}, args...)...)
		if decoded := json.Unmarshal(out, &l); decoded != nil || l.Groups == 0 {
			return errors.Join(err, decoded)
		}
		return nil
	}
	end := time.Now().Add(startTimeout)
	for err := runRevive(); err != nil || len(l.Missing) != missingDrives; err = runRevive() {
		if time.Now().After(end) {
			return "", fmt.Errorf("timed out waiting for revive to list the missing drives (last report: %+v): %w", l, err)
		}
		if err := sleep(ctx, time.Second); err != nil {
			return "", err
		}
	}
	id, code := l.Cluster.String(), l.Code
	l = revive.LossReport{}
	if err := runRevive("--confirm", code); err != nil || len(l.Lost) > 0 {
		return "", errors.Join(fmt.Errorf("revive did not recover all groups: %+v", l), err)
	}
	return id, nil
}

// acknowledgeRecovery checks that the status reports a recovery, and acknowledges it.
func (f *fleet) acknowledgeRecovery(ctx context.Context) error {
	s, err := f.status(ctx)
	if err != nil {
		return err
	}
	if s.RecoveryCode == "" {
		return fmt.Errorf("the status does not report the recovery (problems: %v)", s.Trouble)
	}
	_, err = f.runAdmin(ctx, "metadata", "acknowledge", s.RecoveryCode)
	return err
}

// listLostVersions returns the set of versions listed by "holdfast admin lost".
func (d *disasterTest) listLostVersions(ctx context.Context, args ...string) (map[string]bool, error) {
	out, err := d.fleet.runAdmin(ctx, append([]string{"lost", "--json"}, args...)...)
	var page admin.LostPage
	if decoded := json.Unmarshal(out, &page); decoded != nil {
		return nil, errors.Join(err, decoded)
	}
	all := map[string]bool{}
	for _, v := range page.Versions {
		all[v.Bucket+"/"+v.Key+"/"+v.VersionID] = true
	}
	return all, nil
}

// verifyVersions checks that the versions in lost are unreadable and that all others have the
// correct content.
func (d *disasterTest) verifyVersions(ctx context.Context, lost map[string]bool) error {
	core := d.fleet.frontNodes[0].front.Core()
	var errs []error
	for _, v := range d.dataset.Versions() {
		name := v.Bucket + "/" + v.Key + "/" + v.ID
		wrong, err := d.dataset.VerifyVersion(ctx, core, v)
		if wrong || (err != nil) != lost[name] {
			errs = append(errs, fmt.Errorf("unexpected read result for %q (listed as lost: %v): %v", name, lost[name], err))
		}
	}
	return errors.Join(errs[:min(len(errs), 10)]...)
}
