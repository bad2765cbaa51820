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
	eventsLimit = 90 * time.Second
	// eventFaultDuration is how long each webhook fault lasts before a node fault is injected.
	eventsFor = 5 * time.Second
	// harnessIP is the address of this process in the cluster's network.
	harnessIP = "10.77.0.254"
)

// testEventDelivery kills the server at random moments while the webhook is healthy, returns 500,
// hangs or is down.
func eventRounds(ctx context.Context, r *run) error {
	client, err := r.srv.client()
	if err != nil {
		return err
	}
	l, err := events.Start(ctx, events.Config{Addresses: []string{r.srv.address}, Client: client, As: root(), Bucket: "announced", Listen: "127.0.0.1"})
	if err != nil {
		return err
	}
	for round := range r.rounds {
		mode, err := l.Behave(round + 1)
		if err == nil {
			err = pauseFor(ctx, time.Duration(500+r.rand.IntN(2000))*time.Millisecond)
		}
		if err != nil {
			return err
		}
		r.srv.kill()
		r.page.Struck("kill while the webhook " + mode.String())
		if err := r.srv.start(ctx); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	said, err := l.Check(ctx, eventsLimit)
	r.page.Checked("all events were delivered in per-key order: %s", said)
	return errors.Join(err, r.srv.stop())
}

// eventScenario alternates between node faults and webhook faults, and checks that every event is
// delivered.
func (s *scene) announced(faults int) scenario {
	name := "events"
	return scenario{name, func(ctx context.Context) error {
		var addresses []string
		for _, m := range s.fleet.all() {
			addresses = append(addresses, m.address())
		}
		pool, err := s.fleet.roots(ctx)
		if err != nil {
			return err
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, MaxIdleConnsPerHost: 8}}
		defer client.CloseIdleConnections()
		l, err := events.Start(ctx, events.Config{Addresses: addresses, Client: client, As: root(), Bucket: fmt.Sprintf("announced-%d", len(s.rows)), Listen: harnessIP})
		if err != nil {
			return err
		}
		s.load.Phase(name)
		s.load.Start(ctx) // background load that generates no events
		for n := 0; n < faults && err == nil; n++ {
			if _, err = l.Behave(n + 1); err == nil {
				if err = pauseFor(ctx, eventsFor); err == nil {
					err = s.strikeOne(ctx, n)
				}
			}
		}
		if all := s.fleet.all(); err == nil && len(all[0].disks) > 0 {
			_, err = s.cut(ctx, all)
			s.page.Struck("power cut of all nodes")
		}
		if err == nil {
			err = s.fleet.whole(ctx, s.repairAfter+wholeLimit)
		}
		s.load.Stop()
		s.load.Phase("between")
		said, errCheck := l.Check(ctx, eventsLimit)
		if errCheck != nil {
			s.note(name, errCheck.Error())
		}
		s.page.Checked("all events were delivered in per-key order despite %d node faults and as many webhook faults: %s", faults, said)
		if err == nil {
			err = s.load.Verify(ctx, "after "+name)
		}
		return errors.Join(err, ctx.Err())
	}}
}
