package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/steps"
)

// The second part of the "faults walk" command makes one system call at a time fail with ENOSPC or
// EDQUOT. A copy-on-write file system or a quota can cause these errors even when statfs reports
// free space.

const (
	// shortENOSPCDuration is how long a --short run keeps injecting out-of-space errors. It
	// includes the setup time.
	shortENOSPCDuration = 14 * time.Second
	// shortENOSPCOperations is the number of operations that a --short run tests.
	shortENOSPCOperations = 4
	// maxStepsPerKind limits how many steps of the same kind are tested in each activity.
	maxStepsPerKind = 8
	// failureDelay is how long a system call blocks before it returns the injected error. The delay
	// lets later log records queue up behind the failing one.
	failureDelay = 150 * time.Millisecond
	// burstWrites is the number of small objects written during failureDelay. It is large enough
	// that, when a group's log write fails, the same group almost always has another write queued.
	burstWrites = 48
	// raftWrite is the kind of step that appends to the Raft log.
	raftWrite = "pwrite raft/N.log"
	// gapMessage is logged by a server that finds a gap in a Raft log. The server recovers
	// automatically, so clients do not notice the gap.
	gapMessage = "raft log has a gap after"
	// replacedMessage is logged by a server that discards a metadata database. Clients notice the
	// loss only if the Raft log has been truncated.
	replacedMessage = "damaged metadata was set aside"
)

// An activity is a piece of work during which an error can be injected: a client operation, a
// server shutdown or a server startup.
type activity struct {
	name string
	// run performs the activity with the failure f injected. It returns the operation to verify.
	run    func(ctx context.Context, f steps.Failure) (*keyOperation, error)
	serves bool // the server accepts requests during the activity
}

// A failurePoint identifies a step at which to inject an error: the n-th step of the given kind in
// an activity.
type failurePoint struct {
	activity activity
	kind     string
	n        int
}

func (t *crashTest) activities() (activities []activity) {
	for _, o := range crashOperations {
		activities = append(activities, activity{name: o.name, serves: true, run: func(ctx context.Context, f steps.Failure) (*keyOperation, error) {
			d, err := o.prepare(ctx, t)
			if err != nil {
				return nil, fmt.Errorf("prepare: %w", err)
			}
			if err := t.waitIdle(ctx); err != nil {
				return nil, err
			}
			t.tracer.ScheduleFailure(f)
			if err := d.do(ctx); err != nil && f.Kind == "" {
				return nil, err
			}
			return d, t.waitIdle(ctx)
		}})
	}
	if t.short && t.only == "" { // shutdown and startup have too many kinds of steps to sample
		t.rand.Shuffle(len(activities), func(i, j int) { activities[i], activities[j] = activities[j], activities[i] })
		return activities[:shortENOSPCOperations]
	}
	activities = append(activities,
		activity{name: "stop", run: t.failDuringShutdown},
		activity{name: "start", run: func(ctx context.Context, f steps.Failure) (*keyOperation, error) {
			return t.failDuringStartup(ctx, f, t.srv.stop)
		}},
		activity{name: "start after a power cut", run: func(ctx context.Context, f steps.Failure) (*keyOperation, error) {
			return t.failDuringStartup(ctx, f, t.powerOff)
		}})
	return slices.DeleteFunc(activities, func(a activity) bool { return !t.isSelected(a.name) })
}

// writeTestObject writes an object and returns the acknowledged operation.
func (t *crashTest) writeTestObject(ctx context.Context) (*keyOperation, error) {
	d, err := t.preparePut(ctx, plainBucket, nil, mediumBody)
	if err != nil {
		return nil, err
	}
	return d, d.do(ctx)
}

// failDuringShutdown injects the failure while the server shuts down, and leaves the server
// stopped. The server may report the error, but must not crash.
func (t *crashTest) failDuringShutdown(ctx context.Context, failure steps.Failure) (*keyOperation, error) {
	d, err := t.writeTestObject(ctx)
	if err != nil {
		return nil, err
	}
	t.tracer.ScheduleFailure(failure)
	if err := t.srv.stop(); err != nil && (failure.Kind == "" || t.srv.cmd.ProcessState.ExitCode() != 1) {
		return nil, err
	}
	return d, nil
}

