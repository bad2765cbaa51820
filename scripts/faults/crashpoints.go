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

func (w *crashTest) execute(ctx context.Context, dir, binary string) error {
	if _, err := netns.New(ctx); err != nil {
		return err
	}
	if w.fault != "enospc" {
		if err := w.withServer(ctx, filepath.Join(dir, "power"), binary, walkDrives, w.testPowerCuts); err != nil {
			return err
		}
	}
	if w.fault == "power" {
		return nil
	}
	// A single drive is the hardest case, because writes cannot fall back to another drive.
	for _, drives := range []int{1, walkDrives} {
		deadline := time.Now().Add(shortENOSPCDuration)
		err := w.withServer(ctx, filepath.Join(dir, fmt.Sprint("enospc", drives)), binary, drives,
			func(ctx context.Context) error { return w.failSteps(ctx, deadline) })
		if err != nil || w.short {
			return err
		}
	}
	return nil
}

// withServer starts a server on new drives, calls inject, and verifies all data.
func (w *crashTest) withServer(ctx context.Context, dir, binary string, numDrives int, inject func(context.Context) error) error {
	w.disks, w.completed, w.startupCrashStep = nil, nil, 0
	var err error
	if w.srv, err = newServer(ctx, dir, binary); err != nil {
		return err
	}
	for n := range numDrives {
		d, err := disk.Make(w.srv.drivePath(n+1), walkDiskBytes)
		if err != nil {
			return err
		}
		w.disks = append(w.disks, d)
		if err := os.Remove(filepath.Join(d.Dir, "lost+found")); err != nil { // a new drive must be empty
			return err
		}
	}
	w.srv.args = []string{"--drives", fmt.Sprint(numDrives)}
	w.srv.run = func(cmd *exec.Cmd) (err error) {
		if w.startFailure.Kind != "" {
			w.tracer, err = steps.StartFailing(cmd, w.startFailure)
		} else {
			w.tracer, err = steps.Start(cmd, w.startupCrashStep)
		}
		return err
	}
	defer w.srv.kill()
	if err := w.srv.start(ctx); err != nil {
		return err
	}
	if err := w.createBuckets(ctx); err != nil {
		return err
	}
	if err := inject(ctx); err != nil {
		return err
	}
	return w.runFinalChecks(ctx)
}

func (w *crashTest) testPowerCuts(ctx context.Context) error {
	points, err := w.findCrashPoints(ctx)
	if err != nil {
		return err
	}
	return w.testCrashPoints(ctx, points)
}

// isSelected reports whether --only includes the named operation.
func (w *crashTest) isSelected(name string) bool {
	return w.only == "" || containsAny(name, strings.Split(w.only, ","))
}

// The names of the unversioned and versioned test buckets.
const plainBucket, versionedBucket = "plain", "versioned"

