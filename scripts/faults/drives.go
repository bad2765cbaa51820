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

// testDriveLoss repeatedly deletes two of the six drives of a stopped server, verifies all data and
// waits for repair. The data survives the loss of the next pair only if the repair was complete.
func testDriveLoss(ctx context.Context, r *serverTest) error {
	r.load.Write(ctx, 60)
	if err := r.load.Verify(ctx, "at rest"); err != nil {
		return fmt.Errorf("before deleting any drives: %w", err)
	}
	var pairs [][parity]int
	for a := 1; a <= driveCount; a++ {
		for b := a + 1; b <= driveCount; b++ {
			pairs = append(pairs, [parity]int{a, b})
		}
	}
	r.rand.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	for _, pair := range pairs[:min(r.rounds, len(pairs))] {
		if err := r.srv.stop(); err != nil {
			return err
		}
		for _, d := range pair {
			if err := os.RemoveAll(r.srv.drivePath(d)); err != nil {
				return err
			}
			r.page.RecordFault("drive deleted")
		}
		if err := r.srv.start(ctx); err != nil {
			return fmt.Errorf("without drives %v: %w", pair, err)
		}
		if err := r.load.Verify(ctx, "at rest"); err != nil {
			return fmt.Errorf("without drives %v: %w", pair, err)
		}
		r.load.Write(ctx, 5)
		if err := r.srv.waitFullRedundancy(ctx); err != nil {
			return fmt.Errorf("after losing drives %v: %w", pair, err)
		}
		fmt.Printf("lost drives %v: all data verified and rebuilt (%.0f shards)\n", pair, r.srv.metric("holdfast_repair_rebuilt_shards_total"))
	}
	if err := r.load.Verify(ctx, "at rest"); err != nil {
		return err
	}
	return r.srv.stop()
}
