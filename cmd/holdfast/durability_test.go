package main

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
