package main

import (
	"context"
	"errors"
	"time"

	"holdfast/scripts/faults/load"
)

// powerCutScenarios returns scenarios that alternate between cutting the power of one node and of
// the whole cluster.
func (s *scene) powerCuts(rounds int) (all []scenario) {
	for n := range rounds {
		m := s.fleet.members[n%len(s.fleet.members)]
		if !s.short || n == 0 {
			all = append(all, s.powerCut(m))
		}
		if !s.short || n < 2 {
			all = append(all, s.powerCut(s.fleet.all()...))
		}
	}
	return all
}

// powerCutScenario cuts the power of the given nodes at a random moment, discarding their unsynced
// data, and restarts them.
func (s *scene) powerCut(struck ...*member) scenario {
	name := "power " + struck[0].host.Name
	everyone := len(struck) > 1
	if everyone {
		name = "power of all"
	}
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{down: everyone, strike: func(ctx context.Context) error {
			if err := pauseFor(ctx, time.Duration(s.rand.Int64N(int64(time.Second)))); err != nil {
				return err
			}
			took, err := s.cut(ctx, struck)
			if err != nil {
				return err
			}
			if everyone {
				s.say("%s: ready %s after all nodes were restarted", name, took)
				if took > restoreLimit {
					s.missed(name, "recovery took longer than %s", restoreLimit)
				}
			}
			return nil
		}})
	}}
}

// maxPowerRecoveryTime is how long the cluster may take to regain quorum after all nodes have lost
// power.
const restoreLimit = 10 * time.Second

// powerCycle discards the nodes' unsynced data and restarts them. It returns how long they took to
// become ready.
func (s *scene) cut(ctx context.Context, struck []*member) (time.Duration, error) {
	for _, m := range struck {
		m.tell(load.Dead)
	}
	var errs []error
	for _, m := range struck {
		for _, d := range m.disks {
			errs = append(errs, d.Cut())
		}
	}
	for _, m := range struck {
		m.kill()
		for _, d := range m.disks {
			errs = append(errs, d.Restore())
		}
		errs = append(errs, m.launch())
	}
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	began := time.Now()
	for _, m := range struck {
		if err := m.ready(ctx); err != nil {
			return 0, err
		}
	}
	return time.Since(began).Round(100 * time.Millisecond), nil
}
