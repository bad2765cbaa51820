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
type scenarioRunner struct {
	clusterOptions
	fleet   *fleet
	load    *load.Load
	rand    *rand.Rand
	page    *report.Report
	results []scenarioResult

	canaries   *canaries
	leakChecks atomic.Int64 // number of leak checks passed by nodes that survived a fault
}

// scenarioResult holds the measurements and failures of one scenario.
type scenarioResult struct {
	name            string
	duration        time.Duration
	baseline, fault load.Report // load statistics before the fault, and from the fault until recovery
	recovered       time.Duration
	failures        []string
}

// Scenario timing.
const (
	// warmupDuration is how long the load runs before a fault, to establish a baseline.
	warmupDuration = 3 * time.Second
	// redundancyTimeout is the maximum time for the cluster to restore full redundancy, not
	// counting the --repair-after delay.
	redundancyTimeout = 3 * time.Minute
)

// A faultPlan describes how a scenario injects a fault and recovers from it.
type faultPlan struct {
	inject     func(context.Context) error // starts the fault
	restore    func(context.Context) error // optional; ends the fault after --fault-for
	outage     bool                        // the whole cluster is down, so latency and errors are not checked
	maxLatency time.Duration               // overrides --max-pause if nonzero
}

// runScenario starts the load, injects the fault, waits for recovery, and then verifies all data.
func (s *scenarioRunner) runScenario(ctx context.Context, name string, plan faultPlan) error {
	r := scenarioResult{name: name}
	begin := time.Now()
	s.page.RecordFault(scenarioKind(name))
	s.load.StartPhase(name + ", before")
	s.load.Start(ctx)
	err := sleep(ctx, warmupDuration)
	r.baseline = s.load.StartPhase(name)
	if err == nil {
		err = plan.inject(ctx)
	}
	if err == nil && plan.restore != nil {
		if err = sleep(ctx, s.faultDuration); err == nil {
			err = plan.restore(ctx)
		}
	}
	mended := time.Now()
	if err == nil {
		if errWhole := s.fleet.waitFullRedundancy(ctx, s.repairAfter+redundancyTimeout); errWhole != nil {
			r.failures = append(r.failures, errWhole.Error())
			err = ctx.Err()
		}
	}
	r.recovered = time.Since(mended)
	s.load.Stop()
	r.fault = s.load.StartPhase(name + ", verified")
	if err == nil {
		err = s.load.Verify(ctx, "after "+name)
	}
	if err == nil {
		if errLeak := s.checkLeaks(ctx); errLeak != nil {
			r.failures = append(r.failures, errLeak.Error())
		}
	}
	s.load.StartPhase("between")
	r.duration = time.Since(begin)
	if r.checkPhase("before", r.baseline, s.maxPause); !plan.outage {
		r.checkPhase("struck", r.fault, cmp.Or(plan.maxLatency, s.maxPause))
	}
	if err != nil {
		r.failures = append(r.failures, err.Error())
	}
	s.results = append(s.results, r)
	fmt.Println(r.String())
	for _, f := range r.failures {
		fmt.Println("  FAIL:", f)
	}
	return err
}

// checkPhase records a failure if a phase had failed operations, hung requests or excessive
// latency.
func (r *scenarioResult) checkPhase(phase string, rep load.Report, maxPause time.Duration) {
	fail := func(format string, args ...any) {
		r.failures = append(r.failures, phase+": "+fmt.Sprintf(format, args...))
	}
	if n := len(rep.Failed); n > 0 {
		fail("%d operations failed despite retries: %v", n, rep.Failed[:min(n, 3)])
	}
	if n := len(rep.Hung); n > 0 {
		fail("%d requests timed out: %v", n, rep.Hung[:min(n, 3)])
	}
	if rep.Longest > maxPause {
		took := rep.Longest.Round(time.Millisecond)
		if err := limit.Missed("an operation took %s (%s); the limit is %s", took, rep.LongestDetail, maxPause); err != nil {
			fail("%v", err)
		}
	}
}

// scenarioKind returns a scenario's name without the node names.
func scenarioKind(name string) string {
	words := slices.DeleteFunc(strings.Fields(name), func(w string) bool {
		number, ok := strings.CutPrefix(w, "n")
		_, err := strconv.Atoi(number)
		return ok && err == nil
	})
	return strings.Join(words, " ")
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
