package main

import (
	"context"
	"errors"
	"time"

	"holdfast/scripts/faults/load"
)

// powerCutScenarios returns scenarios that alternate between cutting the power of one node and of
// the whole cluster.
func (s *scenarioRunner) powerCutScenarios(rounds int) (scenarios []scenario) {
	for n := range rounds {
		m := s.fleet.members[n%len(s.fleet.members)]
		if !s.short || n == 0 {
			scenarios = append(scenarios, s.powerCutScenario(m))
		}
		if !s.short || n < 2 {
			scenarios = append(scenarios, s.powerCutScenario(s.fleet.allNodes()...))
		}
	}
	return scenarios
}

// powerCutScenario cuts the power of the given nodes at a random moment, discarding their unsynced
// data, and restarts them.
func (s *scenarioRunner) powerCutScenario(targets ...*member) scenario {
	name := "power " + targets[0].host.Name
	everyone := len(targets) > 1
	if everyone {
		name = "power of all"
	}
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{outage: everyone, inject: func(ctx context.Context) error {
			if err := sleep(ctx, time.Duration(s.rand.Int64N(int64(time.Second)))); err != nil {
				return err
			}
			took, err := s.powerCycle(ctx, targets)
			if err != nil {
				return err
			}
			if everyone {
				s.logf("%s: ready %s after all nodes were restarted", name, took)
				if took > maxPowerRecoveryTime {
					s.recordMissedLimit(name, "recovery took longer than %s", maxPowerRecoveryTime)
				}
			}
			return nil
		}})
	}}
}

// maxPowerRecoveryTime is how long the cluster may take to regain quorum after all nodes have lost
// power.
const maxPowerRecoveryTime = 10 * time.Second

// powerCycle discards the nodes' unsynced data and restarts them. It returns how long they took to
// become ready.
func (s *scenarioRunner) powerCycle(ctx context.Context, targets []*member) (time.Duration, error) {
	for _, m := range targets {
		m.setCondition(load.Unresponsive)
	}
	var errs []error
	for _, m := range targets {
		for _, d := range m.disks {
			errs = append(errs, d.CutPower())
		}
	}
	for _, m := range targets {
		m.kill()
		for _, d := range m.disks {
			errs = append(errs, d.Remount())
		}
		errs = append(errs, m.launch())
	}
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	began := time.Now()
	for _, m := range targets {
		if err := m.waitReady(ctx); err != nil {
			return 0, err
		}
	}
	return time.Since(began).Round(100 * time.Millisecond), nil
}
