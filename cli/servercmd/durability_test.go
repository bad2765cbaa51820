package servercmd

import (
	"strings"
	"testing"
	"time"

	"holdfast/erasure/durability"
)

func TestDurabilitySkipsSchemesWiderThanCluster(t *testing.T) {
	c := durability.Cluster{Drives: 6, Nodes: 6, AFR: 0.015, Repair: 12 * time.Hour, Objects: 1}
	var out strings.Builder
	if err := printDurability(&out, c, defaultSchemes); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.Contains(text, "\n4+2 ") || strings.Contains(text, "8+4") || !strings.Contains(text, "6 drives on 6 nodes") {
		t.Error(text)
	}
	if err := printDurability(&out, c, "8+4"); err == nil {
		t.Error("scheme 8+4 was accepted for six drives")
	}
}

func TestRepairTimeFollowsDriveSizeAndRate(t *testing.T) {
	if got, err := estimateRepairTime("18TB", "50MB/s"); err != nil || got != 100*time.Hour+15*time.Minute {
		t.Errorf("got %s, %v", got, err)
	}
	for _, rate := range []string{"0", "1", "fast"} {
		if _, err := estimateRepairTime("18TB", rate); err == nil || !strings.Contains(err.Error(), "--repair-rate") {
			t.Errorf("rate %q: got %v", rate, err)
		}
	}
}