func (t *crashTest) failDuringStartup(ctx context.Context, failure steps.Failure, stop func() error) (*keyOperation, error) {
	d, err := t.writeTestObject(ctx)
	if err != nil {
		return nil, err
	}
	if err := stop(); err != nil {
		return nil, err
	}
	t.startFailure = failure
	defer func() { t.startFailure = steps.Failure{} }()
	if err := t.srv.start(ctx); err != nil {
		return nil, err
	}
	return d, t.waitIdle(ctx)
}

func (t *crashTest) powerOff() error {
	t.srv.kill()
	return t.cutPower()
}

// isRunning reports whether the server process has not yet exited.
func (s *server) isRunning() bool {
	select {
	case <-s.done:
		return false
	default:
		return true
	}
}

// findFailurePoints performs each activity once and returns the steps at which an error can be
// injected. The first step is a write to the Raft log. The rest are in random order, except that
// every kind of step appears once before any kind is repeated.
func (t *crashTest) findFailurePoints(ctx context.Context) ([]failurePoint, error) {
	byKind := map[string][]failurePoint{}
	activities := t.activities()
	for _, a := range activities {
		d, err := a.run(ctx, steps.Failure{})
		kinds := t.tracer.Kinds()
		if err == nil && !t.srv.isRunning() {
			err = t.srv.start(ctx)
		}
		if err == nil {
			_, err = t.checkAtomicity(ctx, d, true)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", a.name, err)
		}
		if a.serves && kinds[raftWrite] == 0 {
			return nil, fmt.Errorf("%s: step %q not found in %v; update the raftWrite constant", a.name, raftWrite, kinds)
		}
		for kind, count := range kinds {
			for n := range min(count, maxStepsPerKind) {
				byKind[kind] = append(byKind[kind], failurePoint{a, kind, 1 + n*count/min(count, maxStepsPerKind)})
			}
		}
	}
	kinds := slices.Sorted(maps.Keys(byKind))
	t.rand.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	var points []failurePoint
	for len(byKind) > 0 {
		for _, kind := range kinds {
			if left := byKind[kind]; len(left) > 0 {
				i := t.rand.IntN(len(left))
				points, byKind[kind] = append(points, left[i]), slices.Concat(left[:i], left[i+1:])
			} else {
				delete(byKind, kind)
			}
		}
	}
	if i := slices.IndexFunc(points, func(p failurePoint) bool { return p.activity.serves && p.kind == raftWrite && p.n == 1 }); i > 0 {
		points[0], points[i] = points[i], points[0]
	}
	t.page.Logf("%d activities have %d steps of %d kinds that can fail", len(activities), len(points), len(kinds))
	return points, nil
}

// testFailurePoints injects an error at each failure point in turn. With --short it stops at the
// deadline.
func (t *crashTest) testFailurePoints(ctx context.Context, deadline time.Time) error {
	points, err := t.findFailurePoints(ctx)
	if err != nil {
		return err
	}
	tried, failed := 0, 0
	for _, p := range points {
		if t.short && failed > 0 && time.Now().After(deadline) {
			break
		}
		errno := []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT}[t.rand.IntN(2)]
		occurred, err := t.failStep(ctx, p, errno)
		if err != nil {
			return fmt.Errorf("%s: injecting %q at step %d (%q): %w", p.activity.name, errno, p.n, p.kind, err)
		}
		if tried++; occurred {
			failed++
			t.page.RecordFault("no space in " + p.activity.name)
		}
	}
	if failed == 0 && len(points) > 0 {
		return errors.New("no error was injected at any step")
	}
	t.page.RecordCheck("the server recovered from ENOSPC or EDQUOT at %d of %d steps; %d steps were not reached; drives: %d",
		failed, len(points), tried-failed, len(t.disks))
	return nil
}

