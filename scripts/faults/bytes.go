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

// bytesOptions holds the flags of the bytes command, which verifies every stored byte.
type bytesOptions struct {
	clusterOptions
	length  time.Duration
	clients int
	old     string // binary that the cluster runs before the upgrade
}

func (o *bytesOptions) parse(args []string) error {
	o.clusterOptions = clusterOptions{nodes: 6, drives: 1, repairAfter: 15 * time.Second}
	fs := flag.NewFlagSet("bytes", flag.ContinueOnError)
	fs.DurationVar(&o.length, "for", time.Minute, "how long to inject faults, excluding the final verification")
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
		return errors.New("bytes accepts no arguments, and --clients must be at least 1")
	}
	if o.old == "" || o.old == lastRelease {
		return nil
	}
	var err error
	o.old, err = filepath.Abs(o.old)
	return err
}

// bytesMain implements the bytes command, which runs in isolated namespaces.
func bytesMain(args []string) error {
	var o bytesOptions
	if err := o.parse(args); err != nil {
		return err
	}
	title := fmt.Sprintf("bytes: %d storage nodes and one front node, %d clients, for %s", o.nodes, o.clients, o.length)
	e := &enclosure{binary: o.binary, seed: o.seed, keep: o.keep, kind: "bytes", summary: o.summary, needs: clusterNeeds(false)}
	return enclosed(title, e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		p := &pressure{
			scene: &scene{clusterOptions: o.clusterOptions, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New("bytes", o.seed, leastBurst)},
			o:     o,
		}
		err := p.perform(ctx, dir)
		if p.burst != nil {
			p.page.Done(p.burst.Done())
		}
		return p.close(err)
	})
}

const (
	// minBurstWriteRate is the minimum number of acknowledged writes per second during bursts. It
	// is less than a tenth of what two cores achieve.
	leastBurst = 3
	// minCompared is the minimum number of complete objects, and of data records, that a run must
	// compare.
	leastEqual = 100
	// burstDuration is how long the clients run before and after each fault.
	burstFor = 4 * time.Second
)

// integrityTest injects faults during and between bursts of client requests.
type pressure struct {
	*scene
	o       bytesOptions
	burst   *burst.Load
	through *member // node that receives most requests
}

// lastRelease is the value of --old that builds and uses the previous release.
const lastRelease = "release"

func (p *pressure) perform(ctx context.Context, dir string) (err error) {
	if p.o.old == lastRelease {
		u := &upgrade{scene: p.scene}
		if err := u.buildOld(ctx, dir, previousRelease); err != nil {
			return err
		}
		p.o.old = u.old
	}
	if p.fleet, err = newFleet(ctx, p.clusterOptions, dir); err != nil {
		return err
	}
	defer p.fleet.end()
	for _, m := range p.fleet.all() {
		m.binary = p.o.old
	}
	if err := p.fleet.form(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	scheme, err := erasure.Default(p.nodes * p.drives)
	if err != nil {
		return err
	}
	p.burst, err = burst.New(ctx, burst.Config{Fronts: p.fleet.fronts, Bucket: "bytes", Seed: p.seed, Clients: p.o.clients, DataShards: scheme.K})
	if err != nil {
		return err
	}
	err = p.strikes(ctx)
	if err == nil {
		_, err = p.verify(ctx, true)
	}
	return errors.Join(err, p.compare(ctx)) // the drive contents may explain a failure
}

// verify reads complete objects and compares their contents. It aborts if a node crashes, because
// read errors are meaningless after that.
func (p *pressure) verify(ctx context.Context, all bool) (objects int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		for pauseFor(ctx, time.Second) == nil {
			if err := p.fleet.crashed(); err != nil {
				cancel(err)
			}
		}
	})
	objects, err = p.burst.Verify(ctx, all)
	if err != nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	watch.Wait()
	return objects, err
}

// runFaults injects faults until the requested duration has passed or a check fails. The first pass
// runs the most revealing faults first, and later passes use a random order.
func (p *pressure) strikes(ctx context.Context) error {
	if p.o.old != "" {
		if err := p.strike(ctx, strike{"upgrade", p.upgrade}, true); err != nil {
			return err
		}
	}
	all := p.all()
	if len(all) == 0 {
		return fmt.Errorf("no fault matches %q", p.only)
	}
	end := time.Now().Add(p.o.length)
	for n := 0; time.Now().Before(end) && p.burst.Judge() == nil; n++ {
		if n > 0 && n%len(all) == 0 {
			p.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		}
		if err := p.strike(ctx, all[n%len(all)], (n+n/len(all))%2 == 0); err != nil {
			return err
		}
	}
	return nil
}

// runFault injects one fault, either between two bursts or in the middle of one, and then verifies
// everything that was written.
func (p *pressure) strike(ctx context.Context, s strike, between bool) error {
	i := p.rand.IntN(len(p.fleet.members))
	m := p.fleet.members[i]
	p.through = p.fleet.members[(i+1)%len(p.fleet.members)]
	p.page.Struck(s.name)
	began := time.Now()
	stop := p.burst.Start(ctx, p.through.front)
	err := pauseFor(ctx, burstFor)
	if between {
		stop()
		stop = func() {}
	}
	if err == nil {
		err = s.play(ctx, m)
	}
	if between && err == nil {
		stop = p.burst.Start(ctx, p.through.front)
	}
	if err == nil {
		err = pauseFor(ctx, burstFor)
	}
	stop()
	if err = errors.Join(err, p.fleet.crashed()); err != nil {
		return fmt.Errorf("%s %s: %w", s.name, m.host.Name, err)
	}
	objects, err := p.verify(ctx, false)
	if err == nil && p.burst.Judge() == nil { // with corrupt shards, redundancy would never be restored
		err = p.fleet.whole(ctx, p.repairAfter+wholeLimit)
	}
	when := "during"
	if between {
		when = "between"
	}
	fmt.Printf("%-9s %-3s %-7s bursts: %d objects verified, %d errors so far; %.1fs\n", s.name, m.host.Name, when, objects, p.burst.Done().Wrong, time.Since(began).Seconds())
	return err
}

// compareShards reports the client statistics, stops the nodes, and cross-checks all shards on
// their drives.
func (p *pressure) compare(ctx context.Context) error {
	objects, bytes := p.burst.Compared()
	p.page.Checked("verified %d complete objects (%.1f MB), each through a different node from the one that stored it", objects, float64(bytes)/1e6)
	operations, err := p.burst.Operations()
	p.say("operations: %s", operations)
	errs := []error{p.burst.Judge(), err, p.fleet.accused()}
	for _, m := range p.fleet.all() {
		errs = append(errs, m.stop())
	}
	report, err := p.census(ctx)
	errs = append(errs, err)
	const compared = "%d objects and the shards of %d records were compared; the minimum is %d"
	switch {
	case report == nil:
	case report.Equal == 0 || objects == 0:
		errs = append(errs, fmt.Errorf(compared, objects, report.Equal, 1))
	case report.Equal < leastEqual || objects < leastEqual:
		errs = append(errs, limit.Missed(compared, objects, report.Equal, leastEqual))
	}
	return errors.Join(errs...)
}
