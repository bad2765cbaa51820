package clustercmd

import (
	"strings"
	"testing"
	"time"

	"holdfast/cluster/operations"
)

// A restart can discard the request for a deep scrub, and an automatic scrub can then complete.
func TestDeepScrubIsNotConfirmedByOrdinaryScrub(t *testing.T) {
	st := &operations.Status{Scrub: operations.ScrubStatus{Oldest: time.Now(), Nodes: []operations.NodeScrub{{NeverDeep: true}}}}
	for _, deep := range []bool{false, true} {
		if err := checkScrubComplete(st, &operations.StartResult{}, deep); (err != nil) != deep {
			t.Errorf("deep: %t, error: %v", deep, err)
		}
	}
}

func TestScrubSummaryReportsSSECObjectsAsChecked(t *testing.T) {
	text := formatScrubSummary(&operations.ScrubStatus{ScrubFindings: operations.ScrubFindings{ClosedObjects: 3}})
	if !strings.Contains(text, "3 objects checked") {
		t.Error(text)
	}
}
