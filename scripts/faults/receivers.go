package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"holdfast/scripts/faults/receivers"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/sites"
)

const (
	// sourceBucket is the bucket whose changes are sent to the destinations. The remote site has a
	// bucket with the same name.
	sourceBucket = "told"
	// keysPerReceiver is the number of keys written for each event receiver.
	keysPerReceiver = 4
	// sourceWriteInterval is the mean delay between a writer's operations. Each event receiver has
	// one writer.
	sourceWriteInterval = 250 * time.Millisecond
	// deliveryTimeout is the maximum time to wait for a delivery or a status change. It is much
	// longer than the server's maximum retry backoff.
	deliveryTimeout = 2 * time.Minute
	// statusPollInterval is the time between status checks.
	statusPollInterval = 200 * time.Millisecond
)

// A destination is an event receiver or a replication target.
type destination struct {
	receivers.Receiver
	name    string // target name, and the prefix of the keys that it receives
	allKeys bool   // receives the changes of all keys
	// newestOnly is true if the destination receives only the newest version of each key. The test
	// can inspect such a destination even while it is down or hung.
	newestOnly bool
	mode       receivers.Mode
	since      time.Time // when the current mode was set
}

// setMode switches the destination to the given failure mode.
func (d *destination) setMode(ctx context.Context, mode receivers.Mode) error {
	if err := d.SetMode(ctx, mode); err != nil {
		return fmt.Errorf("set %s to mode %s: %w", d.name, mode, err)
	}
	d.mode, d.since = mode, time.Now()
	return nil
}

// describeMode returns the destination's mode as a verb phrase, such as "is full".
func (d *destination) describeMode() string {
	if d.mode == receivers.Healthy {
		return "works"
	}
	return "is " + d.mode.String()
}

// expectedChanges returns the subset of changes that the destination should receive.
func (d *destination) expectedChanges(changesByKey map[string][]receivers.Change) map[string][]receivers.Change {
	if d.allKeys {
		return changesByKey
	}
	mine := map[string][]receivers.Change{}
	for key, changes := range changesByKey {
		if strings.HasPrefix(key, d.name+"/") {
			mine[key] = changes
		}
	}
	return mine
}

// missingChanges returns the changes that the destination has definitely not received. If the
// destination cannot be inspected because it is down or hung, missingChanges returns the changes
// made since it became unreachable.
func (d *destination) missingChanges(ctx context.Context, changesByKey map[string][]receivers.Change) (missing []receivers.Change, err error) {
	if !d.mode.IsUnreachable() || d.newestOnly {
		if missing, err = d.Missing(ctx, d.expectedChanges(changesByKey)); err != nil {
			err = fmt.Errorf("inspect %s, which %s: %w", d.name, d.describeMode(), err)
		}
		return missing, err
	}
	for _, changes := range d.expectedChanges(changesByKey) {
		for _, c := range changes {
			if c.Started.After(d.since) {
				missing = append(missing, c)
			}
		}
	}
	return missing, nil
}

// deliveryTest checks that a server delivers its changes to destinations that fail in various ways.
type deliveryTest struct {
	*serverTest
	ledger         receivers.Ledger
	destinations   []*destination
	remoteSite     *replicaSite
	store          *thirdPartyStore
	backlogSeen    map[string]int // per target, the number of checks that found undelivered changes
	lastWaitReason string         // the last condition that waitUntilDone waited for
}

// testReceivers tests delivery to failing destinations: the event receivers, a remote site and a
// third-party store. In each round, half of the destinations fail, each in a different way. After
// ten rounds, every destination has been through every failure mode.
func testReceivers(ctx context.Context, st *serverTest) (err error) {
	t := &deliveryTest{serverTest: st, backlogSeen: map[string]int{}}
	defer t.stopAll()
	if err := t.setUp(ctx); err != nil {
		return err
	}
	stop := make(chan struct{})
	writes := t.startWriters(ctx, stop)
	began := time.Now()
	for n := 0; n < st.rounds && err == nil; n++ {
		err = t.runRound(ctx, n)
	}
	close(stop)
	if err = errors.Join(err, writes()); err != nil {
		return err
	}
	under := time.Since(began)
	if err := t.verifyDelivery(ctx); err != nil {
		return err
	}
	count := 0
	for _, changes := range t.ledger.ChangesByKey() {
		count += len(changes)
	}
	st.load = nil // unused by this test
	st.page.SetStats(report.Stats{Writes: int64(count), WriteTime: under})
	return st.srv.stop()
}

// stopAll stops the processes that the test started.
func (t *deliveryTest) stopAll() {
	if t.remoteSite != nil {
		t.remoteSite.Abort()
	}
	if t.store != nil {
		t.store.stop()
	}
	for _, p := range t.destinations {
		if e, ok := p.Receiver.(interface{ Abort() }); ok && !p.allKeys && !p.newestOnly {
			e.Abort()
		}
	}
}

// startWriters starts goroutines that modify the keys of each receiver until stop is closed. The
// returned function waits for them to finish.
func (t *deliveryTest) startWriters(ctx context.Context, stop <-chan struct{}) (wait func() error) {
	var (
		all    sync.WaitGroup
		mu     sync.Mutex
		failed error
	)
	for i, p := range t.destinations {
		if p.allKeys {
			continue
		}
		w := receivers.Writer{Client: t.srv.fronts.All()[0].Core(), Bucket: sourceBucket, Ledger: &t.ledger, Gap: sourceWriteInterval}
		for k := range keysPerReceiver {
			w.Keys = append(w.Keys, fmt.Sprintf("%s/ä %d", p.name, k))
		}
		all.Go(func() {
			if err := w.Run(ctx, t.seed+uint64(i), stop); err != nil {
				mu.Lock()
				failed = errors.Join(failed, err)
				mu.Unlock()
			}
		})
	}
	return func() error { all.Wait(); return failed }
}

