package main

import (
	"context"
	"fmt"
	"os"
)

// driveCount and parity match the defaults of "holdfast dev": six drives with a 4+2 scheme.
const (
	driveCount = 6
	parity     = 2
)

// testDriveLoss repeatedly stops the server and deletes two of its six drives. After each loss it
// verifies all data and waits for repair. An incomplete repair shows up as data loss in the next
// round.
func testDriveLoss(ctx context.Context, st *serverTest) error {
	st.load.Write(ctx, 60)
	if err := st.load.Verify(ctx, "at rest"); err != nil {
		return fmt.Errorf("verifying data before deleting any drives: %w", err)
	}
	var pairs [][parity]int
	for a := 1; a <= driveCount; a++ {
		for b := a + 1; b <= driveCount; b++ {
			pairs = append(pairs, [parity]int{a, b})
		}
	}
	st.rand.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	for _, pair := range pairs[:min(st.rounds, len(pairs))] {
		if err := st.srv.stop(); err != nil {
			return err
		}
		for _, d := range pair {
			if err := os.RemoveAll(st.srv.drivePath(d)); err != nil {
				return err
			}
			st.page.RecordFault("drive deleted")
		}
		if err := st.srv.start(ctx); err != nil {
			return fmt.Errorf("without drives %v: %w", pair, err)
		}
		if err := st.load.Verify(ctx, "at rest"); err != nil {
			return fmt.Errorf("without drives %v: %w", pair, err)
		}
		st.load.Write(ctx, 5)
		if err := st.srv.waitFullRedundancy(ctx); err != nil {
			return fmt.Errorf("verifying data after losing drives %v: %w", pair, err)
		}
		fmt.Printf("lost drives %v: all data verified and rebuilt (%.0f shards)\n", pair, st.srv.metric("holdfast_repair_rebuilt_shards_total"))
	}
	if err := st.load.Verify(ctx, "at rest"); err != nil {
		return err
	}
	return st.srv.stop()
}
