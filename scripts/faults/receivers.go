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
	// sourceBucket is the bucket whose changes are delivered. The remote site has a bucket with the
	// same name.
	toldBucket = "told"
	// keysPerReceiver is the number of keys written for each event receiver.
	keysEach = 4
	// sourceWriteGap is the mean delay between a writer's operations. Each event receiver has one
	// writer.
	toldGap = 250 * time.Millisecond
	// deliveryTimeout limits each wait for an expected outcome. It is much longer than the server's
	// maximum retry backoff.
	arriveLimit = 2 * time.Minute
	// statusPollInterval is the time between status checks.
	lookEvery = 200 * time.Millisecond
)

// A destination is an event receiver or a replication target.
type party struct {
	receivers.Receiver
	name  string // target name, and the prefix of the keys that it receives
	every bool   // receives the changes of all keys
	// newestOnly is set if the destination receives only the newest version of each key. Its
	// contents can be inspected in any mode.
	newest bool
	way    receivers.Way
	since  time.Time // when the current mode was set
}

// setMode switches the destination to the given failure mode.
func (p *party) become(ctx context.Context, w receivers.Way) error {
	if err := p.Become(ctx, w); err != nil {
		return fmt.Errorf("set %s to mode %s: %w", p.name, w, err)
	}
	p.way, p.since = w, time.Now()
	return nil
}

// describeMode returns the destination's mode as a verb phrase, such as "is full".
func (p *party) is() string {
	if p.way == receivers.Works {
		return "works"
	}
	return "is " + p.way.String()
}

// expectedChanges returns the subset of changes that the destination should receive.
func (p *party) share(all map[string][]receivers.Change) map[string][]receivers.Change {
	if p.every {
		return all
	}
	mine := map[string][]receivers.Change{}
	for key, changes := range all {
		if strings.HasPrefix(key, p.name+"/") {
			mine[key] = changes
		}
	}
	return mine
}

// missingChanges returns the changes that the destination has definitely not received. If it is
// down or hung and cannot be inspected, these are the changes made since it entered that mode.
func (p *party) missing(ctx context.Context, all map[string][]receivers.Change) (missing []receivers.Change, err error) {
	if !p.way.Silent() || p.newest {
		if missing, err = p.Missing(ctx, p.share(all)); err != nil {
			err = fmt.Errorf("inspect %s, which %s: %w", p.name, p.is(), err)
		}
		return missing, err
	}
	for _, changes := range p.share(all) {
		for _, c := range changes {
			if c.Begun.After(p.since) {
				missing = append(missing, c)
			}
		}
	}
	return missing, nil
}

// deliveryTest checks that a server delivers its changes to destinations that fail in various ways.
type relay struct {
	*run
	ledger  receivers.Ledger
	parties []*party
	away    *site
	store   *store
	behind  map[string]int // per target, the number of checks that found undelivered changes
	last    string         // the last condition that waitUntilDone waited for
}

// testReceivers applies each failure mode to each event receiver, a remote site and a third-party
// store. Each round fails half of the destinations, each in a different mode. Ten rounds cover all
// modes.
func receiverRounds(ctx context.Context, r *run) (err error) {
	t := &relay{run: r, behind: map[string]int{}}
	defer t.end()
	if err := t.prepare(ctx); err != nil {
		return err
	}
	stop := make(chan struct{})
	writes := t.write(ctx, stop)
	began := time.Now()
	for n := 0; n < r.rounds && err == nil; n++ {
		err = t.round(ctx, n)
	}
	close(stop)
	if err = errors.Join(err, writes()); err != nil {
		return err
	}
	under := time.Since(began)
	if err := t.complete(ctx); err != nil {
		return err
	}
	count := 0
	for _, changes := range t.ledger.Keys() {
		count += len(changes)
	}
	r.load = nil // unused by this test
	r.page.Done(report.Done{Writes: int64(count), Under: under})
	return r.srv.stop()
}

// stopAll stops the processes that the test started.
func (t *relay) end() {
	if t.away != nil {
		t.away.End()
	}
	if t.store != nil {
		t.store.end()
	}
	for _, p := range t.parties {
		if e, ok := p.Receiver.(interface{ End() }); ok && !p.every && !p.newest {
			e.End()
		}
	}
}

