package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"holdfast/scripts/faults/history"
	"holdfast/scripts/faults/load"
)

const (
	// linearFaultDuration is the duration of each fault and of the gap between faults. It is longer
	// than a leader election.
	linearFaultDuration = 5 * time.Second
	// minHistoryRate is the minimum number of operations per second needed for the linearizability
	// check to be meaningful.
	minHistoryRate = 50
)

// linearizabilityScenario checks that operations remain linearizable during node faults. Clients
// access a few keys concurrently through all nodes while the faults are injected one at a time. A
// paused node receives requests as soon as it resumes, with no grace period.
func (s *scenarioRunner) linearizabilityScenario(numFaults int) scenario {
	name := "linearizable"
	return scenario{name, func(ctx context.Context) error {
		begin := time.Now()
		bucket := fmt.Sprintf("history-%d", len(s.results))
		r, err := history.Start(ctx, history.Config{Fronts: s.fleet.fronts, Bucket: bucket, Seed: s.seed, Gap: s.gap / 4, Rotation: true})
		if err != nil {
			return err
		}
		for n := 0; n < numFaults && err == nil; n++ {
			if err = sleep(ctx, linearFaultDuration); err == nil {
				err = s.injectNodeFault(ctx, n)
			}
		}
		struck := time.Since(begin)
		if err == nil {
			err = s.fleet.waitFullRedundancy(ctx, s.repairAfter+redundancyTimeout)
		}
		// Write the visualization outside the run's directory, which is deleted when the run ends.
		page := filepath.Join(os.TempDir(), fmt.Sprintf("holdfast-%s-%d.html", bucket, s.seed))
		v, errCheck := r.Check(ctx, page, int(struck.Seconds())*minHistoryRate)
		found := "confirmed linearizability"
		if errCheck != nil {
			found = "FAILED"
			s.recordFailure(name, errCheck.Error())
		}
		s.page.RecordCheck("porcupine %s for %d operations on %d keys through all nodes (%d key rotations, %d with unknown outcome, %d faults) in %s",
			found, v.Operations, v.Keys, v.Rotations, v.Unknown, numFaults, v.Took.Round(time.Millisecond))
		return errors.Join(err, ctx.Err())
	}}
}

// injectNodeFault kills, pauses or partitions a random node, and then restores it. The round number
// selects the kind of fault.
func (s *scenarioRunner) injectNodeFault(ctx context.Context, round int) error {
	m := s.fleet.members[s.rand.IntN(len(s.fleet.members))]
	switch round % 3 {
	case 0:
		s.page.RecordFault("kill")
		m.kill()
		if err := sleep(ctx, linearFaultDuration); err != nil {
			return err
		}
		return m.start(ctx)
	case 1:
		s.page.RecordFault("pause")
		m.pause()
		err := sleep(ctx, linearFaultDuration)
		m.resume()
		m.setCondition(load.Healthy)
		return err
	}
	how := s.rand.IntN(3) // outbound, inbound or both
	s.page.RecordFault("cut " + [...]string{"mute", "deaf", "off"}[how])
	if err := s.fleet.partitionNode(ctx, m, how != 1, how != 0); err != nil {
		return err
	}
	if err := sleep(ctx, linearFaultDuration); err != nil {
		return err
	}
	if err := s.fleet.healPartitions(ctx); err != nil {
		return err
	}
	return m.waitReady(ctx)
}
