package main

import (
	"context"
	"fmt"
	"time"
)

// fullVerifyRounds is the number of rounds between verifications of all keys.
const fullVerifyRounds = 25

// testKills repeatedly kills the server at a random moment under load, restarts it and verifies the
// recent writes. It verifies all keys every fullVerifyRounds rounds and at the end.
func testKills(ctx context.Context, r *serverTest) error {
	for round := range r.rounds {
		burst, cancel := context.WithCancel(ctx)
		finished := make(chan struct{})
		go func() {
			defer close(finished)
			r.load.Write(burst, 1_000_000)
		}()
		after := time.Duration(50+r.rand.IntN(1500)) * time.Millisecond
		moment := time.NewTimer(after)
		select {
		case <-moment.C:
		case <-ctx.Done():
		}
		moment.Stop()
		r.srv.kill()
		r.page.RecordFault("kill")
		cancel()
		<-finished
		begin := time.Now()
		if err := r.srv.start(ctx); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		ready := time.Since(begin)
		verify := r.load.VerifyRecent
		if round%fullVerifyRounds == fullVerifyRounds-1 || round == r.rounds-1 {
			verify = r.load.Verify
		}
		if err := verify(ctx, "at rest"); err != nil {
			return fmt.Errorf("round %d, killed after %s: %w", round, after, err)
		}
		fmt.Printf("round %d: killed after %s, ready again in %s, %d writes acknowledged so far\n",
			round, after, ready.Round(time.Millisecond), r.load.Ledger().Acked.Load())
	}
	if err := r.checkLeaks(ctx); err != nil {
		return err
	}
	return r.srv.stop()
}
