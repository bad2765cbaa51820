package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/steps"
)

const (
	walkDrives    = 4
	walkDiskBytes = 1 << 30
	// shortCrashTestDuration is how long crash points are tested with --short.
	shortCrashTestDuration = 45 * time.Second
	// minCrashTestWriteRate is the minimum number of acknowledged writes per second, averaged over
	// a run that includes restarts. A two-core machine achieves more than ten times this rate.
	minCrashTestWriteRate = 0.2
	// The server is considered idle once it has made no traced system call for idleThreshold.
	// idleTimeout is the maximum time to wait for the server to become idle.
	idleThreshold, idleTimeout = 40 * time.Millisecond, 90 * time.Second
)

// crashTest holds the state of the "faults walk" command, which injects a fault at every step of an
// operation. A step is a system call that modifies a drive. The first phase kills the server before
// each step and cuts the power to its drives. The second phase makes individual steps fail with
// out-of-space errors; see enospc.go.
type crashTest struct {
	short     bool
	only      string
	fault     string // "power", "enospc", or "" for both
	page      *report.Report
	srv       *server
	tracer    *steps.Tracer
	disks     []*disk.Disk
	core      *minio.Core
	rand      *rand.Rand
	stats     report.Stats
	completed []*keyOperation // operations whose final state is verified again at the end

	startupSteps     int // number of steps in the previous startup
	startupCrashStep int // the next startup loses power before this step; 0 disables the power cut

	startFailure steps.Failure // failure to inject during the next startup
}

// walkMain implements the "faults walk" command, which runs in isolated namespaces.
func walkMain(args []string) error {
	var w crashTest
	e := &isolationConfig{kind: "walk", requirements: walkRequirements()}
	fs := flag.NewFlagSet("walk", flag.ExitOnError)
	fs.BoolVar(&w.short, "short", false, "test random crash points for about a minute instead of all of them")
	fs.StringVar(&w.only, "only", "", "test only operations whose name contains one of these comma-separated words")
	fs.StringVar(&w.fault, "fault", "", "fault to inject: power or enospc (default: both)")
	fs.Uint64Var(&e.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&e.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&e.keep, "keep", false, "keep the drive images and the log if the run fails")
	fs.StringVar(&e.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if !slices.Contains([]string{"", "power", "enospc"}, w.fault) {
		return fmt.Errorf("--fault must be power or enospc, got %q", w.fault)
	}
	return runIsolated("walk: inject a power cut or an out-of-space error at each step of an operation", e, func(ctx context.Context, dir string) error {
		w.page = report.New(e.kind, e.seed, minCrashTestWriteRate)
		w.rand = rand.New(rand.NewPCG(e.seed, 0))
		begin := time.Now()
		err := w.execute(ctx, dir, e.binary)
		if err != nil && w.srv != nil {
			fmt.Fprintln(os.Stderr, tailFile(filepath.Join(w.srv.dir, "holdfast.log"), 4000))
		}
		w.stats.WriteTime = time.Since(begin)
		w.page.SetStats(w.stats)
		return w.page.Close(e.summary, err)
	})
}

func walkRequirements() []requirement { return []requirement{needNamespaces, needPowerCuts, needSteps} }

func (t *crashTest) execute(ctx context.Context, dir, binary string) error {
	if _, err := netns.New(ctx); err != nil {
		return err
	}
	if t.fault != "enospc" {
		if err := t.withServer(ctx, filepath.Join(dir, "power"), binary, walkDrives, t.testPowerCuts); err != nil {
			return err
		}
	}
	if t.fault == "power" {
		return nil
	}
	// A single drive is the hardest case, because writes cannot fall back to another drive.
	for _, drives := range []int{1, walkDrives} {
		deadline := time.Now().Add(shortENOSPCDuration)
		err := t.withServer(ctx, filepath.Join(dir, fmt.Sprint("enospc", drives)), binary, drives,
			func(ctx context.Context) error { return t.testFailurePoints(ctx, deadline) })
		if err != nil || t.short {
			return err
		}
	}
	return nil
}

// withServer starts a server on new drives, calls inject, and verifies all data.
func (t *crashTest) withServer(ctx context.Context, dir, binary string, numDrives int, inject func(context.Context) error) error {
	t.disks, t.completed, t.startupCrashStep = nil, nil, 0
	var err error
	if t.srv, err = newServer(ctx, dir, binary); err != nil {
		return err
	}
	for n := range numDrives {
		d, err := disk.Make(t.srv.drivePath(n+1), walkDiskBytes)
		if err != nil {
			return err
		}
		t.disks = append(t.disks, d)
		if err := os.Remove(filepath.Join(d.Dir, "lost+found")); err != nil { // a new drive must be empty
			return err
		}
	}
	t.srv.args = []string{"--drives", fmt.Sprint(numDrives)}
	t.srv.run = func(cmd *exec.Cmd) (err error) {
		if t.startFailure.Kind != "" {
			t.tracer, err = steps.StartFailing(cmd, t.startFailure)
		} else {
			t.tracer, err = steps.Start(cmd, t.startupCrashStep)
		}
		return err
	}
	defer t.srv.kill()
	if err := t.srv.start(ctx); err != nil {
		return err
	}
	if err := t.createBuckets(ctx); err != nil {
		return err
	}
	if err := inject(ctx); err != nil {
		return err
	}
	return t.runFinalChecks(ctx)
}

func (t *crashTest) testPowerCuts(ctx context.Context) error {
	points, err := t.findCrashPoints(ctx)
	if err != nil {
		return err
	}
	return t.testCrashPoints(ctx, points)
}

// isSelected reports whether --only includes the named operation.
func (t *crashTest) isSelected(name string) bool {
	return t.only == "" || containsAny(name, strings.Split(t.only, ","))
}

// The names of the unversioned and versioned test buckets.
const plainBucket, versionedBucket = "plain", "versioned"

func (t *crashTest) createBuckets(ctx context.Context) error {
	c, err := minio.New(t.srv.address, &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Secure: true, Transport: t.srv.http.Transport, MaxRetries: 1, Region: "us-east-1",
	})
	if err != nil {
		return err
	}
	t.core = &minio.Core{Client: c}
	return errors.Join(
		c.MakeBucket(ctx, plainBucket, minio.MakeBucketOptions{}),
		c.MakeBucket(ctx, versionedBucket, minio.MakeBucketOptions{}),
		c.EnableVersioning(ctx, versionedBucket))
}