// startWriters modifies the keys of all receivers until stop is closed. The returned function waits
// for the writers to finish.
func (t *relay) write(ctx context.Context, stop <-chan struct{}) (wait func() error) {
	var (
		all    sync.WaitGroup
		mu     sync.Mutex
		failed error
	)
	for i, p := range t.parties {
		if p.every {
			continue
		}
		w := receivers.Writer{Client: t.srv.fronts.All()[0].Core(), Bucket: toldBucket, Ledger: &t.ledger, Gap: toldGap}
		for k := range keysEach {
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

// runRound fails half of the destinations and restores the other half, which must then receive all
// of their changes.
func (t *relay) round(ctx context.Context, n int) error {
	var struck, well []*party
	var change []func(context.Context) error
	for i, p := range t.parties {
		way := receivers.Works
		if i%2 == n%2 {
			well = append(well, p)
		} else {
			struck = append(struck, p)
			way += 1 + receivers.Way((i/2+n/2+int(t.seed%5))%int(receivers.Ways-1))
			t.page.Struck(p.name + " " + way.String())
		}
		change = append(change, func(ctx context.Context) error { return p.become(ctx, way) })
	}
	began := time.Now()
	if err := atOnce(ctx, change); err != nil {
		return err
	}
	tests := t.test(ctx)
	before, behind := t.ledger.Keys(), maps.Clone(t.behind)
	err := t.await(ctx, "waiting for healthy targets to catch up and failing targets to be reported", func(s *said) (string, error) {
		if now := t.ledger.Keys(); !grown(before, now) {
			return "no new changes have been written", nil
		}
		for _, p := range struck {
			if fails := p.way == receivers.Gone || p.way == receivers.Full || p.way == receivers.Refuses; fails && s.errors[p.name] == "" {
				return fmt.Sprintf("%s is %s, but its status shows no error", p.name, p.way), nil
			}
			if p.way != receivers.Slow && t.behind[p.name] == behind[p.name] {
				return fmt.Sprintf("%s is %s, but has no undelivered changes", p.name, p.way), nil
			}
		}
		return t.lacks(ctx, well, before)
	})
	fmt.Printf("round %d of %d took %s; last reason for waiting: %s\n", n+1, t.rounds, time.Since(began).Round(100*time.Millisecond), cmp.Or(t.last, "request latency"))
	return errors.Join(err, tests())
}

// allHaveNewChanges reports whether every destination has more changes in now than in before.
func grown(before, now map[string][]receivers.Change) bool {
	was, is := map[string]int{}, map[string]int{}
	for _, one := range []struct {
		all map[string][]receivers.Change
		sum map[string]int
	}{{before, was}, {now, is}} {
		for key, changes := range one.all {
			name, _, _ := strings.Cut(key, "/")
			one.sum[name] += len(changes)
		}
	}
	for name, n := range is {
		if n <= was[name] {
			return false
		}
	}
	return len(is) > 0
}

// describeMissing describes the undelivered changes of the first destination that has any. It
// returns "" if there are none.
func (t *relay) lacks(ctx context.Context, some []*party, all map[string][]receivers.Change) (string, error) {
	for _, p := range some {
		missing, err := p.missing(ctx, all)
		if err != nil {
			return "", err
		}
		if len(missing) > 0 {
			return fmt.Sprintf("%s, which %s, is missing %d changes, for example %s", p.name, p.is(), len(missing), missing[0]), nil
		}
	}
	return "", nil
}

// waitUntilDone polls until pending returns "". Each poll also compares the reported status of
// every destination with its actual contents.
func (t *relay) await(ctx context.Context, what string, left func(*said) (string, error)) error {
	t.last = ""
	for end := time.Now().Add(arriveLimit); ; {
		s, err := t.look(ctx)
		if err != nil {
			return err
		}
		why, err := left(s)
		switch {
		case err != nil:
			return err
		case why == "":
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%s: timed out after %s: %s", what, arriveLimit, why)
		}
		t.last = why
		if err := pauseFor(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// verifyDelivery restores all destinations, waits until they have received every change, and checks
// the delivery order.
func (t *relay) complete(ctx context.Context) error {
	for _, p := range t.parties {
		if err := p.become(ctx, receivers.Works); err != nil {
			return err
		}
	}
	all := t.ledger.Keys()
	if err := t.await(ctx, "waiting for all targets to catch up", func(*said) (string, error) { return t.lacks(ctx, t.parties, all) }); err != nil {
		return err
	}
	for _, p := range t.parties {
		if in, ok := p.Receiver.(interface{ OutOfOrder() []string }); ok {
			if wrong := in.OutOfOrder(); len(wrong) > 0 {
				t.page.Fail(p.name, fmt.Sprintf("%d events arrived out of order, for example %s", len(wrong), wrong[0]))
			}
		}
	}
	t.page.Checked("every event in the ledger reached its receiver in per-key order")
	n, err := sites.Compare(ctx, &sites.Site{Name: "home", Fronts: t.srv.fronts, Bucket: toldBucket}, &sites.Site{Name: "away", Fronts: t.away.srv.fronts, Bucket: toldBucket}, arriveLimit)
	if err != nil {
		return err
	}
	t.page.Checked("both sites have the same %d versions", n)
	n, err = t.store.compare(ctx)
	t.page.Checked("the third-party store has the same %d newest versions", n)
	return err
}