// failStep injects errno at one step and checks that the server becomes writable again without a
// restart. It then cuts the power and checks that the drives open and still hold all acknowledged
// data.
func (t *crashTest) failStep(ctx context.Context, p failurePoint, errno syscall.Errno) (occurred bool, err error) {
	f := steps.Failure{Kind: p.kind, N: p.n, Errno: errno}
	b := &writeBurst{core: t.core, prefix: fmt.Sprintf("burst%06d/", len(t.completed)), body: t.randomBody(smallBody)}
	if p.activity.serves {
		f.Before = func() { b.start(ctx) }
	}
	d, err := p.activity.run(ctx, f)
	occurred = t.tracer.Disarm() != ""
	b.wg.Wait()
	switch {
	case err != nil:
		return occurred, err
	case !d.acknowledged && !occurred:
		return false, errors.New("the operation failed although no error was injected")
	case !d.acknowledged:
		t.stats.Unknown++
	}
	if t.srv.isRunning() {
		if err := t.awaitWritable(ctx, d); err != nil {
			return occurred, fmt.Errorf("without a restart: %w", err)
		}
	}
	if err := t.powerOff(); err != nil {
		return occurred, err
	}
	if err := t.srv.start(ctx); err != nil {
		return occurred, fmt.Errorf("after a restart: %w", err)
	}
	if err := t.awaitWritable(ctx, d); err != nil {
		return occurred, fmt.Errorf("after a restart: %w", err)
	}
	if _, err := t.checkAtomicity(ctx, d, d.acknowledged); err != nil {
		return occurred, err
	}
	if err := b.verify(ctx); err != nil {
		return occurred, err
	}
	return occurred, t.checkLog()
}

// checkLog returns an error if the server has logged corruption that is invisible to clients.
func (t *crashTest) checkLog() error {
	log, err := os.ReadFile(filepath.Join(t.srv.dir, "holdfast.log"))
	for line := range strings.Lines(string(log)) {
		// A --short run injects no errors into database writes, so this check does not apply.
		replaced := !t.short && strings.Contains(line, replacedMessage)
		if replaced || strings.Contains(line, gapMessage) {
			return fmt.Errorf("the injected error caused corruption: %s", strings.TrimSpace(line))
		}
	}
	return err
}

// awaitWritable waits until the server is ready, has all drives online, accepts a write, and can
// read the key that op modified.
func (t *crashTest) awaitWritable(ctx context.Context, op *keyOperation) error {
	probe, body := &keyOperation{bucket: plainBucket, key: "probe"}, t.randomBody(mediumBody)
	var got []string
	var last error
	err := t.srv.waitUntil(ctx, "writable", readyTimeout, func() bool {
		if t.srv.statusCode("/-/ready") != http.StatusOK {
			last = errors.New("the server is not ready")
		} else if up := t.srv.metric("holdfast_drive_up"); int(up) != len(t.disks) {
			last = fmt.Errorf("only %g of %d drives are online", up, len(t.disks))
		} else if last = t.put(ctx, probe, body); last == nil {
			got, last = t.readVersions(ctx, op)
		}
		return last == nil
	})
	if err != nil {
		return errors.Join(err, last)
	}
	if op.acknowledged && !slices.Equal(got, op.after) {
		t.stats.Violations++
		return fmt.Errorf("%s/%s has versions %v, want %v", op.bucket, op.key, got, op.after)
	}
	return nil
}

// writeBurst writes small objects concurrently while a step is about to fail.
type writeBurst struct {
	core   *minio.Core
	prefix string
	body   []byte
	wg     sync.WaitGroup
	acked  [burstWrites]bool
}

// start starts the writes and returns after failureDelay.
func (b *writeBurst) start(ctx context.Context) {
	for i := range burstWrites {
		b.wg.Go(func() {
			_, err := b.core.PutObject(ctx, plainBucket, fmt.Sprint(b.prefix, i), bytes.NewReader(b.body), int64(len(b.body)), "", "",
				minio.PutObjectOptions{DisableContentSha256: true})
			b.acked[i] = err == nil
		})
	}
	time.Sleep(failureDelay)
}

// verify reads the objects whose writes were acknowledged.
func (b *writeBurst) verify(ctx context.Context) error {
	for i, acked := range b.acked {
		if !acked {
			continue
		}
		key := fmt.Sprint(b.prefix, i)
		r, _, _, err := b.core.GetObject(ctx, plainBucket, key, minio.GetObjectOptions{})
		if err != nil {
			return fmt.Errorf("reading acknowledged object %s: %w", key, err)
		}
		got, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil {
			return fmt.Errorf("reading acknowledged object %s: %w", key, err)
		}
		if !bytes.Equal(got, b.body) {
			return fmt.Errorf("the content of %s differs from the upload", key)
		}
	}
	return nil
}
