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
func testKills(ctx context.Context, st *serverTest) error {
	for round := range st.rounds {
		burst, cancel := context.WithCancel(ctx)
		finished := make(chan struct{})
		go func() {
			defer close(finished)
			st.load.Write(burst, 1_000_000)
		}()
		after := time.Duration(50+st.rand.IntN(1500)) * time.Millisecond
		moment := time.NewTimer(after)
		select {
		case <-moment.C:
		case <-ctx.Done():
		}
		moment.Stop()
		st.srv.kill()
		st.page.RecordFault("kill")
		cancel()
		<-finished
		begin := time.Now()
		if err := st.srv.start(ctx); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		ready := time.Since(begin)
		verify := st.load.VerifyRecent
		if round%fullVerifyRounds == fullVerifyRounds-1 || round == st.rounds-1 {
			verify = st.load.Verify
		}
		if err := verify(ctx, "at rest"); err != nil {
			return fmt.Errorf("round %d (server killed after %s): %w", round, after, err)
		}
		fmt.Printf("round %d: killed after %s, ready again in %s, %d writes acknowledged so far\n",
			round, after, ready.Round(time.Millisecond), st.load.Ledger().Acked.Load())
	}
	if err := st.checkLeaks(ctx); err != nil {
		return err
	}
	return st.srv.stop()
}
