package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"holdfast/scripts/faults/events"
)

const (
	// eventDeliveryTimeout is how long to wait for the remaining events. It exceeds the server's
	// maximum retry backoff.
	eventDeliveryTimeout = 90 * time.Second
	// eventFaultDuration is how long each webhook fault lasts before a node fault is injected.
	eventFaultDuration = 5 * time.Second
	// harnessIP is the address of this process in the cluster's network.
	harnessIP = "10.77.0.254"
)

// testEventDelivery kills the server at random moments and checks that its events are still
// delivered. Meanwhile, the webhook may be healthy, returning 500, hung or down.
func testEventDelivery(ctx context.Context, st *serverTest) error {
	client, err := st.srv.client()
	if err != nil {
		return err
	}
	l, err := events.Start(ctx, events.Config{Addresses: []string{st.srv.address}, Client: client, Credentials: rootCredentials(), Bucket: "announced", Listen: "127.0.0.1"})
	if err != nil {
		return err
	}
	for round := range st.rounds {
		mode, err := l.CycleMode(round + 1)
		if err == nil {
			err = sleep(ctx, time.Duration(500+st.rand.IntN(2000))*time.Millisecond)
		}
		if err != nil {
			return err
		}
		st.srv.kill()
		st.page.RecordFault("kill while the webhook " + mode.String())
		if err := st.srv.start(ctx); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	said, err := l.Check(ctx, eventDeliveryTimeout)
	st.page.RecordCheck("all events were delivered in per-key order: %s", said)
	return errors.Join(err, st.srv.stop())
}

// eventScenario alternates between node faults and webhook faults, and checks that every event is
// delivered.
func (s *scenarioRunner) eventScenario(numFaults int) scenario {
	name := "events"
	return scenario{name, func(ctx context.Context) error {
		var addresses []string
		for _, m := range s.fleet.allNodes() {
			addresses = append(addresses, m.address())
		}
		pool, err := s.fleet.rootCAs(ctx)
		if err != nil {
			return err
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, MaxIdleConnsPerHost: 8}}
		defer client.CloseIdleConnections()
		l, err := events.Start(ctx, events.Config{Addresses: addresses, Client: client, Credentials: rootCredentials(), Bucket: fmt.Sprintf("announced-%d", len(s.results)), Listen: harnessIP})
		if err != nil {
			return err
		}
		s.load.StartPhase(name)
		s.load.Start(ctx) // background load that generates no events
		for n := 0; n < numFaults && err == nil; n++ {
			if _, err = l.CycleMode(n + 1); err == nil {
				if err = sleep(ctx, eventFaultDuration); err == nil {
					err = s.injectNodeFault(ctx, n)
				}
			}
		}
		if all := s.fleet.allNodes(); err == nil && len(all[0].disks) > 0 {
			_, err = s.powerCycle(ctx, all)
			s.page.RecordFault("power cut of all nodes")
		}
		if err == nil {
			err = s.fleet.waitFullRedundancy(ctx, s.repairAfter+redundancyTimeout)
		}
		s.load.Stop()
		s.load.StartPhase("between")
		said, errCheck := l.Check(ctx, eventDeliveryTimeout)
		if errCheck != nil {
			s.recordFailure(name, errCheck.Error())
		}
		s.page.RecordCheck("all events were delivered in per-key order despite %d node faults and as many webhook faults: %s", numFaults, said)
		if err == nil {
			err = s.load.Verify(ctx, "after "+name)
		}
		return errors.Join(err, ctx.Err())
	}}
}
