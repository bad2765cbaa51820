package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"holdfast/internal/testsupport/aging"
	"holdfast/scripts/faults/census"
	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
)

// mediaMain implements the "media" command, which runs aged stores on ext4 and XFS while their block
// devices and system calls fail. After each fault, every acknowledged object must be readable and
// redundancy must return. See mediaOperator for the only help that the servers get.
func mediaMain(args []string) error {
	e := &isolationConfig{kind: "media", keep: true, requirements: mediaRequirements()}
	fs := flag.NewFlagSet("media", flag.ContinueOnError)
	duration := fs.Duration("for", 4*time.Minute, "time in which faults start, divided among the layouts")
	names := fs.String("layout", "1x1,1x1,1x6,3x2", "comma-separated layouts, as nodes x drives per node; ext4 and XFS alternate from drive to drive")
	only := fs.String("only", "", "inject only the faults whose name contains one of these comma-separated words")
	keepImages := fs.Bool("keep", false, "keep the disk images if the run fails; the logs are always kept then")
	fs.Uint64Var(&e.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&e.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.StringVar(&e.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	var tests []*mediaTest
	for name := range strings.SplitSeq(*names, ",") {
		t := &mediaTest{layout: name, options: clusterOptions{repairAfter: time.Hour, keep: *keepImages}}
		o := &t.options
		if _, err := fmt.Sscanf(name, "%dx%d", &o.nodes, &o.drives); err != nil || o.nodes < 1 || o.drives < 1 {
			return fmt.Errorf("invalid layout %q; write nodes x drives per node, such as 3x2", name)
		}
		if t.faults = selectMediaFaults(*only, o.nodes*o.drives); len(t.faults) == 0 {
			return fmt.Errorf("--only %q matches no fault for the layout %s", *only, name)
		}
		tests = append(tests, t)
	}
	return runIsolated("media: disk errors in the layouts "+*names, e, func(ctx context.Context, dir string) error {
		page, total := report.New("media", e.seed, minClusterWriteRate), report.Stats{}
		net, err := netns.New(ctx)
		for i := 0; err == nil && i < len(tests); i++ {
			t := tests[i]
			t.page, t.options.binary, t.options.seed = page, e.binary, e.seed+uint64(i)
			if err = t.execute(ctx, net, filepath.Join(dir, fmt.Sprint("s", i+1)), *duration/time.Duration(len(tests))); err != nil {
				err = fmt.Errorf("--layout %s --seed %d: %w", t.layout, t.options.seed, err)
			}
			if t.load != nil {
				total.Add(report.LoadStats(t.load))
			}
		}
		page.SetStats(total)
		return page.Close(e.summary, err)
	})
}

func mediaRequirements() []requirement {
	return []requirement{needNamespaces, needFaultyDisks, needStrace}
}

const (
	// A fault starts within maxMediaDelay, and lasts between minMediaFault and maxMediaFault. If it
	// has not hit any request by then, it continues for up to maxMediaExtension.
	maxMediaDelay, minMediaFault, maxMediaFault, maxMediaExtension = time.Second, time.Second, 4 * time.Second, 5 * time.Second
	// In long runs, one fault in longMediaFaultOneIn lasts for longMediaFault, which exceeds the time
	// after which a server considers a drive hung.
	longMediaFault, longMediaFaultOneIn = 40 * time.Second, 15
	// mediaInitialOperations is the number of operations per writer before the drives are aged. Their
	// objects end up in old tables, and in no Raft log.
	mediaInitialOperations = 50
	// churnPause is the delay between the bursts of writes that keep compactions running.
	churnPause = 200 * time.Millisecond
)

// mediaTest holds the state of the "media" command for one layout.
type mediaTest struct {
	layout   string
	options  clusterOptions
	faults   []mediaFault
	page     *report.Report
	fleet    *fleet
	drives   []mediaDrive
	operator *mediaOperator
	load     *load.Load
	churn    *load.Load // writes to agingBucket

	injected, effective, hits int // faults, faults that hit a request, and requests that were hit
}

// mediaDrive is a drive on a faulty disk.
type mediaDrive struct {
	*disk.Faulty
	node *member
	path string
}

func (t *mediaTest) execute(ctx context.Context, net *netns.Net, dir string, duration time.Duration) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if t.fleet, err = newFleetInNetwork(ctx, net, filepath.Base(dir), t.options, dir); err != nil {
		return err
	}
	array, err := t.createDisks()
	if err != nil {
		return err
	}
	t.operator = &mediaOperator{fleet: t.fleet, drives: t.drives}
	defer func() {
		t.fleet.killAll()
		aside, _ := filepath.Glob(filepath.Join(dir, "*", "*", "drive", "*.damaged*"))
		t.page.RecordCheck("%s: %d of %d faults hit, in %d requests and calls; %d crashes, %d remounts, %d directories set aside",
			t.layout, t.effective, t.injected, t.hits, t.operator.crashes, t.operator.remounts, len(aside))
		if err = errors.Join(err, array.Close()); err == nil || !t.options.keep {
			for _, d := range t.drives {
				os.Remove(d.Image())
			}
		}
	}()
	if err := t.startStore(ctx); err != nil {
		return err
	}
	if err := t.runRounds(ctx, duration); err != nil {
		return err
	}
	return t.checkDrives(ctx)
}

func (t *mediaTest) createDisks() (*disk.Array, error) {
	var disks []*disk.Faulty
	for _, m := range t.fleet.members {
		for i, dir := range m.drives {
			d := &disk.Faulty{Dir: dir, FileSystem: []string{"ext4", "xfs"}[(t.options.seed+uint64(len(disks)))%2]}
			m.drives[i] = filepath.Join(dir, "drive")
			disks, t.drives = append(disks, d), append(t.drives, mediaDrive{d, m, m.drives[i]})
		}
	}
	return disk.NewArray(t.fleet.dir, disks)
}

func (t *mediaTest) startStore(ctx context.Context) (err error) {
	f := t.fleet
	f.frontNodes, f.smallLimits = nil, true
	if len(f.members) == 1 {
		f.seeds, f.expect = nil, 0
	}
	if err := f.formCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	config := load.Config{Fronts: f.fronts, Bucket: "ledger", Seed: t.options.seed, Writers: 6, Gap: 30 * time.Millisecond, LargePercent: 1}
	if t.load, err = load.New(ctx, config); err != nil {
		return err
	}
	if t.churn, err = load.New(ctx, load.Config{Fronts: f.fronts, Bucket: agingBucket}); err != nil {
		return err
	}
	t.load.Write(ctx, mediaInitialOperations)
	return f.age(ctx)
}

// runRounds injects faults until the duration has passed. Every kind occurs once before any is
// repeated. The first fault affects all drives, so that even the shortest run covers that case.
func (t *mediaTest) runRounds(ctx context.Context, duration time.Duration) error {
	for end := time.Now().Add(duration); t.injected == 0 || time.Now().Before(end); {
		// With a generator per round, the sequence of faults does not depend on the files on the drives.
		r := rand.New(rand.NewPCG(t.options.seed, uint64(t.injected)))
		next, count := t.injected%len(t.faults), len(t.drives)
		if t.injected > 0 {
			other := next + r.IntN(len(t.faults)-next)
			t.faults[next], t.faults[other] = t.faults[other], t.faults[next]
			count = []int{1, min(count, 2+r.IntN(max(1, count-2))), count}[r.IntN(3)]
		}
		round := &mediaRound{fault: t.faults[next], rand: r, duration: minMediaFault + time.Duration(r.Int64N(int64(maxMediaFault-minMediaFault)))}
		if r.IntN(longMediaFaultOneIn) == 0 && duration > 4*longMediaFault {
			round.duration = longMediaFault
		}
		if round.fault.permanent {
			count = 1
		}
		for _, i := range r.Perm(len(t.drives))[:count] {
			round.drives = append(round.drives, t.drives[i])
		}
		t.injected++
		if err := t.runRound(ctx, round); err != nil {
			return fmt.Errorf("fault %d, %s: %w", t.injected, round, err)
		}
	}
	if t.effective == 0 {
		return errors.New("no fault hit a request, so nothing was tested")
	}
	return nil
}

func (t *mediaTest) runRound(ctx context.Context, round *mediaRound) error {
	ctx, cancel := context.WithCancel(ctx)
	t.load.Start(ctx)
	defer t.load.Stop()
	defer cancel()
	if err := sleep(ctx, time.Duration(round.rand.Int64N(int64(maxMediaDelay)))); err != nil {
		return err
	}
	fmt.Printf("%s %s: %s\n", time.Now().UTC().Format(time.TimeOnly), t.layout, round)
	t.page.RecordFault(round.fault.name)
	defer round.end()
	if err := t.sustainFault(ctx, round); err != nil {
		return err
	}
	if !round.fault.permanent {
		if err := round.end(); err != nil {
			return err
		}
	}
	ended := time.Now()
	err := t.operator.supervise(ctx, func(ctx context.Context) error {
		if err := t.operator.awaitHealthy(ctx); err != nil {
			return err
		}
		fmt.Printf("  healthy after %s\n", time.Since(ended).Round(100*time.Millisecond))
		t.load.Stop()
		if err := aging.Churn(ctx, t.churn.PutUntracked); err != nil {
			return fmt.Errorf("cannot write after the fault: %w", err)
		}
		return t.load.Verify(ctx, "after the fault")
	})
	hits, hitsErr := round.hits()
	t.hits, t.effective = t.hits+hits, t.effective+min(hits, 1)
	fmt.Printf("  %d hits\n", hits)
	return errors.Join(err, hitsErr)
}

// sustainFault starts the fault, and provokes disk reads and compactions for its duration.
func (t *mediaTest) sustainFault(ctx context.Context, round *mediaRound) error {
	if err := round.start(ctx); err != nil {
		return err
	}
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background.Go(func() {
		for sleep(ctx, churnPause) == nil {
			_ = aging.Churn(ctx, t.churn.PutUntracked) // requests may fail during the fault
		}
	})
	if round.fault.scrub {
		background.Go(func() { _, _ = t.fleet.runAdmin(ctx, "scrub") })
	}
	for end := time.Now().Add(round.duration); ; {
		if err := errors.Join(sleep(ctx, operatorInterval), t.operator.restartCrashed()); err != nil {
			return err
		}
		hits, err := round.hits()
		if late := time.Since(end); err != nil || late > 0 && hits > 0 || late > maxMediaExtension {
			return err
		}
	}
}

// checkDrives verifies that the reported redundancy exists on the disks, and not only in the page
// cache.
func (t *mediaTest) checkDrives(ctx context.Context) error {
	if _, err := t.fleet.runAdmin(ctx, "rebalance", "pause"); err != nil { // a replica move would look like damage
		return err
	}
	if err := t.operator.supervise(ctx, t.operator.awaitHealthy); err != nil {
		return err
	}
	if err := t.fleet.forEachNode((*member).stop); err != nil {
		return err
	}
	for _, d := range t.drives {
		if err := d.Remount(); err != nil {
			return err
		}
	}
	found, err := census.Verify(ctx, census.Config{Drives: t.fleet.drivePaths()})
	if err == nil {
		err = found.Err()
	}
	if err != nil {
		return fmt.Errorf("on the drives: %w", err)
	}
	t.page.RecordCheck("%s: %d shards and %d replicas verified on the disks", t.layout, found.Shards, found.Replicas)
	return nil
}
