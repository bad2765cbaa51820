package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/sites"
)

// testUpgrade upgrades the sites one at a time while clients write to both. Replication must
// continue without any change to its configuration.
func (p *sitePair) testUpgrade(ctx context.Context) error {
	began := time.Now()
	for i, site := range p.sites {
		name := site.Name
		stop := p.startWriters(ctx, uint64(i*1000))
		err := sleep(ctx, siteRecoveryTime/2)
		if err == nil {
			err = p.upgradeSite(ctx, i)
		}
		if err == nil {
			err = sleep(ctx, siteRecoveryTime/2)
		}
		if err = errors.Join(err, stop()); err != nil {
			return fmt.Errorf("upgrade %s: %w", name, err)
		}
		n, err := sites.Compare(ctx, p.sites[0], p.sites[1], convergenceTimeout)
		if err != nil {
			return fmt.Errorf("verifying the cluster after upgrading %s: %w", name, err)
		}
		p.page.RecordCheck("%s is upgraded, and both sites have the same %d versions", name, n)
	}
	p.page.SetStats(report.Stats{Writes: int64(p.sites[0].Ledger.Count() + p.sites[1].Ledger.Count()), WriteTime: time.Since(began)})
	return nil
}

// startWriters writes to both sites until the returned function is called.
func (p *sitePair) startWriters(ctx context.Context, seed uint64) (stop func() error) {
	end, done, all := make(chan struct{}), make(chan error), 0
	for i, s := range p.sites {
		for n := range p.writers {
			all++
			go func() { done <- s.Write(ctx, p.seed+seed+uint64(i*100+n), p.gap, end) }()
		}
	}
	return func() error {
		close(end)
		var errs []error
		for range all {
			errs = append(errs, <-done)
		}
		return errors.Join(errs...)
	}
}

// upgradeSite performs a rolling upgrade of one site.
func (p *sitePair) upgradeSite(ctx context.Context, siteIndex int) error {
	f := p.fleets[siteIndex]
	for _, m := range f.allNodes() {
		if err := f.waitSafeToStop(ctx, redundancyTimeout); err != nil {
			return err
		}
		if err := m.stop(); err != nil {
			return err
		}
		m.binary = p.binary
		if err := m.start(ctx); err != nil {
			return err
		}
		p.page.RecordFault("replaced node")
	}
	f.binary = p.binary
	_, err := f.runAdmin(ctx, "upgrade", "finish")
	return err
}