func (w *crashTest) createBuckets(ctx context.Context) error {
	c, err := minio.New(w.srv.address, &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Secure: true, Transport: w.srv.http.Transport, MaxRetries: 1, Region: "us-east-1",
	})
	if err != nil {
		return err
	}
	w.core = &minio.Core{Client: c}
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
func (w *crashTest) findCrashPoints(ctx context.Context) ([]crashPoint, error) {
	var of [][]crashPoint
	total, most := 0, 0
	for _, o := range crashOperations {
		if !w.isSelected(o.name) {
			continue
		}
		d, err := o.prepare(ctx, w)
		if err != nil {
			return nil, fmt.Errorf("%s: prepare: %w", o.name, err)
		}
		if err := w.waitIdle(ctx); err != nil {
			return nil, err
		}
		w.tracer.Arm(0)
		if err := d.do(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		if err := w.waitIdle(ctx); err != nil {
			return nil, err
		}
		n, _ := w.tracer.Count()
		if _, err := w.checkAtomicity(ctx, d, true); err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		var all []crashPoint
		for step := range n + 1 { // include a point after the last step
			all = append(all, crashPoint{o, step + 1})
		}
		w.rand.Shuffle(n+1, func(i, j int) { all[i], all[j] = all[j], all[i] })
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
	w.page.Logf("%d operations have %d crash points", len(of), total)
	return turns, nil
}

// waitIdle waits until the server has stopped making traced system calls.
func (w *crashTest) waitIdle(ctx context.Context) error {
	return w.srv.waitUntil(ctx, "quiet", idleTimeout, func() bool {
		_, since := w.tracer.Count()
		return since > idleThreshold
	})
}

// testCrashPoints tests each crash point in turn. With --short it stops after
// shortCrashTestDuration.
func (w *crashTest) testCrashPoints(ctx context.Context, points []crashPoint) error {
	begin, tried := time.Now(), map[string]int{}
	outcomes := map[string]int{}
	for _, p := range points {
		if w.short && time.Since(begin) > shortCrashTestDuration {
			break
		}
		became, where, err := w.crashAt(ctx, p)
		if err != nil {
			if where == "" {
				where = "the operation finished before this step"
			}
			return fmt.Errorf("%s, power cut before step %d (%s): %w", p.operation.name, p.step, where, err)
		}
		tried[p.operation.name]++
		outcomes[became]++
		w.page.RecordFault("power cut in " + p.operation.name)
	}
	n := 0
	for _, of := range tried {
		n += of
	}
	w.page.RecordCheck("tested %d of %d crash points: %d not applied, %d fully applied, %d acknowledged; %s per point",
		n, len(points), outcomes["old"], outcomes["new"], outcomes["acknowledged"], (time.Since(begin) / time.Duration(max(n, 1))).Round(time.Millisecond))
	return nil
}

// crashAt runs an operation, kills the server before the given step, cuts the power of all drives,
// and checks the state after a restart.
func (w *crashTest) crashAt(ctx context.Context, p crashPoint) (outcome, step string, err error) {
	d, err := p.operation.prepare(ctx, w)
	if err != nil {
		return "", "", fmt.Errorf("prepare: %w", err)
	}
	if err := w.waitIdle(ctx); err != nil {
		return "", "", err
	}
	w.tracer.Arm(p.step)
	err = d.do(ctx)
	if err == nil {
		w.stats.Writes++
		err = w.waitIdle(ctx)
	} else {
		w.stats.Unknown++
	}
	step = w.tracer.KilledAt()
	if err != nil && step == "" {
		return "", "", err // the operation failed without an injected fault
	}
	acknowledged := d.acknowledged
	if err := w.powerCycle(ctx); err != nil {
		return "", step, err
	}
	outcome, err = w.checkAtomicity(ctx, d, acknowledged)
	return outcome, step, err
}

// powerCycle cuts the power and restarts the server. Half of the time it cuts the power again
// during startup.
func (w *crashTest) powerCycle(ctx context.Context) error {
	w.startupCrashStep = 0
	if w.startupSteps > 0 && w.rand.IntN(2) == 0 {
		w.startupCrashStep = 1 + w.rand.IntN(w.startupSteps)
	}
	for {
		if err := w.powerOff(); err != nil {
			return err
		}
		err := w.srv.start(ctx)
		if err == nil {
			w.startupSteps, _ = w.tracer.Count()
			w.tracer.Arm(0)
			return nil
		}
		if at := w.tracer.KilledAt(); at == "" {
			return fmt.Errorf("restart after a power cut (startup crash step %d): %w", w.startupCrashStep, err)
		}
		w.page.RecordFault("power cut during startup")
		w.startupCrashStep = 0
	}
}

// cutPower simulates a power failure on all drives. Half of the time, all unsynced data is lost.
// Otherwise, randomly chosen drives keep their unsynced data, because a real disk may persist data
// before it is synced.
func (w *crashTest) cutPower() error {
	lucky := w.rand.IntN(2) == 0
	errs := make([]error, len(w.disks))
	for i, d := range w.disks {
		if lucky && w.rand.IntN(2) == 0 {
			errs[i] = d.Flush()
		}
		errs[i] = errors.Join(errs[i], d.CutPower())
	}
	var wg sync.WaitGroup
	for i, d := range w.disks {
		wg.Go(func() { errs[i] = errors.Join(errs[i], d.Remount()) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// checkAtomicity verifies the result of an operation that may have been interrupted. If the
// operation was acknowledged, it must have been fully applied. Otherwise it must have been applied
// either fully or not at all. An operation that was not applied is retried, as a client would do,
// and the retry must succeed.
func (w *crashTest) checkAtomicity(ctx context.Context, op *keyOperation, acknowledged bool) (outcome string, err error) {
	got, err := w.readVersions(ctx, op)
	if err != nil {
		return "", err
	}
	w.completed = append(w.completed, op)
	switch {
	case slices.Equal(got, op.after) && acknowledged:
		return "acknowledged", nil
	case slices.Equal(got, op.after):
		return "new", nil
	case acknowledged || !slices.Equal(got, op.before):
		w.stats.Violations++
		return "", fmt.Errorf("data lost or corrupt: %s/%s has versions %v; want %v (before) or %v (after), acknowledged: %v", op.bucket, op.key, got, op.before, op.after, acknowledged)
	}
	if err := op.do(ctx); err != nil {
		return "", fmt.Errorf("retry of the interrupted operation failed: %w", err)
	}
	w.stats.Writes++
	if got, err = w.readVersions(ctx, op); err == nil && !slices.Equal(got, op.after) {
		w.stats.Violations++
		err = fmt.Errorf("data lost or corrupt after retry: %s/%s has versions %v, want %v", op.bucket, op.key, got, op.after)
	}
	return "old", err
}

// runFinalChecks verifies all keys again, stops the server, and checks the contents of the drives.
func (w *crashTest) runFinalChecks(ctx context.Context) error {
	for _, d := range w.completed {
		got, err := w.readVersions(ctx, d)
		if err != nil {
			return err
		}
		if !slices.Equal(got, d.after) {
			w.stats.Violations++
			return fmt.Errorf("data lost or corrupt in the final check: %s/%s has versions %v, want %v", d.bucket, d.key, got, d.after)
		}
	}
	if err := w.srv.waitFullRedundancy(ctx); err != nil {
		return err
	}
	w.srv.setCondition(load.Absent)
	if err := w.srv.stop(); err != nil {
		return err
	}
	return w.checkDrives(ctx)
}
