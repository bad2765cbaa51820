package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"holdfast/scripts/faults/census"
)

// censusMain implements the census command, which verifies the drives of a stopped cluster.
func censusMain(drives []string) error {
	if len(drives) == 0 {
		return errors.New("usage: census DIR... (all drives of a stopped cluster)")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	report, err := census.Verify(ctx, census.Config{Drives: drives})
	if err != nil {
		return err
	}
	fmt.Println(report)
	return report.Err()
}
