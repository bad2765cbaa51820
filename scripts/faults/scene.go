package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// scenarioRunner runs scenarios against one cluster and collects their results.
type scene struct {
	clusterOptions
	fleet *fleet
	load  *load.Load
	rand  *rand.Rand
	page  *report.Page
	rows  []row

	canaries *canaries
	survived atomic.Int64 // number of leak checks passed by nodes that survived a fault
}

// scenarioResult holds the measurements and failures of one scenario.
type row struct {
	name        string
	lasted      time.Duration
	calm, fault load.Report // before the fault, and from the fault until recovery
	recovered   time.Duration
	failures    []string
}

// Scenario timing.
const (
	// warmupDuration is how long the load runs before a fault, to establish a baseline.
	calmFor = 3 * time.Second
	// redundancyTimeout is how long restoring full redundancy may take, in addition to
	// --repair-after.
	wholeLimit = 3 * time.Minute
)

// A faultPlan describes how a scenario injects a fault and recovers from it.
type act struct {
	strike func(context.Context) error // starts the fault
	mend   func(context.Context) error // optional; ends the fault after --fault-for
	down   bool                        // the whole cluster is down, so latency and errors are not checked
	pause  time.Duration               // overrides --max-pause if nonzero
}

// runScenario starts the load, injects the fault, waits for recovery, and then verifies all data.
func (s *scene) play(ctx context.Context, name string, a act) error {
	r := row{name: name}
	begin := time.Now()
	s.page.Struck(kindOf(name))
	s.load.Phase(name + ", before")
	s.load.Start(ctx)
	err := pauseFor(ctx, calmFor)
	r.calm = s.load.Phase(name)
	if err == nil {
		err = a.strike(ctx)
	}
	if err == nil && a.mend != nil {
		if err = pauseFor(ctx, s.faultFor); err == nil {
			err = a.mend(ctx)
		}
	}
	mended := time.Now()
	if err == nil {
		if errWhole := s.fleet.whole(ctx, s.repairAfter+wholeLimit); errWhole != nil {
			r.failures = append(r.failures, errWhole.Error())
			err = ctx.Err()
		}
	}
	r.recovered = time.Since(mended)
	s.load.Stop()
	r.fault = s.load.Phase(name + ", verified")
	if err == nil {
		err = s.load.Verify(ctx, "after "+name)
	}
	if err == nil {
		if errLeak := s.leaks(ctx); errLeak != nil {
			r.failures = append(r.failures, errLeak.Error())
		}
	}
	s.load.Phase("between")
	r.lasted = time.Since(begin)
	if r.judge("before", r.calm, s.maxPause); !a.down {
		r.judge("struck", r.fault, cmp.Or(a.pause, s.maxPause))
	}
	if err != nil {
		r.failures = append(r.failures, err.Error())
	}
	s.rows = append(s.rows, r)
	fmt.Println(r.String())
	for _, f := range r.failures {
		fmt.Println("  FAIL:", f)
	}
	return err
}

// checkPhase records a failure if a phase had failed operations, hung requests or excessive
// latency.
func (r *row) judge(when string, rep load.Report, maxPause time.Duration) {
	fail := func(format string, args ...any) {
		r.failures = append(r.failures, when+": "+fmt.Sprintf(format, args...))
	}
	if n := len(rep.Failed); n > 0 {
		fail("%d operations failed despite retries: %v", n, rep.Failed[:min(n, 3)])
	}
	if n := len(rep.Hung); n > 0 {
		fail("%d requests timed out: %v", n, rep.Hung[:min(n, 3)])
	}
	if rep.Longest > maxPause {
		took := rep.Longest.Round(time.Millisecond)
		if err := limit.Missed("an operation took %s (%s); the limit is %s", took, rep.LongestWhat, maxPause); err != nil {
			fail("%v", err)
		}
	}
}

// scenarioKind returns a scenario's name without the node names.
func kindOf(name string) string {
	words := slices.DeleteFunc(strings.Fields(name), func(w string) bool {
		number, ok := strings.CutPrefix(w, "n")
		_, err := strconv.Atoi(number)
		return ok && err == nil
	})
	return strings.Join(words, " ")
}

func pauseFor(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