// runRound puts half of the destinations into a failure mode and restores the other half. The
// restored destinations must then receive all of their changes.
func (t *deliveryTest) runRound(ctx context.Context, round int) error {
	var failing, healthy []*destination
	var change []func(context.Context) error
	for i, p := range t.destinations {
		way := receivers.Healthy
		if i%2 == round%2 {
			healthy = append(healthy, p)
		} else {
			failing = append(failing, p)
			way += 1 + receivers.Mode((i/2+round/2+int(t.seed%5))%int(receivers.NumModes-1))
			t.page.RecordFault(p.name + " " + way.String())
		}
		change = append(change, func(ctx context.Context) error { return p.setMode(ctx, way) })
	}
	began := time.Now()
	if err := runConcurrently(ctx, change); err != nil {
		return err
	}
	tests := t.startTargetTests(ctx)
	before, behind := t.ledger.ChangesByKey(), maps.Clone(t.backlogSeen)
	err := t.waitUntilDone(ctx, "waiting for healthy targets to catch up and failing targets to be reported", func(s *reportedStatus) (string, error) {
		if now := t.ledger.ChangesByKey(); !allHaveNewChanges(before, now) {
			return "no new changes have been written", nil
		}
		for _, p := range failing {
			if fails := p.mode == receivers.Down || p.mode == receivers.Full || p.mode == receivers.Rejecting; fails && s.errors[p.name] == "" {
				return fmt.Sprintf("%s is %s, but its status shows no error", p.name, p.mode), nil
			}
			if p.mode != receivers.Slow && t.backlogSeen[p.name] == behind[p.name] {
				return fmt.Sprintf("%s is %s, but has no undelivered changes", p.name, p.mode), nil
			}
		}
		return t.describeUndelivered(ctx, healthy, before)
	})
	fmt.Printf("round %d of %d took %s; last reason for waiting: %s\n", round+1, t.rounds, time.Since(began).Round(100*time.Millisecond), cmp.Or(t.lastWaitReason, "request latency"))
	return errors.Join(err, tests())
}

// allHaveNewChanges reports whether every destination has more changes in after than in before.
func allHaveNewChanges(before, after map[string][]receivers.Change) bool {
	oldCounts, newCounts := map[string]int{}, map[string]int{}
	for _, one := range []struct {
		all map[string][]receivers.Change
		sum map[string]int
	}{{before, oldCounts}, {after, newCounts}} {
		for key, changes := range one.all {
			name, _, _ := strings.Cut(key, "/")
			one.sum[name] += len(changes)
		}
	}
	for name, n := range newCounts {
		if n <= oldCounts[name] {
			return false
		}
	}
	return len(newCounts) > 0
}

// describeUndelivered finds the first destination with undelivered changes and returns a
// description of those changes. It returns "" if everything has been delivered.
func (t *deliveryTest) describeUndelivered(ctx context.Context, dests []*destination, changesByKey map[string][]receivers.Change) (string, error) {
	for _, p := range dests {
		missing, err := p.missingChanges(ctx, changesByKey)
		if err != nil {
			return "", err
		}
		if len(missing) > 0 {
			return fmt.Sprintf("%s, which %s, is missing %d changes, for example %s", p.name, p.describeMode(), len(missing), missing[0]), nil
		}
	}
	return "", nil
}

// waitUntilDone polls until the pending callback returns an empty string. Each poll also compares
// the reported status of every destination with its actual contents.
func (t *deliveryTest) waitUntilDone(ctx context.Context, goal string, pending func(*reportedStatus) (string, error)) error {
	t.lastWaitReason = ""
	for end := time.Now().Add(deliveryTimeout); ; {
		s, err := t.checkStatus(ctx)
		if err != nil {
			return err
		}
		reason, err := pending(s)
		switch {
		case err != nil:
			return err
		case reason == "":
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%s: timed out after %s: %s", goal, deliveryTimeout, reason)
		}
		t.lastWaitReason = reason
		if err := sleep(ctx, statusPollInterval); err != nil {
			return err
		}
	}
}

// verifyDelivery restores all destinations, waits until they have received every change, and checks
// the delivery order.
func (t *deliveryTest) verifyDelivery(ctx context.Context) error {
	for _, p := range t.destinations {
		if err := p.setMode(ctx, receivers.Healthy); err != nil {
			return err
		}
	}
	all := t.ledger.ChangesByKey()
	if err := t.waitUntilDone(ctx, "waiting for all targets to catch up", func(*reportedStatus) (string, error) { return t.describeUndelivered(ctx, t.destinations, all) }); err != nil {
		return err
	}
	for _, p := range t.destinations {
		if in, ok := p.Receiver.(interface{ OutOfOrder() []string }); ok {
			if wrong := in.OutOfOrder(); len(wrong) > 0 {
				t.page.Fail(p.name, fmt.Sprintf("%d events arrived out of order, for example %s", len(wrong), wrong[0]))
			}
		}
	}
	t.page.RecordCheck("every event in the ledger reached its receiver in per-key order")
	n, err := sites.Compare(ctx, &sites.Site{Name: "home", Fronts: t.srv.fronts, Bucket: sourceBucket}, &sites.Site{Name: "away", Fronts: t.remoteSite.srv.fronts, Bucket: sourceBucket}, deliveryTimeout)
	if err != nil {
		return err
	}
	t.page.RecordCheck("both sites have the same %d versions", n)
	n, err = t.store.compareWithSource(ctx)
	t.page.RecordCheck("the third-party store has the same %d newest versions", n)
	return err
}
