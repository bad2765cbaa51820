package main

import (
	"context"
	"errors"
	"time"

	"holdfast/scripts/faults/load"
)

// powerCuts cuts the power of each node, and between them that of the whole cluster at once.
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

// powerCut loses what some nodes had not synced, in the middle of whatever they did, and starts them again.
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
				s.say("%s: ready again %s after all were started", name, took)
				if took > restoreLimit {
					s.missed(name, "the cluster took longer than %s", restoreLimit)
				}
			}
			return nil
		}})
	}}
}

// restoreLimit is how long a quorum may take to be back after the whole cluster lost its power.
const restoreLimit = 10 * time.Second

// cut loses what nodes had not synced, and starts them again. It returns how long they took to be ready.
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