// A crashPoint identifies one step of an operation.
type crashPoint struct {
	operation operation
	step      int
}

// findCrashPoints runs each operation once without faults to count its steps. It returns the crash
// points in random order, interleaved across operations.
func (t *crashTest) findCrashPoints(ctx context.Context) ([]crashPoint, error) {
	var of [][]crashPoint
	total, most := 0, 0
	for _, o := range crashOperations {
		if !t.isSelected(o.name) {
			continue
		}
		d, err := o.prepare(ctx, t)
		if err != nil {
			return nil, fmt.Errorf("%s: prepare: %w", o.name, err)
		}
		if err := t.waitIdle(ctx); err != nil {
			return nil, err
		}
		t.tracer.Arm(0)
		if err := d.do(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		if err := t.waitIdle(ctx); err != nil {
			return nil, err
		}
		n, _ := t.tracer.Progress()
		if _, err := t.checkAtomicity(ctx, d, true); err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		var all []crashPoint
		for step := range n + 1 { // include a point after the last step
			all = append(all, crashPoint{o, step + 1})
		}
		t.rand.Shuffle(n+1, func(i, j int) { all[i], all[j] = all[j], all[i] })
		of, total, most = append(of, all), total+len(all), max(most, len(all))
	}
	var turns []crashPoint
	for i := range most {
		for _, all := range of {
			if i < len(all) {
				turns = append(turns, all[i])
			}
		}
	}
	t.page.Logf("%d operations have %d crash points", len(of), total)
	return turns, nil
}

// waitIdle waits until the server has stopped making traced system calls.
func (t *crashTest) waitIdle(ctx context.Context) error {
	return t.srv.waitUntil(ctx, "quiet", idleTimeout, func() bool {
		_, since := t.tracer.Progress()
		return since > idleThreshold
	})
}

// testCrashPoints tests each crash point in turn. With --short it stops after
// shortCrashTestDuration.
func (t *crashTest) testCrashPoints(ctx context.Context, points []crashPoint) error {
	begin, tried := time.Now(), map[string]int{}
	outcomes := map[string]int{}
	for _, p := range points {
		if t.short && time.Since(begin) > shortCrashTestDuration {
			break
		}
		became, where, err := t.crashAt(ctx, p)
		if err != nil {
			if where == "" {
				where = "the operation finished before this step"
			}
			return fmt.Errorf("%s: recovery from a power cut before step %d (%s) failed: %w", p.operation.name, p.step, where, err)
		}
		tried[p.operation.name]++
		outcomes[became]++
		t.page.RecordFault("power cut in " + p.operation.name)
	}
	n := 0
	for _, of := range tried {
		n += of
	}
	t.page.RecordCheck("tested %d of %d crash points: %d not applied, %d fully applied, %d acknowledged; %s per point",
		n, len(points), outcomes["old"], outcomes["new"], outcomes["acknowledged"], (time.Since(begin) / time.Duration(max(n, 1))).Round(time.Millisecond))
	return nil
}

// crashAt runs an operation, kills the server before the given step, cuts the power of all drives,
// and checks the state after a restart.
func (t *crashTest) crashAt(ctx context.Context, p crashPoint) (outcome, step string, err error) {
	d, err := p.operation.prepare(ctx, t)
	if err != nil {
		return "", "", fmt.Errorf("prepare: %w", err)
	}
	if err := t.waitIdle(ctx); err != nil {
		return "", "", err
	}
	t.tracer.Arm(p.step)
	err = d.do(ctx)
	if err == nil {
		t.stats.Writes++
		err = t.waitIdle(ctx)
	} else {
		t.stats.Unknown++
	}
	step = t.tracer.KilledAt()
	if err != nil && step == "" {
		return "", "", err // the operation failed without an injected fault
	}
	acknowledged := d.acknowledged
	if err := t.powerCycle(ctx); err != nil {
		return "", step, err
	}
	outcome, err = t.checkAtomicity(ctx, d, acknowledged)
	return outcome, step, err
}

// powerCycle cuts the power and restarts the server. Half of the time it cuts the power again
// during startup.
func (t *crashTest) powerCycle(ctx context.Context) error {
	t.startupCrashStep = 0
	if t.startupSteps > 0 && t.rand.IntN(2) == 0 {
		t.startupCrashStep = 1 + t.rand.IntN(t.startupSteps)
	}
	for {
		if err := t.powerOff(); err != nil {
			return err
		}
		err := t.srv.start(ctx)
		if err == nil {
			t.startupSteps, _ = t.tracer.Progress()
			t.tracer.Arm(0)
			return nil
		}
		if at := t.tracer.KilledAt(); at == "" {
			return fmt.Errorf("restart after a power cut at startup step %d failed: %w", t.startupCrashStep, err)
		}
		t.page.RecordFault("power cut during startup")
		t.startupCrashStep = 0
	}
}

// cutPower simulates a power failure on all drives. Half of the time, all unsynced data is lost.
// Otherwise, randomly chosen drives keep their unsynced data, because a real disk may persist data
// before it is synced.
func (t *crashTest) cutPower() error {
	lucky := t.rand.IntN(2) == 0
	errs := make([]error, len(t.disks))
	for i, d := range t.disks {
		if lucky && t.rand.IntN(2) == 0 {
			errs[i] = d.Flush()
		}
		errs[i] = errors.Join(errs[i], d.CutPower())
	}
	var wg sync.WaitGroup
	for i, d := range t.disks {
		wg.Go(func() { errs[i] = errors.Join(errs[i], d.Remount()) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// checkAtomicity verifies the result of an operation that may have been interrupted. If the
// operation was acknowledged, it must have been fully applied. Otherwise it must have been applied
// either fully or not at all. An operation that was not applied is retried, as a client would do,
// and the retry must succeed.
func (t *crashTest) checkAtomicity(ctx context.Context, op *keyOperation, acknowledged bool) (outcome string, err error) {
	got, err := t.readVersions(ctx, op)
	if err != nil {
		return "", err
	}
	t.completed = append(t.completed, op)
	switch {
	case slices.Equal(got, op.after) && acknowledged:
		return "acknowledged", nil
	case slices.Equal(got, op.after):
		return "new", nil
	case acknowledged || !slices.Equal(got, op.before):
		t.stats.Violations++
		return "", fmt.Errorf("%s/%s has versions %v, want %v or %v (acknowledged: %v)", op.bucket, op.key, got, op.before, op.after, acknowledged)
	}
	if err := op.do(ctx); err != nil {
		return "", fmt.Errorf("retry of the interrupted operation failed: %w", err)
	}
	t.stats.Writes++
	if got, err = t.readVersions(ctx, op); err == nil && !slices.Equal(got, op.after) {
		t.stats.Violations++
		err = fmt.Errorf("after the retry, %s/%s has versions %v, want %v", op.bucket, op.key, got, op.after)
	}
	return "old", err
}

// runFinalChecks verifies all keys again, stops the server, and checks the contents of the drives.
func (t *crashTest) runFinalChecks(ctx context.Context) error {
	for _, d := range t.completed {
		got, err := t.readVersions(ctx, d)
		if err != nil {
			return err
		}
		if !slices.Equal(got, d.after) {
			t.stats.Violations++
			return fmt.Errorf("in the final check, %s/%s has versions %v, want %v", d.bucket, d.key, got, d.after)
		}
	}
	if err := t.srv.waitFullRedundancy(ctx); err != nil {
		return err
	}
	t.srv.setCondition(load.Absent)
	if err := t.srv.stop(); err != nil {
		return err
	}
	return t.checkDrives(ctx)
}
