package main

import (
	"strings"
	"testing"
)

func TestCheckGrowthReportsOnlyBoundedCosts(t *testing.T) {
	var costs table
	costs.addColumn(1000, fillStats{}, []result{{"GET", "calls", 10, true}, {"PUT", "calls", 10, true}, {"start", "calls", 10, false}})
	if err := costs.checkGrowth(); err != nil {
		t.Errorf("one column: %v", err)
	}
	costs.addColumn(10000, fillStats{}, []result{{"GET", "calls", 15, true}, {"PUT", "calls", 16, true}, {"start", "calls", 100, false}})
	if err := costs.checkGrowth(); err == nil || !strings.HasPrefix(err.Error(), "PUT") || strings.Contains(err.Error(), "\n") {
		t.Errorf("got %v, want an error about PUT only", err)
	}
}
